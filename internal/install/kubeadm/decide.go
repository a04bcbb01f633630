package kubeadm

import (
	"slices"
	"strings"
)

// kubeProxyStep is the next change of the ConfigMap kube-proxy.
type kubeProxyStep int

const (
	keepKubeProxy kubeProxyStep = iota
	// useProxy lets it name the proxy. Each node's watcher then restarts its kube-proxy.
	useProxy
	// useFormerServer is for a node that has joined without twok, or is leaving it.
	useFormerServer
	// restartWithoutProxy follows useFormerServer, because such a node's kube-proxy may have loaded
	// the proxy's address, and nothing on that node would restart it.
	restartWithoutProxy
	// mendAnnotation is also for the watchers of 0.2.0, which stop at one that is no JSON.
	mendAnnotation
)

// decideKubeProxy is for a control-plane node. Several of them may act on it at the same time,
// because each write depends on the version that was read.
func decideKubeProxy(c cluster) kubeProxyStep {
	config := c.kubeProxy
	everyNodeHasProxy := len(c.withoutProxy()) == 0
	switch {
	case config == nil || len(c.nodes) == 0:
		return keepKubeProxy
	case everyNodeHasProxy && !config.server.isProxy():
		return useProxy
	case config.damaged:
		return mendAnnotation
	case everyNodeHasProxy, config.former == nil: // the second: it is as a person has left it
		return keepKubeProxy
	case config.server.isProxy():
		return useFormerServer
	}
	return restartWithoutProxy
}

// flagWaitsFor says why a node's apiserver may not restart with the flag yet, or nothing. The
// nodes go in the order of their names, and each says "on" only when its apiserver is ready again.
func flagWaitsFor(c cluster, self string) string {
	for _, condition := range []struct {
		what  string
		lacks func(clusterNode) bool
	}{
		{"the proxy on", func(n clusterNode) bool { return !n.hasProxy }},
		{"--endpoints on", func(n clusterNode) bool {
			return n.controlPlane && n.report.Endpoints == endpointsOff
		}},
		{"a ready slice of", func(n clusterNode) bool { return n.controlPlane && !n.sliceReady }},
		{"the apiserver of", func(n clusterNode) bool {
			earlier := n.name < self && n.report.Endpoints != endpointsOn
			return n.controlPlane && (earlier || n.report.Endpoints == endpointsFailed)
		}},
	} {
		if names := c.names(condition.lacks); len(names) > 0 {
			return condition.what + " " + listNames(names)
		}
	}
	if !slices.Contains(c.controlPlane(), self) {
		return "the label " + controlPlaneLabel + " on " + self
	}
	return ""
}

// guard is the command that runs beside a control-plane node's etcd.
type guard string

const (
	noGuard     guard = ""
	agentGuard  guard = "agent"
	leaderGuard guard = "leader"
)

// decideGuard chooses by the number of voters. One voter may be the survivor of a pair, and zero
// means that etcd does not answer, so then what is there stays.
func decideGuard(voters int, present guard) guard {
	switch {
	case voters >= 3:
		return leaderGuard
	case voters == 2:
		return agentGuard
	}
	return present
}

// listNames keeps a line short in a large cluster.
func listNames(names []string) string {
	const most = 8
	if len(names) > most {
		return strings.Join(names[:most], ", ") + " and others"
	}
	return strings.Join(names, ", ")
}
