package nodeloss

import (
	"fmt"
	"net/http"
	"testing"
	"time"
)

// After a restart of the whole cluster, a has not come up. w was lost before that restart.
func TestNodesThatDoNotComeUp(t *testing.T) {
	s := newScenario(t, "w")
	s.deploy(web, db, stateful("queue", "w"))
	s.forbid("fence", ".*")
	s.start()
	s.b.killWatcher()
	w := s.machines["w"]
	s.a.cut()
	w.cut()
	s.patch(w.path(), fmt.Sprintf("metadata: {annotations: {twok/lost: %q}}", w.node().Annotations["twok/heartbeat"]))
	boot := time.Now()
	s.b.boot()
	s.await("mark", "queue")
	if s.answered(http.StatusOK, "mark", "queue")[0].began.Sub(boot) < 15*time.Second { // load makes it only longer
		t.Fatal("w had no time to start")
	}
	s.awaitEndpoint("web", false)
	s.awaitMoved("web")
	s.awaitRefusal(s.a, "fence", "never-reached")
	s.a.boot()
	w.boot()
	s.awaitTidy()
	s.awaitAsBefore("db")
}

func TestStalledNode(t *testing.T) {
	s := newScenario(t)
	s.deploy(web, db)
	s.forbid("fence", ".*")
	s.start()
	s.a.hangs.Store(true)
	s.a.holdsReports.Store(true)
	s.create(leases, `
metadata: {name: apiserver, labels: {apiserver.kubernetes.io/identity: kube-apiserver, kubernetes.io/hostname: $ID-a}}
spec: {renewTime: "2020-01-01T00:00:00.000000Z"}`)
	s.awaitEndpoint("db", false)
	s.a.renew() // its kubelet's Lease ends no stall
	s.awaitMoved("web")
	s.awaitRefusal(s.a, "fence", "stalled")
	s.a.hangs.Store(false)
	s.a.holdsReports.Store(false)
	s.awaitTidy()
	s.awaitAsBefore("db")
}

// The label immediate frees the expired Leases of its pod.
func TestLeasesOfADatabase(t *testing.T) {
	s := newScenario(t)
	s.settings.FenceCommand = ""
	s.deploy(app{name: "slow", kind: "Pod"},
		app{name: "quick", kind: "Pod", labels: "twok/failover: immediate"})
	s.forbid("free", "unlabelled|primary|valid")
	s.start()
	for name, spec := range map[string]string{
		"expired":    "quick_1, leaseDurationSeconds: 1",
		"valid":      "quick_1, leaseDurationSeconds: 3600",
		"primary":    "quick, leaseDurationSeconds: 1",
		"unlabelled": "slow_1, leaseDurationSeconds: 1",
	} {
		s.create(leases, "{metadata: {name: "+name+"}, spec: {holderIdentity: "+spec+"}}")
	}
	s.loseSite()
	s.await("free", "expired")
	s.awaitRounds(4)
}
