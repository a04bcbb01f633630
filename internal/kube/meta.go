package kube

import (
	"maps"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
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

// Reference names an owner, or what an Event is about.
type Reference struct {
	APIVersion string `json:"apiVersion"`
	Kind       string `json:"kind"`
	Name       string `json:"name"`
	UID        string `json:"uid"`
	Controller bool   `json:"controller,omitempty"`
}

// String is NAMESPACE/NAME, or the name alone.
func (m Meta) String() string {
	if m.Namespace == "" {
		return m.Name
	}
	return m.Namespace + "/" + m.Name
}

// IsEnding says whether the object has been deleted, and waits for its grace period or a finalizer.
func (m Meta) IsEnding() bool { return m.Deleted != "" }

// Controller is the owner that manages the object, or the zero value.
func (m Meta) Controller() Reference {
	for _, owner := range m.Owners {
		if owner.Controller {
			return owner
		}
	}
	return Reference{}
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

// Selector chooses objects by their labels.
type Selector metav1.LabelSelector

// Matches is false for a nil selector, and for one that the API would not have taken.
func (s *Selector) Matches(of map[string]string) bool {
	selector, err := metav1.LabelSelectorAsSelector((*metav1.LabelSelector)(s))
	return err == nil && selector.Matches(labels.Set(of))
}

// Condition is one of a Node or of a Pod.
type Condition struct {
	Type    string `json:"type"`
	Status  string `json:"status"`
	Reason  string `json:"reason,omitempty"`
	Message string `json:"message,omitempty"`
}

// Conditions are those of an object's status.
type Conditions []Condition

// The type and the states of a condition.
const (
	Ready = "Ready"

	True    = "True"
	False   = "False"
	Unknown = "Unknown"
)

// Get returns the condition of a type and its place, or the zero value and -1.
func (all Conditions) Get(kind string) (Condition, int) {
	for i, c := range all {
		if c.Type == kind {
			return c, i
		}
	}
	return Condition{}, -1
}

// Ready is the condition of that type, or the zero value.
func (all Conditions) Ready() Condition {
	c, _ := all.Get(Ready)
	return c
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

// Event tells people what has happened to an object.
type Event struct {
	Meta    Meta      `json:"metadata"`
	About   Reference `json:"involvedObject"`
	Type    string    `json:"type"` // Normal or Warning
	Reason  string    `json:"reason"`
	Message string    `json:"message"`
	Source  struct {
		Component string `json:"component"`
		Host      string `json:"host"`
	} `json:"source"`
	First time.Time `json:"firstTimestamp"`
	Last  time.Time `json:"lastTimestamp"`
	Count int       `json:"count"`
}
