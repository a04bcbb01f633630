package check

import (
	"fmt"
	"slices"
	"strings"

	"twok/internal/daemon/check"
	"twok/internal/kube"
	"twok/internal/kubeadm/facts"
	"twok/internal/ui"
	"twok/internal/watch"
)

const nodesCheck = "nodes"

// clusterChecks say what would not survive the loss of a node. Only a control-plane node can tell.
var clusterChecks = []struct {
	name     string
	evaluate func(*facts.Facts) check.Result
}{
	{"dns", evaluateDNS}, {"workloads", evaluateWorkloads}, {"fencing", evaluateFencing},
	{"lost-nodes", evaluateLostNodes}, {"sites", evaluateSites}, {"kube-vip", evaluateKubeVIP},
	{"webhooks", evaluateWebhooks}, {"databases", evaluateDatabases},
	{"preferred-site", evaluatePreferredSite}, {"network-plugin", evaluateNetworkPlugin},
}

// isOfCluster says whether a check fails on every control-plane node alike, so that no node reports
// it as its own.
func isOfCluster(name string) bool {
	return name == nodesCheck || name == "dns" || name == "lost-nodes"
}

func passed(format string, args ...any) check.Result {
	return check.Result{State: check.OK, Detail: fmt.Sprintf(format, args...)}
}

func warned(detail, remedy string) check.Result {
	return check.Result{State: check.Warning, Detail: detail, Remedy: remedy}
}

func failed(detail, remedy string) check.Result {
	return check.Result{State: check.Refused, Detail: detail, Remedy: remedy}
}

func unknown(detail, remedy string) check.Result {
	return check.Result{State: check.NotChecked, Detail: detail, Remedy: remedy}
}

// evaluate runs the checks that apply to this node. docs/kubernetes.md lists them.
func evaluate(f *facts.Facts) (results []check.Result) {
	add := func(name string, r check.Result) {
		r.Name = name
		if r.Remedy == facts.InstallCommand && f.NeedsAgent() {
			r.Remedy += " --join, or with --arbiter URL"
		}
		if f.MemberIsOut && r.State == check.Refused && needsEtcd(name) &&
			!strings.HasPrefix(r.Remedy, facts.InstallCommand) {
			r.Remedy = "nothing until the etcd check passes"
		}
		isPlacement := name == "dns" || name == "workloads" || name == "databases"
		if isPlacement && r.State != check.OK && slices.ContainsFunc(f.Cluster.Objects, isLost) {
			r.Remedy = "bring the lost nodes back first"
		}
		results = append(results, r)
	}
	if f.IsRemote {
		evaluateRemote(f, add)
		return results
	}
	add("api", evaluateAPI(f))
	add("proxy", evaluateService(f.Proxy, "it has a ready apiserver"))
	for _, c := range f.Clients {
		add(c.Check, evaluateClient(f, c))
	}
	add(facts.KubeProxyName, evaluateKubeProxy(f))
	add("other-clients", evaluateOtherClients(f))
	if f.Node.IsControlPlane() {
		add("apiserver", evaluateAPIServer(f))
		add("etcd", evaluateEtcd(f))
		add("endpoints", evaluateEndpoints(f))
		for _, c := range clusterChecks {
			if f.APIErr != nil {
				add(c.name, unknown("the API does not respond", ""))
			} else {
				add(c.name, c.evaluate(f))
			}
		}
	}
	add("watcher", evaluateWatcher(f))
	if f.Steering != nil {
		add(watch.SteeringCheck, *f.Steering)
	}
	add(nodesCheck, evaluateNodes(f))
	return results
}

// needsEtcd says whether a check may fail only because this node's etcd has no leader.
func needsEtcd(name string) bool {
	return name != "etcd" && name != "watcher" && name != nodesCheck
}

func evaluateAPI(f *facts.Facts) check.Result {
	if f.APIErr != nil {
		return failed(ui.OneLine(f.APIErr.Error()), ui.HintOf(f.APIErr))
	}
	return passed("it is responding")
}

func evaluateAPIServer(f *facts.Facts) check.Result {
	if f.APIServerErr != nil {
		return failed("this node's apiserver is not ready: "+ui.OneLine(f.APIServerErr.Error()),
			"it should recover within a minute of its etcd; otherwise check its log; "+
				"do not stop another control-plane node")
	}
	return passed("it is ready")
}

func evaluateService(s facts.Service, works string) check.Result {
	switch {
	case !s.IsPresent():
		return failed("it is not installed", facts.InstallCommand)
	case s.Problem != "":
		return failed(s.Problem, s.Remedy)
	case s.InPod:
		return passed("%s, in a pod", works)
	}
	return passed("%s", works)
}

func evaluateClient(f *facts.Facts, c facts.ClientStatus) check.Result {
	switch {
	case !c.Server.IsProxy():
		return failed(fmt.Sprintf("%s points to %s instead of the proxy", c.Kubeconfig, c.Server.URL),
			facts.InstallCommand)
	case c.Route == facts.Direct:
		return failed("it bypasses the proxy, because it has not restarted", facts.InstallCommand)
	case c.Route == facts.NotRunning:
		return failed("it is not running", "check its log")
	case c.Route == facts.NotConnected:
		return failed("it has no connection to the API", "fix the proxy, or check its log")
	}
	return connectedToProxy(f)
}

