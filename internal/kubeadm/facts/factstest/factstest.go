package factstest

import (
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/types"

	"twok/internal/kube"
	"twok/internal/kubeadm/facts"
	"twok/internal/nodeloss"
	"twok/internal/nodeloss/placement"
	"twok/internal/release"
)

// Endpoint is the server that the cluster's kubeconfigs named before the proxy.
var Endpoint = facts.Server{URL: "https://api.example:6443"}

// ProtectedNode is the control-plane node a of a cluster with b and the worker w, all protected.
func ProtectedNode() *facts.Facts {
	works := facts.Service{HasUnit: true}
	controlPlane := facts.ClusterNode{ControlPlane: true, Ready: true, HasProxy: true,
		SliceReady: true, Report: facts.Report{Endpoints: facts.EndpointsOn}}
	nodes := []facts.ClusterNode{controlPlane, controlPlane, {Name: "w", Ready: true, HasProxy: true}}
	nodes[0].Name = "a"
	nodes[1].Name = "b"
	kubelet := facts.Client{Check: "kubelet", Program: "kubelet", Unit: "kubelet.service",
		Kubeconfig: "/etc/kubernetes/kubelet.conf"}
	kubeProxy := &corev1.Pod{}
	kubeProxy.Spec.Containers = []corev1.Container{{Name: facts.KubeProxyName}}
	return &facts.Facts{
		PreferPods: facts.DefaultPreferPods,
		Node: facts.Node{Name: "a", Etcd: &facts.LocalEtcd{},
			APIServer: &facts.StaticPod{Command: []string{facts.ReconcilerFlag}}},
		State:  &facts.State{Endpoints: facts.EndpointsOn, Applications: true},
		Loss:   nodeloss.Defaults(),
		Survey: &facts.Survey{Catalog: catalog(), Pods: []*corev1.Pod{kubeProxy}},
		Cluster: facts.Cluster{Nodes: nodes,
			KubeProxy: &facts.KubeProxyConfig{Server: facts.ProxyServer, Former: &Endpoint}},
		Clients: []facts.ClientStatus{
			{Client: kubelet, Server: facts.ProxyServer, Route: facts.ThroughProxy},
		},
		KubeProxy: facts.ThroughProxy,
		Proxy:     works, Agent: works, Publisher: works, Watcher: works, Voters: 2,
	}
}

// WithNodes gives the facts Nodes, which are NAME or NAME/ZONE. Workers begin with w.
func WithNodes(f *facts.Facts, names string) {
	f.Cluster.Nodes, f.Cluster.Objects = nil, nil
	for word := range strings.FieldsSeq(names) {
		name, zone, _ := strings.Cut(word, "/")
		n := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name,
			Labels: map[string]string{kube.ZoneLabel: zone},
			Annotations: map[string]string{facts.ReportAnnotation: "{}",
				"twok/heartbeat": `{"mode":"enforce","version":"` + release.Version + `"}`}}}
		if name[0] != 'w' {
			n.Labels[kube.ControlPlaneLabel] = ""
		}
		n.Status.Conditions = []corev1.NodeCondition{{Type: "Ready", Status: "True"}}
		n.Status.Allocatable = corev1.ResourceList{"pods": resource.MustParse("9")}
		f.Cluster.Objects = append(f.Cluster.Objects, n)
		f.Cluster.Nodes = append(f.Cluster.Nodes, facts.SummaryOf(n))
	}
}

func owner(kind, name string) metav1.OwnerReference {
	o := metav1.OwnerReference{APIVersion: "example.com/v1", Kind: kind, Name: name,
		UID: types.UID(kind), Controller: new(true)}
	if strings.HasSuffix(kind, "Set") || kind == "Deployment" {
		o.APIVersion = "apps/v1"
	}
	return o
}

// catalog has the owners of PodsOn.
func catalog() *placement.Catalog {
	return &placement.Catalog{Namespaces: map[string]*corev1.Namespace{"ns": {
		ObjectMeta: metav1.ObjectMeta{Labels: map[string]string{placement.PolicyLabel: "stand-in"}}}},
		Workloads: map[types.UID]placement.Workload{"StatefulSet": {}, "DaemonSet": {},
			"Deployment": {}, "ReplicaSet": {Owner: owner("Deployment", "app")}}}
}

// PodsOn returns a ready pod of one owner for each word of nodes.
func PodsOn(kind, name, nodes string) (pods []*corev1.Pod) {
	for i, node := range strings.Fields(nodes) {
		uid := name + string(rune('0'+i))
		p := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "ns", Name: uid, UID: types.UID(uid),
			Labels:          map[string]string{"pod-template-hash": "1"},
			OwnerReferences: []metav1.OwnerReference{owner(kind, name)}}}
		p.Spec.NodeName = node
		p.Status.Conditions = []corev1.PodCondition{{Type: "Ready", Status: "True"}}
		pods = append(pods, p)
	}
	return pods
}
