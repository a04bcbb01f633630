package kube

import (
	"net/netip"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// Port is one of a Service's endpoints.
type Port struct {
	Name     string `json:"name"`
	Port     int    `json:"port"`
	Protocol string `json:"protocol"`
}

// EndpointSlice has some endpoints of a Service. It lacks fields that Kubernetes' controller
// writes, so a slice of that controller is changed by a patch.
type EndpointSlice struct {
	APIVersion  string            `json:"apiVersion"`
	Kind        string            `json:"kind"`
	Meta        metav1.ObjectMeta `json:"metadata"`
	AddressType string            `json:"addressType"`
	Ports       []Port            `json:"ports"`
	Endpoints   []Endpoint        `json:"endpoints"`
}

// Endpoint is one backend in an EndpointSlice.
type Endpoint struct {
	Addresses  []string               `json:"addresses"`
	Conditions EndpointConditions     `json:"conditions"`
	NodeName   string                 `json:"nodeName,omitempty"`
	Zone       string                 `json:"zone,omitempty"`
	Target     corev1.ObjectReference `json:"targetRef,omitzero"`
	Hints      Hints                  `json:"hints,omitzero"`
}

// EndpointConditions say whether an endpoint gets connections. Nil means true.
type EndpointConditions struct {
	Ready   *bool `json:"ready,omitempty"`
	Serving *bool `json:"serving,omitempty"`
}

// IsReady says whether the endpoint gets new connections.
func (e Endpoint) IsReady() bool { return e.Conditions.Ready == nil || *e.Conditions.Ready }

// Hints say whose connections an endpoint gets.
type Hints struct {
	ForZones []Zone `json:"forZones,omitempty"`
}

// Zone is a value of [ZoneLabel].
type Zone struct {
	Name string `json:"name"`
}

// Endpoints is the older form of a Service's endpoints.
type Endpoints struct {
	APIVersion string            `json:"apiVersion"`
	Kind       string            `json:"kind"`
	Meta       metav1.ObjectMeta `json:"metadata"`
	Subsets    []Subset          `json:"subsets"`
}

// Subset has the ready addresses that share some ports.
type Subset struct {
	Addresses []SubsetAddress `json:"addresses"`
	Ports     []Port          `json:"ports"`
}

// SubsetAddress is one backend in a Subset.
type SubsetAddress struct {
	IP string `json:"ip"`
}

// HTTPS returns each address with its port https, or with the only port that it has.
func (e Endpoints) HTTPS() (all []netip.AddrPort) {
	for _, subset := range e.Subsets {
		for _, port := range subset.Ports {
			for _, a := range subset.Addresses {
				ip, err := netip.ParseAddr(a.IP)
				if err == nil && (port.Name == "https" || len(subset.Ports) == 1) {
					all = append(all, netip.AddrPortFrom(ip.Unmap(), uint16(port.Port)))
				}
			}
		}
	}
	return all
}