// connectedToProxy is the result of a client that does its part. The check proxy has the remedy for
// the rest.
func connectedToProxy(f *facts.Facts) check.Result {
	if f.Proxy.Problem != "" {
		return unknown("it is connected to the proxy, but the proxy cannot connect it to the API", "")
	}
	return passed("it is connected to the proxy")
}

func evaluateKubeProxy(f *facts.Facts) check.Result {
	config := f.Cluster.KubeProxy
	lacking := f.WithoutTwok()
	switch {
	case f.APIErr != nil:
		return unknown("the API does not respond", "")
	case config == nil:
		return passed("the cluster has none")
	case f.KubeProxy == facts.NotRunning && !f.Cluster.HasKubeProxyPod:
		return passed("this node has none") // Calico's operator turns it off, and leaves the ConfigMap
	case !config.Server.IsProxy() && len(lacking) > 0:
		return failed("its ConfigMap points to "+config.Server.URL+" until every node has the proxy",
			facts.InstallCommand+", on "+facts.ListNames(lacking))
	case !config.Server.IsProxy() && !f.Node.IsControlPlane():
		return failed("its ConfigMap points to "+config.Server.URL+" until every node has the proxy",
			"twok kubeadm check, on a control-plane node, lists the nodes without it")
	case !config.Server.IsProxy():
		return failed("its ConfigMap points to "+config.Server.URL+
			", which is expected just after the last installation or kubeadm upgrade",
			"wait a few seconds for the watcher")
	case f.KubeProxy == facts.Direct:
		return failed("it bypasses the proxy, because it has not restarted",
			"wait a few seconds for the watcher; otherwise run "+facts.InstallCommand)
	case f.KubeProxy != facts.ThroughProxy:
		return failed("it has no connection to the API, or is not running", "check its pod")
	}
	return connectedToProxy(f)
}

func evaluateOtherClients(f *facts.Facts) check.Result {
	if len(f.OtherClients) > 0 {
		return warned("these programs bypass the proxy: "+ui.Printable(facts.ListNames(f.OtherClients)),
			"point them to the server "+facts.ProxyServer.URL+" with the TLS server name "+
				facts.ProxyServer.Name)
	}
	return passed("no other program on this node is connected to an apiserver")
}

func evaluateEtcd(f *facts.Facts) check.Result {
	main := evaluateMainEtcd(f)
	for _, e := range f.Overrides {
		if r := evaluateExternalEtcd(e); r.State == check.Refused && main.State != check.Refused {
			return failed("the etcd in --etcd-servers-overrides: "+r.Detail,
				"remove that flag from the apiserver's manifest, or give that etcd three members")
		}
	}
	return main
}

func evaluateMainEtcd(f *facts.Facts) check.Result {
	if f.Node.Etcd == nil || f.HasOtherAgent() {
		return evaluateExternalEtcd(*f.External)
	}
	own := evaluateOwnEtcd(f)
	if f.External != nil && own.State != check.Refused && f.Voters <= 2 {
		return evaluateExternalEtcd(*f.External)
	}
	return own
}

// evaluateExternalEtcd is for members whose machines need not be nodes.
func evaluateExternalEtcd(e facts.ExternalEtcd) check.Result {
	return watch.CheckVoters(e.Voters, e.Err, "the external etcd", facts.InstallCommand+
		" --join if its machine is a control-plane node, "+
		"otherwise twok service install agent --join there")
}

func evaluateOwnEtcd(f *facts.Facts) check.Result {
	present := f.PresentGuard()
	switch wanted := facts.DecideGuard(f.Voters, present); {
	case wanted == facts.NoGuard && f.EtcdErr != nil:
		return failed(ui.OneLine(f.EtcdErr.Error()), "check etcd's log")
	case wanted == facts.NoGuard:
		return failed("etcd has one member, so it has no redundancy", facts.AddSecondNode)
	case f.NeedsAgent():
		return failed("etcd has two voters and no agent", facts.InstallCommand)
	case wanted == facts.LeaderGuard && present == facts.AgentGuard && f.Agent.InPod:
		return failed(fmt.Sprintf("etcd has %d voters but still runs the agent, which is only for a pair",
			f.Voters),
			"remove the patches from etcd.yaml (docs/pods.md#a-static-pod), then run "+
				facts.InstallCommand)
	case wanted == facts.LeaderGuard && present != facts.LeaderGuard:
		return failed(fmt.Sprintf("etcd has %d voters, which need twok leader", f.Voters),
			facts.InstallCommand)
	case wanted == facts.LeaderGuard:
		return evaluateService(f.Leader,
			fmt.Sprintf("twok leader is running, and etcd has %d voters", f.Voters))
	case f.Agent.Problem == "" && f.Voters < 2:
		return failed("this member leads alone, and has the only copy of the newest writes",
			"bring the other control-plane node back, or the link to it; it rejoins automatically")
	case f.Agent.Problem == "" && len(f.ControlPlaneWithoutTwok()) > 0:
		return warned("the agent is armed, but the other member may have none",
			facts.InstallCommand+" --join, on "+facts.ListNames(f.ControlPlaneWithoutTwok()))
	case f.Agent.Problem == "" && f.Backup.Problem != "":
		return warned("the agent is armed, but its backups fail: "+ui.Printable(f.Backup.Problem),
			ui.Printable(f.Backup.Remedy))
	case f.Agent.Problem == "" && f.Node.StopsPodsFirst && !f.Agent.InPod && !f.Node.Etcd.OnHost:
		return warned("the agent is armed, but the kubelet's shutdownGracePeriod stops etcd before it "+
			"can hand over", "run `systemctl stop kubelet` before a reboot")
	case f.Agent.Problem == "" && f.Node.Etcd.Founds:
		return warned("the agent is armed, but etcd.yaml lacks "+facts.JoinOnlyFlag+
			", so on an empty disk etcd could accept writes for a moment",
			facts.InstallCommand+" --restart-etcd; or run `twok kubeadm install`, and reboot this node")
	}
	return evaluateService(f.Agent, "the agent is armed")
}

