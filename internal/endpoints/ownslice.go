package endpoints

import (
	"cmp"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"twok/internal/kube"
)

// The functions here find out what this node's slice says about the node. What cannot be read at
// the moment is taken from the slice as it is.

// chooseAddress returns the address to publish. It adds a problem if there is none.
func (r *round) chooseAddress() (netip.Addr, bool) {
	family := r.serviceFamily()
	address := r.cfg.Address
	var candidates []string
	if r.node != nil {
		for _, a := range r.node.Status.Addresses {
			if a.Type == "InternalIP" {
				candidates = append(candidates, a.Address)
			}
		}
	} else if r.ownSlice != nil && r.ownSlice.wellFormed() {
		candidates = []string{r.ownSlice.address()}
	} else {
		return address, false // whoever failed to read the Node has said so
	}
	for _, text := range candidates {
		a, err := netip.ParseAddr(text)
		if err == nil && !address.IsValid() && (family == "" || familyOf(a) == family) {
			address = a
		}
	}
	switch {
	case !address.IsValid():
		r.addProblem(WrongAddress, "set --address",
			"the node %s has no InternalIP of the Service's family %s",
			r.cfg.Node, cmp.Or(family, "(not known yet)"))
	case family != "" && familyOf(address) != family:
		r.addProblem(WrongAddress, "set an --address of that family",
			"the Service is %s, and %v is not", family, address)
	case r.ownSlice != nil && r.ownSlice.AddressType != familyOf(address):
		r.addProblem(WrongAddress, "delete that slice, because its family cannot be changed",
			"the slice %s is %s, and %v is not", r.ownSlice.Meta.Name, r.ownSlice.AddressType, address)
	case !slices.Contains(r.local, address):
		r.addProblem(WrongAddress, "check --node and --address; a pod needs hostNetwork",
			"%v, the address of the node %s, is not on this machine", address, r.cfg.Node)
	default:
		return address, true
	}
	return address, false
}

// serviceFamily is the family of the default slice, else that of the first publisher. It is empty
// if nothing shows it. An apiserver calls an empty default slice IPv4 in every cluster, so that
// slice counts last, and not against --address.
func (r *round) serviceFamily() string {
	defaultSlice := r.newestDefaultSlice()
	if defaultSlice != nil && len(defaultSlice.Endpoints) > 0 {
		return defaultSlice.AddressType
	}
	if all := adoptionOrder(where(r.slices, slice.managedByTwok)); len(all) > 0 {
		return all[0].AddressType
	}
	if defaultSlice != nil && !r.cfg.Address.IsValid() {
		return defaultSlice.AddressType
	}
	return ""
}

// newestDefaultSlice is the newest copy of the default slice, or nil.
func (r *round) newestDefaultSlice() *slice {
	return cmp.Or(find(r.slices, serviceName), r.defaultSlice)
}

// ownAnnotation returns an annotation of this node's slice.
func (r *round) ownAnnotation(key string) string {
	if r.ownSlice == nil {
		return ""
	}
	return r.ownSlice.Meta.Annotations[key]
}

// ownLease returns the name of the identity lease of this machine's apiserver.
func (r *round) ownLease() string {
	for _, host := range []string{r.cfg.Hostname, r.cfg.Node} {
		for _, l := range r.leases {
			if host != "" && strings.EqualFold(l.Meta.Labels[hostnameLabel], host) {
				return l.Meta.Name
			}
		}
	}
	if r.leasesRead && r.ownAnnotation(leaseAnnotation) == "" {
		r.addProblem(NoLease, "run the publisher next to an apiserver, with the same host name; "+
			"keep the APIServerIdentity feature gate enabled",
			"no apiserver with the host name %s has an identity lease in kube-system, "+
				"so this node would stay published if it lost the API", cmp.Or(r.cfg.Hostname, r.cfg.Node))
	}
	return r.ownAnnotation(leaseAnnotation)
}

// ownZone returns the node's zone. A node that loses its label stays in its zone.
func (r *round) ownZone() (zone string) {
	if r.ownSlice != nil && r.ownSlice.wellFormed() {
		zone = r.ownSlice.zone()
	}
	if r.node == nil {
		return zone
	}
	if label := r.node.Labels[zoneLabel]; label != "" {
		return label
	}
	remedy := "kubectl label node " + r.cfg.Node + " " + zoneLabel + "=ZONE"
	if zone != "" {
		r.addProblem(NoZoneLabel, remedy, "the node %s has lost its zone label, and stays in the zone %s",
			r.cfg.Node, zone)
	} else if !r.cfg.Fallback {
		r.addProblem(NoZoneLabel, remedy, "the node %s has no zone label, so no zone prefers it",
			r.cfg.Node)
	}
	return zone
}

// apiserverPort returns the port for the default objects.
func (r *round) apiserverPort() string {
	switch defaultSlice := r.newestDefaultSlice(); {
	case r.cfg.APIServerPort != 0:
		return strconv.Itoa(r.cfg.APIServerPort)
	case defaultSlice != nil && len(defaultSlice.Ports) > 0 &&
		(defaultSlice.inService() || r.ownAnnotation(portAnnotation) == ""):
		return strconv.Itoa(defaultSlice.Ports[0].Port)
	}
	return cmp.Or(r.ownAnnotation(portAnnotation), strconv.Itoa(r.cfg.Port))
}

// desiredSlice returns this node's slice as the settings and the Node say. It is ready, and has the
// hints that it had.
func (r *round) desiredSlice(address netip.Addr, leaseName string) slice {
	s := slice{Meta: metav1.ObjectMeta{Name: sliceName(r.cfg.Node)}}.copy()
	e := kube.Endpoint{Addresses: []string{address.String()}, NodeName: r.cfg.Node}
	e.Zone = cmp.Or(r.ownZone(), noZone)
	if r.ownSlice != nil {
		s = r.ownSlice.copy()
		if s.wellFormed() {
			e.Hints = s.Endpoints[0].Hints
		}
	}
	s.AddressType = familyOf(address)
	s.Ports = https(int(r.target.Port()))
	s.Endpoints = []kube.Endpoint{e}
	s.Meta.Labels[serviceLabel] = serviceName
	s.Meta.Labels[managerLabel] = manager
	if r.node != nil {
		s.Meta.OwnerReferences = []metav1.OwnerReference{
			{APIVersion: "v1", Kind: "Node", Name: r.cfg.Node, UID: r.node.UID}}
	}
	s.annotate(leaseAnnotation, leaseName)
	s.annotate(portAnnotation, r.apiserverPort())
	s.annotate(zonesAnnotation, strings.Join(slices.Sorted(slices.Values(r.cfg.Zones)), ","))
	s.annotate(fallbackAnnotation, "")
	if r.cfg.Fallback {
		s.annotate(fallbackAnnotation, "true")
	}
	s.annotate(defaultVersionAnnotation, r.defaultSliceVersion())
	return s.withReady(true)
}
