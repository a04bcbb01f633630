package nodeloss

import (
	"slices"
	"strings"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"twok/internal/kube"
)

// A leader that has renewed its Lease waits for the retry period, and then tries for the renew
// deadline. These are the defaults. The margin is for the answer to its last renewal.
const (
	retryPeriod   = 2 * time.Second
	renewDeadline = 10 * time.Second
	renewMargin   = time.Second
)

var leaderLeases = []string{"kube-controller-manager", "kube-scheduler"}

// isOfControlPlane says whether a Lease is one of those.
func isOfControlPlane(l *coordinationv1.Lease) bool { return slices.Contains(leaderLeases, l.Name) }

// holderOf returns the host name in an identity of the usual form HOST_UUID, or nothing. A Lease
// with another form may belong to a protocol that gives a free Lease a meaning of its own.
func holderOf(l *coordinationv1.Lease) string {
	if host, _, is := strings.Cut(ptr.Deref(l.Spec.HolderIdentity, ""), "_"); is {
		return host
	}
	return ""
}

// leaderLease has such a holder.
type leaderLease struct {
	*coordinationv1.Lease
	seenAt time.Time // when this version was first seen
}

func (r *round) freeLeases(s *subject) {
	for _, l := range r.leaders {
		givenUp := r.at.Sub(l.seenAt) >= givesUpAfter(l.Lease, s.pods)
		// The other candidates time a Lease only from when the API is back.
		asks := func(p *corev1.Pod) bool {
			holds := p.Namespace == l.Namespace && p.Name == holderOf(l.Lease)
			return holds && l.Spec.LeaseDurationSeconds != nil && r.catalog.TreatmentOf(p).Immediate
		}
		isOfNode := isOfControlPlane(l.Lease) && isHeldBy(l.Lease, s.Node)
		if givenUp && (isOfNode || slices.ContainsFunc(s.pods, asks)) {
			r.propose(s, act{kind: freeLease, object: l.Lease})
		}
	}
}

func isHeldBy(l *coordinationv1.Lease, n *corev1.Node) bool {
	return shortName(holderOf(l)) == shortName(n.Name)
}

func shortName(host string) string {
	host, _, _ = strings.Cut(strings.ToLower(host), ".")
	return host
}

// givesUpAfter is how long a holder leads after its last renewal. Without its flags that is the
// time which the Lease itself names.
func givesUpAfter(l *coordinationv1.Lease, pods []*corev1.Pod) time.Duration {
	changesTimers := func(arg string) bool {
		return strings.HasPrefix(arg, "--leader-elect-re") || strings.HasPrefix(arg, "--config")
	}
	for _, p := range pods {
		isHolder := p.Namespace == l.Namespace && p.Labels["component"] == l.Name
		if !kube.IsStatic(p) || !isHolder || len(p.Spec.Containers) == 0 {
			continue
		}
		c := p.Spec.Containers[0]
		if !slices.ContainsFunc(slices.Concat(c.Command, c.Args), changesTimers) {
			return retryPeriod + renewDeadline + renewMargin
		}
	}
	return time.Duration(ptr.Deref(l.Spec.LeaseDurationSeconds, 0)) * time.Second
}