func evaluateEndpoints(f *facts.Facts) check.Result {
	hasFlag := f.Node.HasFlag()
	switch {
	case !f.Publisher.IsPresent() && (hasFlag || len(f.Cluster.Publishing()) > 0):
		return failed("this apiserver has no publisher",
			facts.InstallCommand+" --endpoints; or with --no-endpoints, on each control-plane node")
	case !f.Publisher.IsPresent():
		remedy := facts.InstallCommand + " --endpoints, on each control-plane node"
		if len(f.Cluster.Names(func(n facts.ClusterNode) bool { return n.Zone == "" })) > 0 {
			remedy = "label each node with " + kube.ZoneLabel + "; then " + remedy
		}
		return warned("pods use the apiservers of all zones, "+
			"and keep using a failed one for several seconds",
			remedy+"; with Cilium or Calico, first read "+PluginPage)
	case f.State.Endpoints == facts.EndpointsFailed:
		return failed("the apiserver did not come up with "+facts.ReconcilerFlag+
			", so the change was rolled back",
			"see journalctl -u twok-kubeadm; "+facts.InstallCommand+" tries again")
	case f.State.Endpoints == facts.EndpointsPublishing:
		// During the restart, this node's own slice is not ready.
		what := facts.FlagWaitsFor(f.Cluster, f.Node.Name)
		if what != "" && f.APIErr == nil && !hasFlag {
			return failed("zone routing is off: the apiserver's restart is waiting for "+what,
				"wait; run "+facts.InstallCommand+" --endpoints on each node that lacks it")
		}
		return failed("zone routing is off until the apiserver has restarted", "wait for the watcher")
	case f.State.Endpoints == facts.EndpointsOn && !hasFlag:
		return failed("the apiserver's manifest is missing "+facts.ReconcilerFlag, facts.InstallCommand)
	}
	return evaluateService(f.Publisher, "pods' new connections go to the apiserver of their zone")
}

func evaluateNodes(f *facts.Facts) check.Result {
	c := f.Cluster
	if len(c.Nodes) == 0 && f.Node.IsControlPlane() {
		return unknown("the API does not respond", "")
	}
	if len(c.Nodes) == 0 && len(f.OtherServersDown) > 0 {
		return warned("these apiservers are not ready: "+facts.ListNames(f.OtherServersDown),
			"twok kubeadm check, on a control-plane node")
	}
	if len(c.Nodes) == 0 {
		return unknown("a worker is not allowed to read the other nodes",
			"twok kubeadm check, on a control-plane node")
	}
	var failing []string
	for _, n := range c.Nodes {
		if n.Name != f.Node.Name && n.Ready && len(n.Report.Failed) > 0 {
			failing = append(failing, fmt.Sprintf("%s (%s)", n.Name, strings.Join(n.Report.Failed, ", ")))
		}
	}
	notReady := c.Names(func(n facts.ClusterNode) bool { return !n.Ready })
	switch {
	case len(f.WithoutTwok()) > 0:
		return failed("twok is not installed on "+facts.ListNames(f.WithoutTwok()),
			facts.InstallCommand+" there; delete any Node that is permanently gone")
	case len(f.OtherServersDown) > 0:
		return failed("these apiservers are not ready: "+facts.ListNames(f.OtherServersDown),
			"wait for them before you stop another control-plane node")
	case len(failing) > 0:
		return failed("checks fail on "+ui.Printable(facts.ListNames(failing)),
			"twok kubeadm check, on those nodes")
	case len(notReady) > 0:
		return warned("not ready, so their reports are stale: "+facts.ListNames(notReady),
			"bring them back")
	}
	return passed("all %d nodes have twok, and no other node reports a failed check", len(c.Nodes))
}
