package endpoints

import (
	"cmp"
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// The functions here find out what the own slice says about this node. What cannot be read at the
// moment is taken from the slice as it is.

// locate returns the address to publish. It says why if there is none.
func (r *round) locate() (netip.Addr, bool) {
	family, address := r.serviceFamily(), r.cfg.Address
	var candidates []string
	if r.node != nil {
		for _, a := range r.node.Status.Addresses {
			if a.Type == "InternalIP" {
				candidates = append(candidates, a.Address)
			}
		}
	} else if r.mine != nil && r.mine.sound() {
		candidates = []string{r.mine.address()}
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
		r.say(WrongAddress, "give --address", "the node %s has no InternalIP of the Service's family %s",
			r.cfg.Node, cmp.Or(family, "(not known yet)"))
	case family != "" && familyOf(address) != family:
		r.say(WrongAddress, "give an --address of that family",
			"the Service is %s, and %v is not", family, address)
	case r.mine != nil && r.mine.AddressType != familyOf(address):
		r.say(WrongAddress, "delete that slice, because its family cannot be changed",
			"the slice %s is %s, and %v is not", r.mine.Meta.Name, r.mine.AddressType, address)
	case !slices.Contains(r.local, address):
		r.say(WrongAddress, "check --node and --address; a pod needs hostNetwork",
			"%v, the address of the node %s, is not on this machine", address, r.cfg.Node)
	default:
		return address, true
	}
	return address, false
}

// serviceFamily is the family of the stock slice, else that of the first publisher. It is empty in
// a cluster whose apiservers have never reconciled.
func (r *round) serviceFamily() string {
	if stock := r.stockSlice(); stock != nil {
		return stock.AddressType
	}
	if all := inOrder(where(r.slices, slice.ours)); len(all) > 0 {
		return all[0].AddressType
	}
	return ""
}

// stockSlice is the newest copy of the slice named kubernetes, or nil.
func (r *round) stockSlice() *slice { return cmp.Or(find(r.slices, serviceName), r.stock) }

// noted returns an annotation of the own slice.
func (r *round) noted(key string) string {
	if r.mine == nil {
		return ""
	}
	return r.mine.Meta.Annotations[key]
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
	if r.leasesRead && r.noted(leaseNote) == "" {
		r.say(NoLease, "run the publisher beside an apiserver, with its host name; "+
			"keep the feature APIServerIdentity on",
			"no apiserver with the host name %s has an identity lease in kube-system, "+
				"so this node would stay published if it lost the API", cmp.Or(r.cfg.Hostname, r.cfg.Node))
	}
	return r.noted(leaseNote)
}

// ownZone returns the node's zone. A node that loses its label stays in its zone.
func (r *round) ownZone() (zone string) {
	if r.mine != nil && r.mine.sound() {
		zone = r.mine.zone()
	}
	if r.node == nil {
		return zone
	}
	if label := r.node.Meta.Labels[zoneLabel]; label != "" {
		return label
	}
	remedy := "kubectl label node " + r.cfg.Node + " " + zoneLabel + "=ZONE"
	if zone != "" {
		r.say(NoZoneLabel, remedy, "the node %s has lost its zone label, and stays in the zone %s",
			r.cfg.Node, zone)
	} else if !r.cfg.Fallback {
		r.say(NoZoneLabel, remedy, "the node %s has no zone label, so no zone prefers it", r.cfg.Node)
	}
	return zone
}

// apiserverPort returns the port for the stock objects.
func (r *round) apiserverPort() string {
	switch stock := r.stockSlice(); {
	case r.cfg.APIServerPort != 0:
		return strconv.Itoa(r.cfg.APIServerPort)
	case stock != nil && len(stock.Ports) > 0 && (stock.inService() || r.noted(portNote) == ""):
		return strconv.Itoa(stock.Ports[0].Port)
	}
	return cmp.Or(r.noted(portNote), strconv.Itoa(r.cfg.Port))
}

// describe returns the own slice as the settings and the Node say. It is ready, and has the hints
// that it had.
func (r *round) describe(address netip.Addr, leaseName string) slice {
	s := slice{Meta: meta{Name: sliceName(r.cfg.Node)}}.copy()
	e := endpoint{Addresses: []string{address.String()}, NodeName: r.cfg.Node}
	e.Zone = cmp.Or(r.ownZone(), noZone)
	if r.mine != nil {
		if s = r.mine.copy(); s.sound() {
			e.Hints = s.Endpoints[0].Hints
		}
	}
	s.AddressType, s.Ports, s.Endpoints = familyOf(address), https(int(r.target.Port())), []endpoint{e}
	s.Meta.Labels[serviceLabel], s.Meta.Labels[managerLabel] = serviceName, manager
	if r.node != nil {
		s.Meta.Owners = []owner{{"v1", "Node", r.cfg.Node, r.node.Meta.UID}}
	}
	s.Meta.note(leaseNote, leaseName)
	s.Meta.note(portNote, r.apiserverPort())
	s.Meta.note(zonesNote, strings.Join(slices.Sorted(slices.Values(r.cfg.Zones)), ","))
	if s.Meta.note(fallbackNote, ""); r.cfg.Fallback {
		s.Meta.note(fallbackNote, "true")
	}
	s.Meta.note(stockNote, r.stockVersion())
	return s.withReady(true)
}
