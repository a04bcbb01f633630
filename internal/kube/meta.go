package kube

import (
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// Kubernetes' own labels.
const (
	ControlPlaneLabel = "node-role.kubernetes.io/control-plane"
	HostnameLabel     = "kubernetes.io/hostname"
	ServiceLabel      = "kubernetes.io/service-name"
	SliceManagerLabel = "endpointslice.kubernetes.io/managed-by"
	ZoneLabel         = "topology.kubernetes.io/zone"
)

// NameOf is NAMESPACE/NAME, or the name alone.
func NameOf(o metav1.Object) string {
	return strings.TrimPrefix(o.GetNamespace()+"/"+o.GetName(), "/")
}

// VersionOf returns what the precondition of a write needs.
func VersionOf(o metav1.Object) metav1.ObjectMeta {
	return metav1.ObjectMeta{UID: o.GetUID(), ResourceVersion: o.GetResourceVersion()}
}

// Lease is held by a leader, or renewed as a heartbeat. The type of k8s.io/api would lose the
// exact text of Renewed.
type Lease struct {
	Meta metav1.ObjectMeta `json:"metadata"`
	Spec struct {
		Holder  string `json:"holderIdentity"`
		Seconds int    `json:"leaseDurationSeconds,omitempty"`
		Renewed string `json:"renewTime,omitempty"` // compared with itself, never with a clock
	} `json:"spec"`
}
