package nodeloss

import (
	"fmt"
	"net/http"
	"testing"

	discoveryv1 "k8s.io/api/discovery/v1"

	"twok/internal/nodeloss"
)

// N2: the first write of each kind meets an object that has just changed.
func TestPreconditions(t *testing.T) {
	s := newScenario(t, "w")
	w := s.machines["w"]
	s.contested = map[string]bool{}
	s.settings.PowerOnCommand = s.script("on")
	s.deploy(db, web, crashing, app{name: "bare", kind: "Pod", home: "w"})
	s.create(leases,
		"{metadata: {name: kube-scheduler}, spec: {holderIdentity: $ID-a_1, leaseDurationSeconds: 15}}")
	s.start()
	// No controller follows a Service without a selector, as if it had been on the lost node.
	s.create(core+"services", "{metadata: {name: frozen}, spec: {ports: [{port: 80}]}}")
	s.create(discovery+"endpointslices", fmt.Sprintf(`
metadata:
  name: frozen
  labels: {%s: frozen, %s: endpointslice-controller.k8s.io}
addressType: IPv4
endpoints: [{addresses: [%s], nodeName: $ID-w, targetRef: {uid: %q}, conditions: {ready: true}}]`,
		discoveryv1.LabelServiceName, discoveryv1.LabelManagedBy, s.first["bare"].Status.PodIP,
		s.first["bare"].UID))
	s.patch(w.path(), "spec: {unschedulable: true}")
	s.a.fence.exits(0)
	s.a.switchOn.exits(0)
	s.loseSite()
	s.awaitEndpoint("bare", false)
	w.awaitFence(nodeloss.Spared)
	w.holdsReports.Store(true)
	w.heal()
	s.awaitEndpoint("bare", true)
	s.await("free", "kube")
	s.until("crashing has a stand-in", func() bool { return len(s.podsOf("crashing")) == 2 })
	s.a.awaitFence(nodeloss.On)
	s.a.boot()
	s.awaitTidy()
	for _, k := range writeKinds {
		if !isCreation(k.kind) && len(s.answered(http.StatusConflict, k.kind, ".*")) == 0 {
			t.Errorf("no write of the kind %s has met a conflict", k.kind)
		}
	}
}
