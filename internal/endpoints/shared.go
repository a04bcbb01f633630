package endpoints

import "slices"

// Cilium keeps one backend for each address, and drops it when the address leaves any slice, even
// if another slice still has it. It takes the address again at the next change of that other slice.
// So each ready slice of ours notes the version of the stock slice, and thus changes after it.

// has says whether a slice has the address and the port of one of ours.
func (s *slice) has(ours slice) bool {
	return s != nil && slices.Equal(s.Ports, ours.Ports) &&
		slices.Contains(s.readyAddresses(), ours.address())
}

// stockVersion is empty while the stock slice is outside the Service.
func (r *round) stockVersion() string {
	if stock := find(r.slices, serviceName); stock != nil {
		return stock.Meta.ResourceVersion
	}
	return ""
}

// noteStock writes the slices that have another note. Any publisher does so, because the slice's
// own one may be stopped.
func (r *round) noteStock(version string) {
	for _, s := range where(r.servers, slice.ready) {
		if s.Meta.Annotations[stockNote] != version {
			s = s.copy()
			s.Meta.note(stockNote, version)
			r.put(s, "the slice kubernetes has changed")
		}
	}
}

// empty takes addresses out of the stock slice. If all ready ones are in it, the own one goes
// first, so that Cilium has a backend at each step.
func (r *round) empty(stock slice) {
	ready := where(r.servers, slice.ready)
	next := stock.copy()
	if len(ready) > 1 && len(where(ready, stock.has)) == len(ready) {
		next.Endpoints = slices.DeleteFunc(next.Endpoints, func(e endpoint) bool {
			return slices.Contains(e.Addresses, r.mine.address())
		})
	} else {
		next.Endpoints = nil
		r.tried = stock.Meta.ResourceVersion
	}
	r.put(next, "the publishers' slices replace it in the Service")
	r.noteStock("after " + stock.Meta.ResourceVersion)
}
