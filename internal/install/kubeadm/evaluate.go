package kubeadm

import (
	"fmt"
	"slices"
	"strings"

	"twok/internal/daemon/check"
	"twok/internal/ui"
)

// installCommand mends whatever kubeadm or a person has undone.
const installCommand = "twok kubeadm install"

const nodesCheck = "nodes"

// clusterChecks say what would not survive the loss of a node. Only a control-plane node can tell.
var clusterChecks = []struct {
	name     string
	evaluate func(*facts) check.Result
}{
	{"dns", evaluateDNS}, {"workloads", evaluateWorkloads}, {"fencing", evaluateFencing},
	{"lost-nodes", evaluateLostNodes}, {"sites", evaluateSites}, {"kube-vip", evaluateKubeVIP},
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
func evaluate(f *facts) (results []check.Result) {
	add := func(name string, r check.Result) {
		r.Name = name
		if r.Remedy == installCommand && f.needsAgent() {
			r.Remedy += " --join, or with --arbiter URL"
		}
		if f.memberIsOut && r.State == check.Refused && needsEtcd(name) &&
			!strings.HasPrefix(r.Remedy, installCommand) {
			r.Remedy = "nothing, until the check etcd passes"
		}
		isPlacement := name == "dns" || name == "workloads"
		if isPlacement && r.State != check.OK && slices.ContainsFunc(f.cluster.objects, isLost) {
			r.Remedy = "bring the lost nodes back first"
		}
		results = append(results, r)
	}
	add("api", evaluateAPI(f))
	add("proxy", evaluateService(f.proxy, "it has a ready apiserver"))
	for _, c := range f.clients {
		add(c.check, evaluateClient(f, c))
	}
	add(kubeProxyName, evaluateKubeProxy(f))
	add("other-clients", evaluateOtherClients(f))
	if f.node.isControlPlane() {
		add("apiserver", evaluateAPIServer(f))
		add("etcd", evaluateEtcd(f))
		add("endpoints", evaluateEndpoints(f))
		for _, c := range clusterChecks {
			if f.apiErr != nil {
				add(c.name, unknown("the API does not answer", ""))
			} else {
				add(c.name, c.evaluate(f))
			}
		}
	}
	add("watcher", evaluateService(f.watcher, "it runs"))
	add(nodesCheck, evaluateNodes(f))
	return results
}

// needsEtcd says whether a check may fail only because this node's etcd has no leader.
func needsEtcd(name string) bool {
	return name != "etcd" && name != "watcher" && name != nodesCheck
}

func evaluateAPI(f *facts) check.Result {
	if f.apiErr != nil {
		return failed(ui.OneLine(f.apiErr.Error()), ui.HintOf(f.apiErr))
	}
	return passed("it answers")
}

func evaluateAPIServer(f *facts) check.Result {
	if f.apiserverErr != nil {
		return failed("this node's apiserver is not ready: "+ui.OneLine(f.apiserverErr.Error()),
			"it follows its etcd within a minute, else look at its log; stop no other control-plane node")
	}
	return passed("it is ready")
}

func evaluateService(s serviceFacts, works string) check.Result {
	switch {
	case !s.isPresent():
		return failed("it is not installed", installCommand)
	case s.problem != "":
		return failed(s.problem, s.remedy)
	case s.inPod:
		return passed("%s, in a pod", works)
	}
	return passed("%s", works)
}

func evaluateClient(f *facts, c clientFacts) check.Result {
	switch {
	case !c.server.isProxy():
		return failed(fmt.Sprintf("%s names %s, and not the proxy", c.kubeconfig, c.server.URL),
			installCommand)
	case c.route == direct:
		return failed("it bypasses the proxy, because it has not restarted", installCommand)
	case c.route == notRunning:
		return failed("it does not run", "look at its log")
	case c.route == notConnected:
		return failed("it has no connection to the API", "mend the proxy, or look at its log")
	}
	return connectedToProxy(f)
}

// connectedToProxy is the result of a client that does its part. The check proxy has the remedy for
// the rest.
func connectedToProxy(f *facts) check.Result {
	if f.proxy.problem != "" {
		return unknown("it is connected to the proxy, which does not lead it to the API", "")
	}
	return passed("it is connected to the proxy")
}

func evaluateKubeProxy(f *facts) check.Result {
	config := f.cluster.kubeProxy
	lacking := f.withoutTwok()
	switch {
	case f.apiErr != nil:
		return unknown("the API does not answer", "")
	case config == nil:
		return passed("the cluster has none")
	case f.kubeProxy == notRunning && !f.cluster.hasKubeProxyPod:
		return passed("this node has none") // Calico's operator turns it off, and leaves the ConfigMap
	case !config.server.isProxy() && len(lacking) > 0:
		return failed("its ConfigMap names "+config.server.URL+" until every node has the proxy",
			installCommand+", on "+listNames(lacking))
	case !config.server.isProxy() && !f.node.isControlPlane():
		return failed("its ConfigMap names "+config.server.URL+" until every node has the proxy",
			"twok kubeadm check, on a control-plane node, names those that lack it")
	case !config.server.isProxy():
		return failed("its ConfigMap names "+config.server.URL+
			", as it does just after the last installation or kubeadm upgrade",
			"wait some seconds for the watcher")
	case f.kubeProxy == direct:
		return failed("it bypasses the proxy, because it has not restarted",
			"wait some seconds for the watcher; else "+installCommand)
	case f.kubeProxy != throughProxy:
		return failed("it has no connection to the API, or does not run", "look at its pod")
	}
	return connectedToProxy(f)
}

func evaluateOtherClients(f *facts) check.Result {
	if len(f.otherClients) > 0 {
		return warned("these programs bypass the proxy: "+ui.Printable(listNames(f.otherClients)),
			"give them the server "+proxyServer.URL+" with the name "+proxyServer.Name)
	}
	return passed("no other program of this node is connected to an apiserver")
}

func evaluateEtcd(f *facts) check.Result {
	main := evaluateMainEtcd(f)
	for _, e := range f.overrides {
		if r := evaluateExternalEtcd(e); r.State == check.Refused && main.State != check.Refused {
			return failed("of --etcd-servers-overrides: "+r.Detail,
				"take that flag out of the apiserver's manifest, or give that etcd three members")
		}
	}
	return main
}

func evaluateMainEtcd(f *facts) check.Result {
	if f.node.etcd == nil || f.hasOtherAgent() {
		return evaluateExternalEtcd(*f.external)
	}
	own := evaluateOwnEtcd(f)
	if f.external != nil && own.State != check.Refused && f.voters <= 2 {
		return evaluateExternalEtcd(*f.external)
	}
	return own
}

// evaluateExternalEtcd is for members whose machines need not be nodes.
func evaluateExternalEtcd(e externalEtcd) check.Result {
	switch {
	case e.err != nil:
		return failed("the external etcd cannot be seen: "+ui.OneLine(e.err.Error()),
			"twok status, at one of its members")
	case len(e.voters) < 2:
		return failed("the external etcd has one voter, which has the only copy of the newest writes",
			"bring the other member back, or add one")
	case len(e.voters) > 2:
		return passed("the external etcd has %d voters, so it outlasts the loss of one", len(e.voters))
	}
	for _, v := range e.voters {
		name := ui.Printable(v.name)
		if v.agent == nil {
			return failed("etcd has two voters, and no agent reports for "+name,
				installCommand+" --join if its machine is a control-plane node, "+
					"else twok service install agent --join there")
		}
		if !v.agent.Armed {
			return failed("the agent of "+name+" is not armed: "+ui.Printable(v.agent.Reason),
				ui.Printable(v.agent.Remedy))
		}
	}
	return passed("the agents of both members of the external etcd are armed")
}

func evaluateOwnEtcd(f *facts) check.Result {
	present := f.presentGuard()
	switch wanted := decideGuard(f.voters, present); {
	case wanted == noGuard && f.etcdErr != nil:
		return failed(ui.OneLine(f.etcdErr.Error()), "look at etcd's log")
	case wanted == noGuard:
		return failed("etcd has one member, which nothing can replace",
			"join a second control-plane node, and run "+installCommand+" --join on both")
	case f.needsAgent():
		return failed("etcd has two voters and no agent", installCommand)
	case wanted == leaderGuard && present == agentGuard && f.agent.inPod:
		return failed(fmt.Sprintf("etcd has %d voters, and still the agent of a pair", f.voters),
			"take the patches out of etcd.yaml as docs/static-pod.md says, then "+installCommand)
	case wanted == leaderGuard && present != leaderGuard:
		return failed(fmt.Sprintf("etcd has %d voters, which need twok leader", f.voters),
			installCommand)
	case wanted == leaderGuard:
		return evaluateService(f.leader, fmt.Sprintf("twok leader runs beside %d voters", f.voters))
	case f.agent.problem == "" && f.voters < 2:
		return failed("this member leads alone, and has the only copy of the newest writes",
			"bring the other control-plane node back, or the link to it; it rejoins by itself")
	case f.agent.problem == "" && len(f.controlPlaneWithoutTwok()) > 0:
		return warned("the agent is armed, but the other member may have none",
			installCommand+" --join, on "+listNames(f.controlPlaneWithoutTwok()))
	case f.agent.problem == "" && f.node.stopsPodsFirst && !f.agent.inPod && !f.node.etcd.onHost:
		return warned("the agent is armed, but the kubelet's shutdownGracePeriod ends etcd before "+
			"it can hand over", "run `systemctl stop kubelet` before a reboot")
	}
	return evaluateService(f.agent, "the agent is armed")
}

func evaluateEndpoints(f *facts) check.Result {
	hasFlag := f.node.hasFlag()
	switch {
	case !f.publisher.isPresent() && (hasFlag || len(f.cluster.publishing()) > 0):
		return failed("this apiserver has no publisher",
			installCommand+" --endpoints; or with --no-endpoints, on each control-plane node")
	case !f.publisher.isPresent():
		remedy := installCommand + " --endpoints, on each control-plane node"
		if len(f.cluster.names(func(n clusterNode) bool { return n.zone == "" })) > 0 {
			remedy = "give each node the label " + zoneLabel + "; then " + remedy
		}
		return warned("pods use the apiservers of all zones, and a dead one for some more seconds",
			remedy)
	case f.state.Endpoints == endpointsFailed:
		return failed("the apiserver did not come up with "+reconcilerFlag+", which was taken back",
			"see journalctl -u twok-kubeadm; "+installCommand+" tries again")
	case f.state.Endpoints == endpointsPublishing:
		if what := flagWaitsFor(f.cluster, f.node.name); what != "" && f.apiErr == nil {
			return failed("zones are off: the apiserver's restart waits for "+what,
				"wait; run "+installCommand+" --endpoints on each node that lacks it")
		}
		return failed("zones are off until the apiserver has restarted", "wait for the watcher")
	case f.state.Endpoints == endpointsOn && !hasFlag:
		return failed("the apiserver's manifest has lost "+reconcilerFlag, installCommand)
	}
	return evaluateService(f.publisher, "pods use the apiserver of their zone")
}

func evaluateNodes(f *facts) check.Result {
	c := f.cluster
	if len(c.nodes) == 0 && f.node.isControlPlane() {
		return unknown("the API does not answer", "")
	}
	if len(c.nodes) == 0 && len(f.otherServersDown) > 0 {
		return warned("these apiservers are not ready: "+listNames(f.otherServersDown),
			"twok kubeadm check, on a control-plane node")
	}
	if len(c.nodes) == 0 {
		return unknown("a worker may not read the other nodes",
			"twok kubeadm check, on a control-plane node")
	}
	var failing []string
	for _, n := range c.nodes {
		if n.name != f.node.name && n.ready && len(n.report.Failed) > 0 {
			failing = append(failing, fmt.Sprintf("%s (%s)", n.name, strings.Join(n.report.Failed, ", ")))
		}
	}
	notReady := c.names(func(n clusterNode) bool { return !n.ready })
	switch {
	case len(f.withoutTwok()) > 0:
		return failed("twok is not installed on "+listNames(f.withoutTwok()),
			installCommand+" there; delete a Node that is gone for good")
	case len(f.otherServersDown) > 0:
		return failed("these apiservers are not ready: "+listNames(f.otherServersDown),
			"wait for them before you stop another control-plane node")
	case len(failing) > 0:
		return failed("checks fail on "+ui.Printable(listNames(failing)), "twok kubeadm check, there")
	case len(notReady) > 0:
		return warned("not ready, so their reports are old: "+listNames(notReady), "bring them back")
	}
	return passed("all %d have twok, and no other one reports a failed check", len(c.nodes))
}
