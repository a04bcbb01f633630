package kubeadm

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"

	"twok/internal/kube"
)

const (
	reportAnnotation  = "twok/kubeadm"
	controlPlaneLabel = kube.ControlPlaneLabel
	zoneLabel         = kube.ZoneLabel

	systemPath     = "/api/v1/namespaces/kube-system"
	slicesBase     = "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices"
	slicesPath     = slicesBase + "?labelSelector=kubernetes.io/service-name=kubernetes"
	endpointsPath  = "/api/v1/namespaces/default/endpoints/kubernetes"
	publishersPath = "/apis/apps/v1/namespaces/kube-system/daemonsets/twok-endpoints"
)

func nodePath(name string) string { return kube.NodesPath + "/" + name }

// report is what a node's watcher says in its Node. docs/formats.md describes it.
type report struct {
	// MachineID makes the report void if another machine takes the node's name.
	MachineID string         `json:"machine_id"`
	Endpoints endpointsPhase `json:"endpoints,omitempty"`
	Failed    []string       `json:"failed,omitempty"` // the names of the node's own checks
}

// clusterNode is a Node as the decisions need it.
type clusterNode struct {
	name, zone   string
	controlPlane bool
	ready        bool
	hasProxy     bool // it has a report, which is written only after the proxy has worked
	report       report
	sliceReady   bool // its publisher's slice
}

func summaryOf(o kube.Node) clusterNode {
	n := clusterNode{name: o.Meta.Name, zone: o.Meta.Labels[zoneLabel],
		controlPlane: o.IsControlPlane(), ready: o.IsReady()}
	var r report
	err := json.Unmarshal([]byte(o.Meta.Annotations[reportAnnotation]), &r)
	if err == nil && r.MachineID == o.Status.NodeInfo.MachineID {
		n.hasProxy = true
		n.report = r
	}
	return n
}

// cluster is what a node may read of the cluster.
type cluster struct {
	own             kube.Node
	service         kube.Service     // default/kubernetes
	endpoints       []netip.AddrPort // of that
	kubeProxy       *kubeProxyConfig // nil: the cluster has none, as with Cilium
	hasKubeProxyPod bool             // on this node
	// The rest is known on a control-plane node only.
	nodes          []clusterNode  // by name
	objects        []kube.Node    // the same
	publisherInPod bool           // the shipped DaemonSet is there
	kubeadmConfig  kube.ConfigMap // the zero value if there is none
	turn           *kube.Lease
	dns            []kube.Pod
}

func (c cluster) names(match func(clusterNode) bool) (names []string) {
	for _, n := range c.nodes {
		if match(n) {
			names = append(names, n.name)
		}
	}
	return names
}

func (c cluster) withoutProxy() []string {
	return c.names(func(n clusterNode) bool { return !n.hasProxy })
}

func (c cluster) controlPlane() []string {
	return c.names(func(n clusterNode) bool { return n.controlPlane })
}

// publishing are the nodes that were installed with --endpoints.
func (c cluster) publishing() []string {
	return c.names(func(n clusterNode) bool { return n.report.Endpoints != endpointsOff })
}

// zonesWithoutServer have nodes, but none of the control plane.
func (c cluster) zonesWithoutServer() (zones []string) {
	for _, n := range c.nodes {
		serves := func(o clusterNode) bool { return o.controlPlane && o.zone == n.zone }
		if n.zone != "" && !slices.ContainsFunc(c.nodes, serves) && !slices.Contains(zones, n.zone) {
			zones = append(zones, n.zone)
		}
	}
	return zones
}

