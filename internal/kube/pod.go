package kube

import (
	"encoding/json"
	"slices"
)

// Pod is a group of containers on one node.
type Pod struct {
	Meta   Meta    `json:"metadata"`
	Spec   PodSpec `json:"spec"`
	Status struct {
		Phase      string     `json:"phase"`
		Conditions Conditions `json:"conditions"`
	} `json:"status"`
}

// PodSpec has above all what decides where a pod may run.
type PodSpec struct {
	NodeName     string            `json:"nodeName"`
	GraceSeconds int               `json:"terminationGracePeriodSeconds"`
	NodeSelector map[string]string `json:"nodeSelector"`
	Affinity     struct {
		Node struct {
			Required *struct {
				Terms []NodeTerm `json:"nodeSelectorTerms"`
			} `json:"requiredDuringSchedulingIgnoredDuringExecution"`
		} `json:"nodeAffinity"`
		Pod     PodAffinity `json:"podAffinity"`
		AntiPod PodAffinity `json:"podAntiAffinity"`
	} `json:"affinity"`
	Spread      []Spread     `json:"topologySpreadConstraints"`
	Tolerations []Toleration `json:"tolerations"`
	Containers  []Container  `json:"containers"`
	// Each volume has the key name, and one that names its source.
	Volumes []map[string]json.RawMessage `json:"volumes"`
}

// NodeTerm chooses the nodes that meet all its requirements.
type NodeTerm struct {
	Labels []Requirement `json:"matchExpressions"`
	Fields []Requirement `json:"matchFields"`
}

// Requirement is about one label or field of a node.
type Requirement struct {
	Key      string   `json:"key"`
	Operator string   `json:"operator"`
	Values   []string `json:"values"`
}

// PodAffinity has the terms that bind the scheduler.
type PodAffinity struct {
	Required []PodTerm `json:"requiredDuringSchedulingIgnoredDuringExecution"`
}

// PodTerm is about the pods in the same domain, such as a node or a zone.
type PodTerm struct {
	Selector    *Selector `json:"labelSelector"`
	Namespaces  []string  `json:"namespaces"`
	TopologyKey string    `json:"topologyKey"`
	// NamespaceSelector is not nil if the term reaches beyond Namespaces.
	NamespaceSelector *Selector `json:"namespaceSelector"`
}

// Spread limits how unevenly pods lie in the domains of a label.
type Spread struct {
	Selector     *Selector `json:"labelSelector"`
	TopologyKey  string    `json:"topologyKey"`
	MaxSkew      int       `json:"maxSkew"`
	Otherwise    string    `json:"whenUnsatisfiable"`
	TaintsPolicy string    `json:"nodeTaintsPolicy"`
}

// Container is one program of a pod.
type Container struct {
	Image   string     `json:"image"`
	Command []string   `json:"command"`
	Args    []string   `json:"args"`
	Env     []Variable `json:"env"`
	Ports   []struct {
		HostPort int    `json:"hostPort"`
		Protocol string `json:"protocol"`
	} `json:"ports"`
	Resources struct {
		Requests Resources `json:"requests"`
	} `json:"resources"`
}

// Variable is one of a container's environment.
type Variable struct {
	Name  string `json:"name"`
	Value string `json:"value"`
}

// Argv is the container's command with its arguments.
func (c Container) Argv() []string { return slices.Concat(c.Command, c.Args) }

// Tolerates says whether one of the tolerations matches a taint.
func (s PodSpec) Tolerates(taint Taint) bool {
	return slices.ContainsFunc(s.Tolerations, func(t Toleration) bool { return t.Tolerates(taint) })
}

// IsReady says whether the pod's condition Ready is true.
func (p Pod) IsReady() bool { return p.Status.Conditions.Ready().Status == True }

// IsDone says whether the pod has ended for good.
func (p Pod) IsDone() bool { return p.Status.Phase == "Succeeded" || p.Status.Phase == "Failed" }

// IsStatic says whether the object only mirrors a pod of a kubelet's own files.
func (p Pod) IsStatic() bool { return p.Meta.Annotations["kubernetes.io/config.mirror"] != "" }

// Workload is a Deployment, a ReplicaSet or a StatefulSet.
type Workload struct {
	Meta Meta `json:"metadata"`
	Spec struct {
		Strategy struct {
			Type string `json:"type"`
		} `json:"strategy"`
		Template struct {
			Spec PodSpec `json:"spec"`
		} `json:"template"`
	} `json:"spec"`
}
