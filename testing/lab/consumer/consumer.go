package consumer

import (
	"maps"
	"net"
	"slices"
	"strconv"
)

// Slice is the part of an EndpointSlice's JSON that routing depends on.
type Slice struct {
	Metadata struct {
		Name   string
		Labels map[string]string
	}
	Ports     []struct{ Port int }
	Endpoints []struct {
		Addresses  []string
		Conditions struct{ Ready *bool }
		Zone       string
		Hints      struct{ ForZones []struct{ Name string } }
	}
}

// Consumer follows the slices of the Service default/kubernetes.
type Consumer interface {
	// Apply takes in an event. The slice is nil if it was deleted.
	Apply(name string, s *Slice)
	// Route returns the sorted HOST:PORTs that pods of a zone are sent to.
	Route(zone string) []string
}

// All returns new consumers by name.
func All() map[string]Consumer {
	return map[string]Consumer{
		"kube-proxy":                   &kubeProxy{},
		"Cilium":                       &cilium{},
		"Cilium with headless watches": &cilium{watchesHeadless: true},
	}
}

type backend struct {
	ready bool
	zone  string
	hints []string
}

// backends are by HOST:PORT.
type backends map[string]backend

func (s *Slice) inService() bool {
	return s != nil && s.Metadata.Labels["kubernetes.io/service-name"] == "kubernetes"
}

func (s *Slice) watched() bool {
	if s == nil {
		return false
	}
	_, headless := s.Metadata.Labels["service.kubernetes.io/headless"]
	return !headless
}

func (s *Slice) backends() backends {
	all := backends{}
	for _, e := range s.Endpoints {
		b := backend{ready: e.Conditions.Ready == nil || *e.Conditions.Ready, zone: e.Zone}
		for _, z := range e.Hints.ForZones {
			b.hints = append(b.hints, z.Name)
		}
		for _, p := range s.Ports {
			all[net.JoinHostPort(e.Addresses[0], strconv.Itoa(p.Port))] = b
		}
	}
	return all
}

// route follows the hints if they are usable and one names the zone.
func (all backends) route(zone string, usable bool) []string {
	var ready, hinted []string
	for _, addr := range slices.Sorted(maps.Keys(all)) {
		if all[addr].ready {
			ready = append(ready, addr)
		}
		if all[addr].ready && slices.Contains(all[addr].hints, zone) {
			hinted = append(hinted, addr)
		}
	}
	if usable && len(hinted) > 0 {
		return hinted
	}
	return ready
}

// kubeProxy merges all slices anew at each event.
type kubeProxy struct{ slices map[string]backends }

func (k *kubeProxy) Apply(name string, s *Slice) {
	if k.slices == nil {
		k.slices = map[string]backends{}
	}
	if !s.watched() {
		delete(k.slices, name)
	} else if s.inService() { // it ignores a slice that has only lost this label
		k.slices[name] = s.backends()
	}
}

func (k *kubeProxy) Route(zone string) []string {
	merged, usable := backends{}, true
	for _, slice := range k.slices {
		for addr, b := range slice {
			// It takes either of two endpoints with one address. The model takes the ready one.
			if b.ready {
				merged[addr] = b
				usable = usable && len(b.hints) > 0
			}
		}
	}
	return merged.route(zone, usable)
}

// cilium has one backend for each address, which the last event decides. So an address that leaves
// one slice is gone, even if another slice has it.
type cilium struct {
	watchesHeadless bool
	last            map[string]backends // by slice
	current         backends
}

func (c *cilium) Apply(name string, s *Slice) {
	if c.current == nil {
		c.last = map[string]backends{}
		c.current = backends{}
	}
	seen := s.watched() || s != nil && c.watchesHeadless
	if !seen || s.inService() { // otherwise the event is filed under another Service
		for addr := range c.last[name] {
			delete(c.current, addr)
		}
	}
	delete(c.last, name)
	if seen && s.inService() {
		c.last[name] = s.backends()
		maps.Copy(c.current, c.last[name])
	}
}

func (c *cilium) Route(zone string) []string {
	usable := true
	for _, b := range c.current { // also the unready ones
		usable = usable && b.zone != "" && len(b.hints) > 0
	}
	return c.current.route(zone, usable)
}
