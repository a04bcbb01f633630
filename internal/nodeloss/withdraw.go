package nodeloss

import (
	"net/netip"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"twok/internal/kube"
	"twok/internal/nodeloss/placement"
)

// This file takes the pods of a lost node out of their Services. The controller of the slices would
// undo a change that the pods do not show, so the pods are marked first. That controller may have
// been on the lost node, so the slices are changed too.

const sliceController = "endpointslice-controller.k8s.io"

func isReady(e discoveryv1.Endpoint) bool { return ptr.Deref(e.Conditions.Ready, true) }

// serviceOf returns nil unless the readiness in a slice is that of its pods.
func (r *round) serviceOf(slice *discoveryv1.EndpointSlice) *corev1.Service {
	if r.catalog == nil || slice.Labels[discoveryv1.LabelManagedBy] != sliceController {
		return nil
	}
	service := r.catalog.Services[slice.Namespace+"/"+slice.Labels[discoveryv1.LabelServiceName]]
	if service == nil || service.Spec.PublishNotReadyAddresses {
		return nil
	}
	return service
}

// dispensablePods leaves out the last endpoints of a Service. Its clients would gain nothing, and
// would wait longer if the node returned. A webhook that may be ignored is the exception, because
// each write to the API waits for its timeout while it has an endpoint.
func (r *round) dispensablePods() map[types.UID]bool {
	byService := map[*corev1.Service][]discoveryv1.Endpoint{}
	for _, slice := range r.slices {
		if service := r.serviceOf(slice); service != nil {
			byService[service] = append(byService[service], slice.Endpoints...)
		}
	}
	works := func(e discoveryv1.Endpoint) bool {
		return isReady(e) && !r.isGone(ptr.Deref(e.NodeName, ""))
	}
	pods := map[types.UID]bool{}
	for service, endpoints := range byService {
		isLocal := service.Spec.Type == corev1.ServiceTypeClusterIP &&
			ptr.Deref(service.Spec.InternalTrafficPolicy, "") == corev1.ServiceInternalTrafficPolicyLocal
		delaysWrites := slices.ContainsFunc(r.catalog.Webhooks,
			func(w placement.Webhook) bool { return w.Ignored && w.Service == kube.NameOf(service) })
		gains := delaysWrites || !isLocal && slices.ContainsFunc(endpoints, works)
		for _, e := range endpoints {
			if gains && e.TargetRef != nil {
				pods[e.TargetRef.UID] = true
			}
		}
	}
	return pods
}

func (r *round) withdraw(s *subject) {
	for _, p := range s.pods {
		if kube.IsPodReady(p) {
			r.propose(s, act{kind: markPod, object: p})
		}
	}
	r.followPods(s, withdraw)
	if r.hasSlices && r.catalog != nil {
		s.withdrawn = !slices.ContainsFunc(s.pods, kube.IsPodReady) && !r.awaits(s, withdraw)
	}
	r.wantsSlices = r.wantsSlices || !s.withdrawn || s.loss.Stalled // a kubelet undoes marks
}

// disconnect closes this node's connections to the marked pods that ask for an immediate failover.
// An operator would otherwise wait for its timeout on a connection to the old primary.
func (r *round) disconnect(s *subject) {
	a := act{kind: disconnect}
	done := slices.Clone(s.disconnected)
	var names []string
	for _, p := range s.pods {
		asks := isMarked(p) && r.catalog.TreatmentOf(p).Immediate && !p.Spec.HostNetwork
		if !asks || slices.Contains(done, p.UID) {
			continue
		}
		done = append(done, p.UID)
		names = append(names, kube.NameOf(p))
		for _, ip := range p.Status.PodIPs {
			if address, err := netip.ParseAddr(ip.IP); err == nil { // the API has validated it
				a.addresses = append(a.addresses, address)
			}
		}
	}
	a.detail = strings.Join(names, ", ")
	if len(names) > 0 && r.propose(s, a) {
		s.disconnected = done
	}
}

// followPods does for the endpoints on a node what the controller of the slices would do, in one of
// the two directions.
func (r *round) followPods(s *subject, kind actKind) {
	ready := kind == republish
	chosen := map[types.UID]bool{}
	for _, p := range s.pods {
		chosen[p.UID] = ready && kube.Serves(p) || !ready && !kube.IsPodReady(p)
	}
	for _, slice := range r.slices {
		var indexes []int
		for i, e := range slice.Endpoints {
			if e.TargetRef != nil && chosen[e.TargetRef.UID] && isReady(e) != ready {
				indexes = append(indexes, i)
			}
		}
		if len(indexes) > 0 && r.serviceOf(slice) != nil {
			r.propose(s, act{kind: kind, object: slice, indexes: indexes})
		}
	}
}