func readCluster(ctx context.Context, a api, n node) (c cluster, err error) {
	own, err := kube.Get[kube.Node](ctx, a.Client, nodePath(n.name))
	if err != nil {
		return c, err
	}
	service, err := kube.Get[kube.Service](ctx, a.Client, servicePath)
	if err != nil {
		return c, err
	}
	endpoints, err := kube.GetOptional[kube.Endpoints](ctx, a.Client, endpointsPath)
	if err != nil {
		return c, err
	}
	if endpoints != nil {
		c.endpoints = endpoints.HTTPS()
	}
	c.own = *own
	c.service = *service
	c.kubeProxy, err = readKubeProxyConfig(ctx, a, n)
	if c.kubeProxy != nil {
		var pods []kube.Object
		pods, err = kubeProxyPods(ctx, a, n.name)
		c.hasKubeProxyPod = len(pods) > 0
	}
	if !n.isControlPlane() && kube.StatusCode(err) == http.StatusForbidden {
		return c, nil // a kubelet may read it only if kubeadm has installed kube-proxy
	}
	if err != nil || !n.isControlPlane() {
		return c, err
	}
	publishers, err := kube.GetOptional[kube.Object](ctx, a.Client, publishersPath)
	if err != nil {
		return c, err
	}
	c.publisherInPod = publishers != nil
	// Before the nodes: see flagView.
	config, err := kube.GetOptional[kube.ConfigMap](ctx, a.Client, kubeadmConfigPath)
	if err != nil {
		return c, err
	}
	if config != nil {
		c.kubeadmConfig = *config
	}
	if err := c.readNodes(ctx, a); err != nil {
		return c, err
	}
	c.turn, err = kube.GetOptional[kube.Lease](ctx, a.Client, turnPath)
	if err == nil {
		c.dns, err = kube.List[kube.Pod](ctx, a.Client, dnsPodsPath)
	}
	return c, err
}

func (c *cluster) readNodes(ctx context.Context, a api) (err error) {
	c.objects, err = kube.List[kube.Node](ctx, a.Client, kube.NodesPath)
	if err != nil {
		return err
	}
	published, err := kube.List[kube.EndpointSlice](ctx, a.Client, slicesPath)
	if err != nil {
		return err
	}
	slices.SortFunc(c.objects,
		func(a, b kube.Node) int { return strings.Compare(a.Meta.Name, b.Meta.Name) })
	for _, o := range c.objects {
		n := summaryOf(o)
		n.sliceReady = slices.ContainsFunc(published, func(s kube.EndpointSlice) bool {
			return s.Meta.Name == "kubernetes-"+n.name && len(s.Endpoints) > 0 && s.Endpoints[0].IsReady()
		})
		c.nodes = append(c.nodes, n)
	}
	return nil
}

// writeReport stores a node's report, unless it is there already. Nil deletes it.
func writeReport(ctx context.Context, a api, own kube.Node, r *report) error {
	text := ""
	if r != nil {
		data, err := json.Marshal(r)
		if err != nil {
			return err
		}
		text = string(data)
	}
	if text == own.Meta.Annotations[reportAnnotation] {
		return nil
	}
	var p kube.MergePatch
	p.Annotate(reportAnnotation, text)
	return a.Patch(ctx, nodePath(own.Meta.Name), p)
}

// readAPIServers returns the addresses of the apiservers, in order. A worker sees only those that
// are ready; its proxy discovers the others when they are.
func readAPIServers(ctx context.Context, a api, n node) (servers []netip.AddrPort, err error) {
	endpoints, err := kube.Get[kube.Endpoints](ctx, a.Client, endpointsPath)
	if err != nil {
		return nil, err
	}
	servers = endpoints.HTTPS()
	if n.isControlPlane() {
		pods, err := kube.List[kube.Object](ctx, a.Client,
			systemPath+"/pods?labelSelector=component=kube-apiserver")
		if err != nil {
			return nil, err
		}
		for _, pod := range pods {
			const key = "kubeadm.kubernetes.io/kube-apiserver.advertise-address.endpoint"
			if address, err := netip.ParseAddrPort(pod.Meta.Annotations[key]); err == nil {
				servers = append(servers, address)
			}
		}
	}
	if len(servers) == 0 {
		return nil, errors.New("the Endpoints default/kubernetes name no apiserver")
	}
	slices.SortFunc(servers, netip.AddrPort.Compare)
	return slices.Compact(servers), nil
}

// resolve returns the addresses of a server's URL, or none.
func resolve(ctx context.Context, s server) (addresses []netip.AddrPort) {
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
