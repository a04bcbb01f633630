package facts

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"twok/internal/kube"
	"twok/internal/nodeloss"
)

// ReportAnnotation of a Node holds its Report.
const ReportAnnotation = "twok/kubeadm"

// TurnName is that of the Lease which lets one node at a time restart its apiserver.
const TurnName = "twok-apiserver-restart"

// Where the API has the objects that are read.
const (
	systemPath        = "/api/v1/namespaces/kube-system"
	SlicesBase        = "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices"
	SlicesPath        = SlicesBase + "?labelSelector=kubernetes.io/service-name=kubernetes"
	endpointsPath     = "/api/v1/namespaces/default/endpoints/kubernetes"
	publishersPath    = "/apis/apps/v1/namespaces/kube-system/daemonsets/twok-endpoints"
	ServicePath       = "/api/v1/namespaces/default/services/kubernetes"
	KubeadmConfigPath = systemPath + "/configmaps/kubeadm-config"
	dnsPodsPath       = systemPath + "/pods?labelSelector=k8s-app=kube-dns"
	TurnPath          = kube.SystemLeasesPath + "/" + TurnName
)

// IsUp says whether a Node is ready, and not lost. Its condition shows a loss only a minute later.
func IsUp(n *corev1.Node) bool { return kube.IsNodeReady(n) && !nodeloss.StateOf(n).Lost }

// Report is what a node's watcher says in its Node. docs/design/formats.md describes it.
type Report struct {
	// MachineID makes the report void if another machine takes the node's name.
	MachineID string         `json:"machine_id"`
	Endpoints EndpointsPhase `json:"endpoints,omitempty"`
	Failed    []string       `json:"failed,omitempty"` // the names of the node's own checks
}

// ClusterNode is a Node as the decisions need it.
type ClusterNode struct {
	Name, Zone   string
	ControlPlane bool
	Ready        bool
	HasProxy     bool // it has a report, which is written only after the proxy has worked
	Report       Report
	SliceReady   bool // its publisher's slice
}

// SummaryOf ignores a report that is damaged, or that another machine has written.
func SummaryOf(o *corev1.Node) ClusterNode {
	n := ClusterNode{Name: o.Name, Zone: o.Labels[kube.ZoneLabel],
		ControlPlane: kube.IsControlPlane(o), Ready: IsUp(o)}
	var r Report
	err := json.Unmarshal([]byte(o.Annotations[ReportAnnotation]), &r)
	if err == nil && r.MachineID == o.Status.NodeInfo.MachineID {
		n.HasProxy = true
		n.Report = r
	}
	return n
}

// Cluster is what a node may read of the cluster.
type Cluster struct {
	Own             *corev1.Node
	Service         corev1.Service   // default/kubernetes
	Endpoints       []netip.AddrPort // of that
	KubeProxy       *KubeProxyConfig // nil: the cluster has none, as with Cilium
	HasKubeProxyPod bool             // on this node
	// The rest is known on a control-plane node only.
	Nodes          []ClusterNode    // by name
	Objects        []*corev1.Node   // the same
	publisherInPod bool             // the shipped DaemonSet is there
	KubeadmConfig  corev1.ConfigMap // the zero value if there is none
	Turn           *kube.Lease
	DNS            []*corev1.Pod
}

// Names are those of the nodes that match, in order.
func (c Cluster) Names(match func(ClusterNode) bool) (names []string) {
	for _, n := range c.Nodes {
		if match(n) {
			names = append(names, n.Name)
		}
	}
	return names
}

// WithoutProxy are the nodes that have no report.
func (c Cluster) WithoutProxy() []string {
	return c.Names(func(n ClusterNode) bool { return !n.HasProxy })
}

// ControlPlane are the nodes that have its label.
func (c Cluster) ControlPlane() []string {
	return c.Names(func(n ClusterNode) bool { return n.ControlPlane })
}

// Publishing are the nodes that were installed with --endpoints.
func (c Cluster) Publishing() []string {
	return c.Names(func(n ClusterNode) bool { return n.Report.Endpoints != EndpointsOff })
}

// ZonesWithoutServer have nodes, but none of the control plane.
func (c Cluster) ZonesWithoutServer() (zones []string) {
	for _, n := range c.Nodes {
		serves := func(o ClusterNode) bool { return o.ControlPlane && o.Zone == n.Zone }
		if n.Zone != "" && !slices.ContainsFunc(c.Nodes, serves) && !slices.Contains(zones, n.Zone) {
			zones = append(zones, n.Zone)
		}
	}
	return zones
}

