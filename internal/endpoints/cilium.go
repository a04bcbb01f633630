package endpoints

import (
	"slices"

	"twok/internal/kube"
)

// Cilium keeps one backend for each address, and drops it when the address leaves any slice, even
// if another slice still has it. It takes the address again at the next change of that other slice.
// So each ready slice of ours is annotated with the version of the default slice, and thus changes
// after it.

// has says whether a slice has the address and the port of one of ours.
func (s *slice) has(ours slice) bool {
	return s != nil && slices.Equal(s.Ports, ours.Ports) &&
		slices.Contains(s.readyAddresses(), ours.address())
}

// defaultSliceVersion is empty while the default slice is outside the Service.
func (r *round) defaultSliceVersion() string {
	if defaultSlice := find(r.slices, serviceName); defaultSlice != nil {
		return defaultSlice.Meta.ResourceVersion
	}
	return ""
}

// annotateDefaultVersion writes the ready slices that are annotated with another version. Any
// publisher does so, because the slice's own one may be stopped.
func (r *round) annotateDefaultVersion(version string) {
	for _, s := range where(r.published, slice.ready) {
		if s.Meta.Annotations[defaultVersionAnnotation] != version {
			s = s.copy()
			s.annotate(defaultVersionAnnotation, version)
			r.addWrite(s, "the slice kubernetes has changed")
		}
	}
}

// drainDefaultSlice takes addresses out of the default slice. If all ready ones are in it, this
// node's one goes first, so that Cilium has a backend at each step.
func (r *round) drainDefaultSlice(defaultSlice slice) {
	ready := where(r.published, slice.ready)
	next := defaultSlice.copy()
	if len(ready) > 1 && len(where(ready, defaultSlice.has)) == len(ready) {
		next.Endpoints = slices.DeleteFunc(next.Endpoints, func(e kube.Endpoint) bool {
			return slices.Contains(e.Addresses, r.ownSlice.address())
		})
	} else {
		next.Endpoints = nil
		r.emptiedVersion = defaultSlice.Meta.ResourceVersion
	}
	r.addWrite(next, "the publishers' slices replace it in the Service")
	r.annotateDefaultVersion("after " + defaultSlice.Meta.ResourceVersion)
}
