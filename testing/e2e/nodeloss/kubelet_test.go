package nodeloss

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"twok/internal/clock"
	"twok/internal/kube"
)

// The images that do not work everywhere.
const (
	onlyOnA    = "only-on-a" // cannot be pulled elsewhere
	crashesOnB = "crashes-on-b"
	broken     = "broken"
)

func readyCondition(status string) string {
	return fmt.Sprintf("conditions: [{type: Ready, status: %q, lastTransitionTime: %q}]",
		status, time.Now().UTC().Format(time.RFC3339))
}

func (m *machine) setReady(status string) {
	m.s.patch(m.path()+"/status", "status: {"+readyCondition(status)+"}")
}

func (m *machine) renew() {
	m.s.patch(leases+"/"+m.nodeName(),
		fmt.Sprintf("spec: {renewTime: %q}", time.Now().UTC().Format(metav1.RFC3339Micro)))
}

func (s *scenario) playKubelets() {
	handled := map[string]string{} // versions by name
	for clock.Sleep(s.Context(), pollInterval) {
		for _, p := range s.pods.all() {
			m := s.machines[strings.TrimPrefix(p.Spec.NodeName, s.id+"-")]
			if m == nil || m.cutOff.Load() || m.holdsReports.Load() && p.Status.PodIP != "" {
				continue
			}
			if handled[p.Name] != p.ResourceVersion && m.syncPod(p) == nil {
				handled[p.Name] = p.ResourceVersion
			}
		}
	}
}

func (m *machine) syncPod(p *corev1.Pod) error {
	if kube.IsTerminating(p) {
		return m.s.try(http.MethodDelete, kube.PodPath(p),
			fmt.Sprintf("{gracePeriodSeconds: 0, preconditions: {uid: %q}}", p.UID))
	}
	phase, ready := corev1.PodRunning, "True"
	switch image := p.Spec.Containers[0].Image; {
	case image == onlyOnA && m.name != "a":
		phase, ready = corev1.PodPending, "False"
	case image == crashesOnB && m.name == "b", image == broken:
		ready = "False"
	}
	if now, _ := kube.PodReady(p); string(now.Status) == ready {
		return nil
	}
	// Nothing connects to a pod's address.
	ip := cmp.Or(p.Status.PodIP, fmt.Sprint("198.18.", rand.IntN(256), ".", rand.IntN(256)))
	return m.s.try(http.MethodPatch, kube.PodPath(p)+"/status",
		fmt.Sprintf("{metadata: {resourceVersion: %q}, status: {phase: %s, podIP: %s, %s}}",
			p.ResourceVersion, phase, ip, readyCondition(ready)))
}
