package kube

import (
	"maps"
	"time"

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

// Meta is an object's metadata.
type Meta struct {
	Name            string            `json:"name"`
	Namespace       string            `json:"namespace,omitempty"`
	UID             string            `json:"uid,omitempty"`
	ResourceVersion string            `json:"resourceVersion,omitempty"`
	Created         time.Time         `json:"creationTimestamp,omitzero"`
	Deleted         string            `json:"deletionTimestamp,omitempty"`
	Labels          map[string]string `json:"labels,omitempty"`
	Annotations     map[string]string `json:"annotations,omitempty"`
	Owners          []Reference       `json:"ownerReferences,omitempty"`
	Finalizers      []string          `json:"finalizers,omitempty"`
}

// Object is one of any kind.
type Object struct {
	Meta Meta `json:"metadata"`
}

// Reference names an owner, or the pod of an endpoint.
type Reference struct {
	APIVersion string `json:"apiVersion"`
	Kind       string `json:"kind"`
	Name       string `json:"name"`
	UID        string `json:"uid"`
	Controller bool   `json:"controller,omitempty"`
}

// NameOf is NAMESPACE/NAME, or the name alone.
func NameOf(o metav1.Object) string {
	return Meta{Namespace: o.GetNamespace(), Name: o.GetName()}.String()
}

// VersionOf returns what the precondition of a write needs.
func VersionOf(o metav1.Object) Meta {
	return Meta{UID: string(o.GetUID()), ResourceVersion: o.GetResourceVersion()}
}

// String is NAMESPACE/NAME, or the name alone.
func (m Meta) String() string {
	if m.Namespace == "" {
		return m.Name
	}
	return m.Namespace + "/" + m.Name
}

// Copy returns metadata whose labels and annotations may be changed.
func (m Meta) Copy() Meta {
	labels := map[string]string{}
	annotations := map[string]string{}
	maps.Copy(labels, m.Labels)
	maps.Copy(annotations, m.Annotations)
	m.Labels = labels
	m.Annotations = annotations
	return m
}

// Annotate sets an annotation of a copy, or removes it if the value is empty.
func (m Meta) Annotate(key, value string) {
	m.Annotations[key] = value
	if value == "" {
		delete(m.Annotations, key)
	}
}

// Lease is held by a leader, or renewed as a heartbeat.
type Lease struct {
	Meta Meta `json:"metadata"`
	Spec struct {
		Holder  string `json:"holderIdentity"`
		Seconds int    `json:"leaseDurationSeconds,omitempty"`
		Renewed string `json:"renewTime,omitempty"` // compared with itself, never with a clock
	} `json:"spec"`
}

// ConfigMap holds texts by name.
type ConfigMap struct {
	APIVersion string            `json:"apiVersion"`
	Kind       string            `json:"kind"`
	Meta       Meta              `json:"metadata"`
	Data       map[string]string `json:"data"`
	BinaryData map[string][]byte `json:"binaryData"`
}