// ReadCluster reads as much as the node's rights allow.
func ReadCluster(ctx context.Context, a API, n Node) (c Cluster, err error) {
	own, err := kube.Get[corev1.Node](ctx, a.Client, kube.NodePath(n.Name))
	if err != nil {
		return c, err
	}
	service, err := kube.Get[corev1.Service](ctx, a.Client, ServicePath)
	if err != nil {
		return c, err
	}
	endpoints, err := kube.GetOptional[kube.Endpoints](ctx, a.Client, endpointsPath)
	if err != nil {
		return c, err
	}
	if endpoints != nil {
		c.Endpoints = endpoints.HTTPS()
	}
	c.Own = own
	c.Service = *service
	c.KubeProxy, err = readKubeProxyConfig(ctx, a, n)
	if c.KubeProxy != nil {
		var pods []*corev1.Pod
		pods, err = KubeProxyPods(ctx, a, n.Name)
		c.HasKubeProxyPod = len(pods) > 0
	}
	if !n.IsControlPlane() && kube.StatusCode(err) == http.StatusForbidden {
		return c, nil // a kubelet may read it only if kubeadm has installed kube-proxy
	}
	if err != nil || !n.IsControlPlane() {
		return c, err
	}
	publishers, err := kube.GetOptional[metav1.PartialObjectMetadata](ctx, a.Client, publishersPath)
	if err != nil {
		return c, err
	}
	c.publisherInPod = publishers != nil
	// Before the nodes: see flagView in package change.
	config, err := kube.GetOptional[corev1.ConfigMap](ctx, a.Client, KubeadmConfigPath)
	if err != nil {
		return c, err
	}
	if config != nil {
		c.KubeadmConfig = *config
	}
	if err := c.readNodes(ctx, a); err != nil {
		return c, err
	}
	c.Turn, err = kube.GetOptional[kube.Lease](ctx, a.Client, TurnPath)
	if err == nil {
		c.DNS, err = kube.List[*corev1.Pod](ctx, a.Client, dnsPodsPath)
	}
	return c, err
}

func (c *Cluster) readNodes(ctx context.Context, a API) (err error) {
	c.Objects, err = kube.List[*corev1.Node](ctx, a.Client, kube.NodesPath)
	if err != nil {
		return err
	}
	published, err := kube.List[kube.EndpointSlice](ctx, a.Client, SlicesPath)
	if err != nil {
		return err
	}
	slices.SortFunc(c.Objects,
		func(a, b *corev1.Node) int { return strings.Compare(a.Name, b.Name) })
	for _, o := range c.Objects {
		n := SummaryOf(o)
		n.SliceReady = slices.ContainsFunc(published, func(s kube.EndpointSlice) bool {
			return s.Meta.Name == "kubernetes-"+n.Name && len(s.Endpoints) > 0 && s.Endpoints[0].IsReady()
		})
		c.Nodes = append(c.Nodes, n)
	}
	return nil
}

// ReadAPIServers returns the addresses of the apiservers, in order. A worker sees only those that
// are ready; its proxy discovers the others when they are.
func ReadAPIServers(ctx context.Context, a API, n Node) (servers []netip.AddrPort, err error) {
	endpoints, err := kube.Get[kube.Endpoints](ctx, a.Client, endpointsPath)
	if err != nil {
		return nil, err
	}
	servers = endpoints.HTTPS()
	if n.IsControlPlane() {
		pods, err := kube.List[metav1.PartialObjectMetadata](ctx, a.Client,
			systemPath+"/pods?labelSelector=component=kube-apiserver")
		if err != nil {
			return nil, err
		}
		for _, pod := range pods {
			const key = "kubeadm.kubernetes.io/kube-apiserver.advertise-address.endpoint"
			if address, err := netip.ParseAddrPort(pod.Annotations[key]); err == nil {
				servers = append(servers, address)
			}
		}
	}
	if len(servers) == 0 {
		return nil, errors.New("the Endpoints default/kubernetes list no apiserver")
	}
	slices.SortFunc(servers, netip.AddrPort.Compare)
	return slices.Compact(servers), nil
}

// resolve returns the addresses of a server's URL, or none.
func resolve(ctx context.Context, s Server) (addresses []netip.AddrPort) {
	hostPort := strings.TrimSuffix(strings.TrimPrefix(s.URL, "https://"), "/")
	host, port, err := net.SplitHostPort(hostPort)
	if err != nil {
		host = strings.Trim(hostPort, "[]")
		port = "443"
	}
	ctx, cancel := context.WithTimeout(ctx, kube.RequestTimeout)
	defer cancel()
	ips, _ := net.DefaultResolver.LookupHost(ctx, host) // a name without an address has no clients
	for _, ip := range ips {
		if address, err := netip.ParseAddrPort(net.JoinHostPort(ip, port)); err == nil {
			addresses = append(addresses, address)
		}
	}
	return addresses
}

// FlagWaitsFor says why a node's apiserver may not restart with the flag yet, or nothing. The
// nodes go in the order of their names, and each says "on" only when its apiserver is ready again.
func FlagWaitsFor(c Cluster, self string) string {
	for _, condition := range []struct {
		what  string
		lacks func(ClusterNode) bool
	}{
		{"the proxy on", func(n ClusterNode) bool { return !n.HasProxy }},
		{"--endpoints on", func(n ClusterNode) bool {
			return n.ControlPlane && n.Report.Endpoints == EndpointsOff
		}},
		{"a ready slice for", func(n ClusterNode) bool { return n.ControlPlane && !n.SliceReady }},
		{"the apiserver of", func(n ClusterNode) bool {
			earlier := n.Name < self && n.Report.Endpoints != EndpointsOn
			return n.ControlPlane && (earlier || n.Report.Endpoints == EndpointsFailed)
		}},
	} {
		if names := c.Names(condition.lacks); len(names) > 0 {
			return condition.what + " " + ListNames(names)
		}
	}
	if !slices.Contains(c.ControlPlane(), self) {
		return "the label " + kube.ControlPlaneLabel + " on " + self
	}
	return ""
}
