package endpoints

import (
	"maps"
	"net/netip"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"twok/internal/kube"
)

// Kubernetes' own names.
const (
	serviceName = "kubernetes" // also that of the default slice and of the Endpoints object
	namespace   = "default"

	serviceLabel    = kube.ServiceLabel
	managerLabel    = kube.SliceManagerLabel
	headlessLabel   = "service.kubernetes.io/headless"
	skipMirrorLabel = "endpointslice.kubernetes.io/skip-mirror"
	zoneLabel       = kube.ZoneLabel
	hostnameLabel   = kube.HostnameLabel
	identityLabel   = "apiserver.kubernetes.io/identity"

	maxHints = 8 // of one endpoint
)

// The annotations by which publishers inform each other.
const (
	manager = "twok"

	// leaseAnnotation names the identity lease of the node's apiserver.
	leaseAnnotation = "twok/lease"
	// heartbeatAnnotation is a counter. It grows while that lease is not renewed, and to answer a
	// suspicion.
	heartbeatAnnotation = "twok/beat"
	// fallbackAnnotation is "true" at a witness.
	fallbackAnnotation = "twok/fallback"
	// zonesAnnotation lists the zones without a server, with commas between them.
	zonesAnnotation = "twok/zones"
	// portAnnotation is the port for the default objects, which never name a proxy.
	portAnnotation = "twok/apiserver-port"
	// adoptionAnnotation names the slice that was last withdrawn in reliance on this one, which has
	// adopted its zones.
	adoptionAnnotation = "twok/relieved"

	// suspicionsAnnotation has SLICE=HEARTBEAT of each node that is not reached from here.
	suspicionsAnnotation = "twok/unreached"
	// nextPortAnnotation is a port that waits for another node's confirmation.
	nextPortAnnotation = "twok/next-port"
	// confirmedPortsAnnotation has IP:PORT of each such port that answers from here.
	confirmedPortsAnnotation = "twok/reached"
	// defaultVersionAnnotation is the version of the default slice, while that is in the Service.
	// Its released text calls that slice the stock one.
	defaultVersionAnnotation = "twok/stock-version"
	// removingAnnotation is at the default slice while `twok endpoints --remove` runs.
	removingAnnotation = "twok/removing"

	// noZone is the hint of an endpoint that serves no zone, and the zone of one that is in none. An
	// endpoint without a hint would switch zones off for the whole Service, and with Cilium so would
	// one without a zone.
	noZone = "twok-no-zone"
)

// slice has the methods that a publisher needs.
type slice kube.EndpointSlice

func sliceName(node string) string { return serviceName + "-" + node }

func familyOf(a netip.Addr) string {
	if a.Is4() {
		return "IPv4"
	}
	return "IPv6"
}

func https(number int) []kube.Port {
	return []kube.Port{{Name: "https", Port: number, Protocol: "TCP"}}
}

// writable returns metadata whose labels and annotations may be changed.
func writable(m metav1.ObjectMeta) metav1.ObjectMeta {
	labels := map[string]string{}
	annotations := map[string]string{}
	maps.Copy(labels, m.Labels)
	maps.Copy(annotations, m.Annotations)
	m.Labels = labels
	m.Annotations = annotations
	m.ManagedFields = nil // the API keeps them if a write has none
	m.Namespace = namespace
	return m
}

// copy returns a slice that may be changed and written. Items of a list come without a kind.
func (s slice) copy() slice {
	s.APIVersion = "discovery.k8s.io/v1"
	s.Kind = "EndpointSlice"
	s.Meta = writable(s.Meta)
	s.Endpoints = slices.Clone(s.Endpoints)
	return s
}

// annotate sets an annotation of a copy, or removes it if the value is empty.
func (s slice) annotate(key, value string) {
	s.Meta.Annotations[key] = value
	if value == "" {
		delete(s.Meta.Annotations, key)
	}
}

// managedByTwok says whether a publisher keeps the slice for its node.
func (s slice) managedByTwok() bool {
	return s.Meta.Labels[managerLabel] == manager && s.Meta.Name != serviceName
}

func (s slice) inService() bool { return s.Meta.Labels[serviceLabel] == serviceName }

// wellFormed says whether the slice has the shape that a publisher writes. The next five need that.
func (s slice) wellFormed() bool {
	return len(s.Endpoints) == 1 && len(s.Endpoints[0].Addresses) == 1
}

func (s slice) address() string { return s.Endpoints[0].Addresses[0] }

func (s slice) zone() string {
	if z := s.Endpoints[0].Zone; z != noZone {
		return z
	}
	return ""
}

func (s slice) hints() (zones []string) {
	for _, z := range s.Endpoints[0].Hints.ForZones {
		zones = append(zones, z.Name)
	}
	return zones
}

func (s slice) withHints(zones []string) slice {
	s = s.copy()
	s.Endpoints[0].Hints = kube.Hints{}
	for _, z := range zones {
		s.Endpoints[0].Hints.ForZones = append(s.Endpoints[0].Hints.ForZones, kube.Zone{Name: z})
	}
	return s
}

func (s slice) withReady(ready bool) slice {
	s = s.copy()
	s.Endpoints[0].Conditions = kube.EndpointConditions{Ready: &ready, Serving: &ready}
	return s
}

func (s slice) fallback() bool { return s.Meta.Annotations[fallbackAnnotation] == "true" }

func (s slice) ready() bool { return len(s.readyAddresses()) > 0 }

func (s slice) readyAddresses() (all []string) {
	for _, e := range s.Endpoints {
		if e.IsReady() {
			all = append(all, e.Addresses...)
		}
	}
	return all
}

// find returns the slice with this name, or nil.
func find(all []slice, name string) *slice {
	for i := range all {
		if all[i].Meta.Name == name {
			return &all[i]
		}
	}
	return nil
}

// where returns the slices that pass a test, in their order.
func where(all []slice, ok func(slice) bool) []slice {
	return slices.DeleteFunc(slices.Clone(all), func(s slice) bool { return !ok(s) })
}
