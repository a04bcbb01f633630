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
	controlPlaneLabel = "node-role.kubernetes.io/control-plane"
	zoneLabel         = "topology.kubernetes.io/zone"

	systemPath     = "/api/v1/namespaces/kube-system"
	slicesBase     = "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices"
	slicesPath     = slicesBase + "?labelSelector=kubernetes.io/service-name=kubernetes&"
	publishersPath = "/apis/apps/v1/namespaces/kube-system/daemonsets/twok-endpoints"
)

func nodePath(name string) string { return "/api/v1/nodes/" + name }

type objectMeta struct {
	Name, ResourceVersion, DeletionTimestamp string
	Labels, Annotations                      map[string]string
}

type object struct{ Metadata objectMeta }

type configMap struct {
	Metadata objectMeta
	Data     map[string]string
}

type endpointSlice struct {
	Metadata  objectMeta
	Endpoints []sliceEndpoint
}

type sliceEndpoint struct {
	Addresses  []string
	Conditions struct{ Ready bool }
}

type nodeObject struct {
	Metadata objectMeta
	Status   struct {
		Conditions []struct{ Type, Status string }
		NodeInfo   struct{ MachineID string }
	}
}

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

func (o nodeObject) summary() clusterNode {
	n := clusterNode{name: o.Metadata.Name, zone: o.Metadata.Labels[zoneLabel]}
	_, n.controlPlane = o.Metadata.Labels[controlPlaneLabel]
	for _, c := range o.Status.Conditions {
		n.ready = n.ready || c.Type == "Ready" && c.Status == "True"
	}
	var r report
	err := json.Unmarshal([]byte(o.Metadata.Annotations[reportAnnotation]), &r)
	if err == nil && r.MachineID == o.Status.NodeInfo.MachineID {
		n.hasProxy = true
		n.report = r
	}
	return n
}

// cluster is what a node may read of the cluster.
type cluster struct {
	own       nodeObject
	kubeProxy *kubeProxyConfig // nil: the cluster has none, as with Cilium
	// The rest is known on a control-plane node only.
	nodes          []clusterNode // by name
	publisherInPod bool          // the shipped DaemonSet is there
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
	own, err := get[nodeObject](ctx, a, nodePath(n.name))
	if err != nil {
		return c, err
	}
	c.own = *own
	c.kubeProxy, err = readKubeProxyConfig(ctx, a)
	if !n.isControlPlane() && kube.StatusCode(err) == http.StatusForbidden {
		return c, nil // a kubelet may read it only if kubeadm has installed kube-proxy
	}
	if err != nil || !n.isControlPlane() {
		return c, err
	}
	publishers, err := getOptional[object](ctx, a, publishersPath)
	if err != nil {
		return c, err
	}
	c.publisherInPod = publishers != nil
	c.nodes, err = readNodes(ctx, a)
	return c, err
}

func readNodes(ctx context.Context, a api) ([]clusterNode, error) {
	objects, err := list[nodeObject](ctx, a, "/api/v1/nodes?")
	if err != nil {
		return nil, err
	}
	published, err := list[endpointSlice](ctx, a, slicesPath)
	if err != nil {
		return nil, err
	}
	var nodes []clusterNode
	for _, o := range objects {
		n := o.summary()
		n.sliceReady = slices.ContainsFunc(published, func(s endpointSlice) bool {
			return s.Metadata.Name == "kubernetes-"+n.name &&
				len(s.Endpoints) > 0 && s.Endpoints[0].Conditions.Ready
		})
		nodes = append(nodes, n)
	}
	slices.SortFunc(nodes, func(a, b clusterNode) int { return strings.Compare(a.name, b.name) })
	return nodes, nil
}

// writeReport stores a node's report, unless it is there already. Nil deletes it.
func writeReport(ctx context.Context, a api, own nodeObject, r *report) error {
	text := ""
	if r != nil {
		data, err := json.Marshal(r)
		if err != nil {
			return err
		}
		text = string(data)
	}
	if text == own.Metadata.Annotations[reportAnnotation] {
		return nil
	}
	var p patch
	p.annotate(reportAnnotation, text)
	return a.patch(ctx, nodePath(own.Metadata.Name), p)
}

// readAPIServers returns the addresses of the apiservers, in order. A worker sees only those that
// are ready; its proxy discovers the others when they are.
func readAPIServers(ctx context.Context, a api, n node) (servers []netip.AddrPort, err error) {
	endpoints, err := get[struct {
		Subsets []struct {
			Addresses []struct{ IP netip.Addr }
			Ports     []struct{ Port uint16 }
		}
	}](ctx, a, "/api/v1/namespaces/default/endpoints/kubernetes")
	if err != nil {
		return nil, err
	}
	for _, subset := range endpoints.Subsets {
		for _, address := range subset.Addresses {
			for _, port := range subset.Ports {
				servers = append(servers, netip.AddrPortFrom(address.IP, port.Port))
			}
		}
	}
	if n.isControlPlane() {
		pods, err := list[object](ctx, a, systemPath+"/pods?labelSelector=component=kube-apiserver&")
		if err != nil {
			return nil, err
		}
		for _, pod := range pods {
			const key = "kubeadm.kubernetes.io/kube-apiserver.advertise-address.endpoint"
			if address, err := netip.ParseAddrPort(pod.Metadata.Annotations[key]); err == nil {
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
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	ips, _ := net.DefaultResolver.LookupHost(ctx, host) // a name without an address has no clients
	for _, ip := range ips {
		if address, err := netip.ParseAddrPort(net.JoinHostPort(ip, port)); err == nil {
			addresses = append(addresses, address)
		}
	}
	return addresses
}
