package endpoints

import (
	"reflect"
	"slices"
	"strconv"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"twok/internal/kube"
)

// The default objects are the EndpointSlice and the Endpoints that apiservers write. Both are named
// kubernetes. Talos and older programs read them, so they go on naming the ready apiservers. But
// the slice has no hints, so it is detached: it loses the label that makes it part of the Service.

// keepDefaultObjects detaches the default slice when that is safe, and keeps both objects current
// afterwards.
func (r *round) keepDefaultObjects() {
	mayWrite := len(r.writes) == 0 && r.localHealth.state == Ready &&
		r.ownSlice != nil && r.ownSlice.ready()
	if defaultSlice := find(r.slices, serviceName); defaultSlice != nil {
		switch {
		case !r.mayDetachAndReport(*defaultSlice) || !mayWrite:
		case defaultSlice.ready():
			r.drainDefaultSlice(*defaultSlice)
		default:
			r.detach(*defaultSlice, "the publishers' slices have replaced it in the Service")
		}
		return
	}
	switch {
	case !mayWrite || !r.defaultSliceRead:
	case r.defaultSlice == nil:
		missing := slice{Meta: metav1.ObjectMeta{Name: serviceName}, AddressType: r.ownSlice.AddressType}
		r.detach(missing, "it is missing")
		r.keepLegacy()
	case r.defaultSlice.inService(): // it was detached between the two reads
	case r.defaultSlice.AddressType != r.ownSlice.AddressType:
		r.keepLegacy() // first, because a role of the user's own may not allow the deletion
		r.writes = append(r.writes, write{slice: r.defaultSlice, deletes: true,
			why: "it has the wrong family, which only a new slice can change"})
	default:
		r.detach(*r.defaultSlice, "the ready apiservers have changed")
		r.keepLegacy()
	}
}

// mayDetachAndReport evaluates a default slice that is in the Service, and adds a problem that says
// why it is still there.
func (r *round) mayDetachAndReport(defaultSlice slice) bool {
	missing := slices.DeleteFunc(defaultSlice.readyAddresses(), func(address string) bool {
		return slices.ContainsFunc(r.published, func(s slice) bool { return s.address() == address })
	})
	const flag = "set --endpoint-reconciler-type=none on each apiserver, " +
		"as described in docs/endpoints.md#turn-it-on"
	switch {
	case len(missing) > 0:
		r.addProblem(Unpublished, "start a publisher there, with that --address; if the server is "+
			"permanently gone, remove it with `kubectl edit -n default endpointslice kubernetes`",
			"zone routing is off because no publisher has a slice for the apiserver at %s",
			strings.Join(missing, ", "))
		return false
	case !defaultSlice.ready():
		return true // it was emptied, or the last apiserver that reconciled has ended
	case r.at.Before(r.nextDetachAt):
		r.addProblem(Reconciler, flag, "zone routing is off because an apiserver still reconciles: "+
			"it has put the slice kubernetes back into the Service")
		return false
	}
	r.addProblem(Reconciler, flag, "zone routing is off while the slice kubernetes is in the Service")
	return true
}

// apiservers returns the addresses of the ready servers, and their port. An object has room for
// only one port, so a server with another port than the first one's is left out.
func (r *round) apiservers() (addresses []string, ports []kube.Port) {
	for _, s := range adoptionOrder(where(r.published, slice.ready)) {
		n, err := strconv.Atoi(s.Meta.Annotations[portAnnotation])
		if err == nil && (ports == nil || ports[0].Port == n) {
			addresses = append(addresses, s.address())
			ports = https(n)
		}
	}
	slices.Sort(addresses)
	return slices.Compact(addresses), ports
}

// detach writes the default slice if it is not detached or not current.
func (r *round) detach(defaultSlice slice, why string) {
	addresses, ports := r.apiservers()
	want := defaultSlice.copy()
	ready := true
	// kube-proxy keeps the old addresses if only the first label goes. The second one takes the
	// slice out of what it watches, which it treats as a deletion.
	delete(want.Meta.Labels, serviceLabel)
	want.Meta.Labels[headlessLabel] = ""
	if want.AddressType == r.ownSlice.AddressType { // else it is replaced next
		want.Ports = ports
		want.Endpoints = nil
		for _, a := range addresses {
			want.Endpoints = append(want.Endpoints,
				kube.Endpoint{Addresses: []string{a}, Conditions: kube.EndpointConditions{Ready: &ready}})
		}
	}
	if len(addresses) > 0 && !reflect.DeepEqual(want, defaultSlice.copy()) {
		r.addWrite(want, "%s", why)
	}
}

// keepLegacy writes the Endpoints object if it is not current.
func (r *round) keepLegacy() {
	addresses, ports := r.apiservers()
	if !r.legacyRead || len(addresses) == 0 {
		return
	}
	have := kube.Endpoints{Meta: metav1.ObjectMeta{Name: serviceName}}
	if r.legacy != nil {
		have = *r.legacy
	}
	want := kube.Endpoints{APIVersion: "v1", Kind: "Endpoints", Meta: writable(have.Meta),
		Subsets: []kube.Subset{{Ports: ports}}}
	want.Meta.Labels[skipMirrorLabel] = "true" // or a controller makes a slice without hints of it
	for _, a := range addresses {
		want.Subsets[0].Addresses = append(want.Subsets[0].Addresses, kube.SubsetAddress{IP: a})
	}
	current := have.Meta.Labels[skipMirrorLabel] == "true" && len(have.Subsets) == 1 &&
		slices.Equal(have.Subsets[0].Ports, ports) && slices.Equal(ipsOf(have.Subsets[0]), addresses)
	if !current {
		r.writes = append(r.writes, write{why: "the ready apiservers have changed", legacy: &want})
	}
}

// ips is sorted, because the API may change the order.
func ipsOf(s kube.Subset) (all []string) {
	for _, a := range s.Addresses {
		all = append(all, a.IP)
	}
	slices.Sort(all)
	return all
}
