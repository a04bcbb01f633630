package kube

import (
	"net/netip"
	"slices"

	"k8s.io/apimachinery/pkg/api/resource"
)

// Node is a machine of the cluster.
type Node struct {
	Meta Meta `json:"metadata"`
	Spec struct {
		Unschedulable bool    `json:"unschedulable"`
		Taints        []Taint `json:"taints"`
	} `json:"spec"`
	Status struct {
		Addresses       []NodeAddress `json:"addresses"`
		Allocatable     Resources     `json:"allocatable"`
		Conditions      Conditions    `json:"conditions"`
		DaemonEndpoints struct {
			Kubelet struct{ Port uint16 } `json:"kubeletEndpoint"`
		} `json:"daemonEndpoints"`
		NodeInfo struct {
			MachineID string `json:"machineID"`
		} `json:"nodeInfo"`
		VolumesAttached []struct{} `json:"volumesAttached"`
	} `json:"status"`
}

// NodeAddress is a name or an address of a node.
type NodeAddress struct {
	Type    string `json:"type"`
	Address string `json:"address"`
}

// Resources are amounts by name, such as cpu.
type Resources map[string]resource.Quantity

// IsReady says whether the node's condition Ready is true.
func (n Node) IsReady() bool { return n.Status.Conditions.Ready().Status == True }

// IsControlPlane says whether the node has kubeadm's label.
func (n Node) IsControlPlane() bool {
	_, has := n.Meta.Labels[ControlPlaneLabel]
	return has
}

// InternalIP is the node's first such address, or the zero value.
func (n Node) InternalIP() netip.Addr {
	for _, a := range n.Status.Addresses {
		if ip, err := netip.ParseAddr(a.Address); err == nil && a.Type == "InternalIP" {
			return ip
		}
	}
	return netip.Addr{}
}

// Taint keeps pods off a node. It has all fields, because the list is written as a whole.
type Taint struct {
	Key    string `json:"key"`
	Value  string `json:"value,omitempty"`
	Effect string `json:"effect"`
	Added  string `json:"timeAdded,omitempty"`
}

// The keys and effects of taints.
const (
	Unreachable  = "node.kubernetes.io/unreachable"
	OutOfService = "node.kubernetes.io/out-of-service"

	NoSchedule = "NoSchedule"
	NoExecute  = "NoExecute"
)

// Taint returns the node's taint with a key and an effect.
func (n Node) Taint(key, effect string) (Taint, bool) {
	i := slices.IndexFunc(n.Spec.Taints,
		func(t Taint) bool { return t.Key == key && t.Effect == effect })
	if i < 0 {
		return Taint{}, false
	}
	return n.Spec.Taints[i], true
}

// Toleration lets a pod ignore taints.
type Toleration struct {
	Key      string `json:"key"`
	Operator string `json:"operator"`
	Value    string `json:"value"`
	Effect   string `json:"effect"`
	Seconds  *int64 `json:"tolerationSeconds"` // nil: for ever
}

// Tolerates says whether the toleration matches a taint.
func (t Toleration) Tolerates(taint Taint) bool {
	sameEffect := t.Effect == "" || t.Effect == taint.Effect
	sameKey := t.Key == "" || t.Key == taint.Key
	return sameEffect && sameKey && (t.Operator == "Exists" || t.Value == taint.Value)
}
