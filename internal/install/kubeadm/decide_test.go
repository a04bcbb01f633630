package kubeadm

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"

	"twok/internal/daemon/check"
	"twok/internal/kube"
)

var endpoint = server{URL: "https://api.example:6443"}

// protectedNode is the control-plane node a of a cluster with b and the worker w, all protected.
func protectedNode() *facts {
	works := serviceFacts{hasUnit: true}
	controlPlane := clusterNode{controlPlane: true, ready: true, hasProxy: true, sliceReady: true,
		report: report{Endpoints: endpointsOn}}
	nodes := []clusterNode{controlPlane, controlPlane, {name: "w", ready: true, hasProxy: true}}
	nodes[0].name = "a"
	nodes[1].name = "b"
	return &facts{
		node:  node{name: "a", apiserver: &staticPod{command: []string{reconcilerFlag}}, etcd: &localEtcd{}},
		state: &state{Endpoints: endpointsOn, Applications: true}, survey: &survey{},
		cluster: cluster{nodes: nodes, kubeProxy: &kubeProxyConfig{server: proxyServer, former: &endpoint}},
		clients: []clientFacts{{clients[0], proxyServer, throughProxy}}, kubeProxy: throughProxy,
		proxy: works, agent: works, publisher: works, watcher: works, voters: 2,
	}
}

func TestKubeProxyFollowsTheNodes(t *testing.T) {
	for _, c := range []struct {
		name     string
		config   *kubeProxyConfig
		hasProxy bool // the worker
		want     kubeProxyStep
	}{
		{"none", nil, true, keepKubeProxy},
		{"a node lacks it", &kubeProxyConfig{server: endpoint}, false, keepKubeProxy},
		{"all have it, or an upgrade", &kubeProxyConfig{server: endpoint}, true, useProxy},
		{"done", &kubeProxyConfig{server: proxyServer, former: &endpoint}, true, keepKubeProxy},
		{"a node joins", &kubeProxyConfig{server: proxyServer, former: &endpoint}, false, useFormerServer},
		{"after that", &kubeProxyConfig{server: endpoint, former: &endpoint}, false, restartWithoutProxy},
		{"set by hand", &kubeProxyConfig{server: proxyServer}, false, keepKubeProxy},
	} {
		view := protectedNode().cluster
		view.kubeProxy = c.config
		view.nodes[2].hasProxy = c.hasProxy
		if got := decideKubeProxy(view); got != c.want {
			t.Errorf("%s: step %d, want %d", c.name, got, c.want)
		}
	}
	if got := decideKubeProxy(cluster{kubeProxy: &kubeProxyConfig{server: endpoint}}); got != keepKubeProxy {
		t.Errorf("a worker, which sees no nodes, takes the step %d", got)
	}
}

// In every state of three nodes, at most one may restart its apiserver, and only with all slices.
func TestOneAPIServerAtATime(t *testing.T) {
	phases := []endpointsPhase{endpointsOff, endpointsPublishing, endpointsOn, endpointsFailed}
	turns := 0
	for n := range 8 * 8 * 8 {
		var c cluster
		for i, name := range []string{"a", "b", "c"} {
			bits := n >> (3 * i)
			c.nodes = append(c.nodes, clusterNode{name: name, controlPlane: true, hasProxy: true,
				sliceReady: bits&4 != 0, report: report{Endpoints: phases[bits&3]}})
		}
		acting := c.names(func(n clusterNode) bool {
			return n.report.Endpoints == endpointsPublishing && flagWaitsFor(c, n.name) == ""
		})
		unready := c.names(func(n clusterNode) bool { return !n.sliceReady || n.report.Endpoints == endpointsOff })
		if len(acting) > 1 || len(acting) == 1 && len(unready) > 0 {
			t.Errorf("%v act in %+v", acting, c.nodes)
		}
		turns += len(acting)
	}
	if turns != 7 { // each mix of publishing and on, but for "all on"
		t.Errorf("a node has its turn in %d states", turns)
	}
}

func TestReportOfAnotherMachineIsVoid(t *testing.T) {
	for id, want := range map[string]bool{"1": true, "2": false} {
		var o kube.Node
		err := json.Unmarshal([]byte(`{"metadata": {"annotations": {"twok/kubeadm": "{\"machine_id\": \"1\"}"}},
			"status": {"nodeInfo": {"machineID": "`+id+`"}}}`), &o)
		if got := summaryOf(o).hasProxy; err != nil || got != want {
			t.Errorf("machine %s has the proxy: %v, %v", id, got, err)
		}
	}
}

func TestChecks(t *testing.T) {
	if r := reportOf(protectedNode()); len(check.Names(r.Checks, check.OK)) != len(r.Checks) {
		t.Fatalf("%+v", r)
	}
	for _, c := range []struct {
		check, says string
		change      func(*facts)
	}{
		{"kubelet", "not the proxy", func(f *facts) { f.clients[0].server = endpoint }},
		{"kubelet", "bypasses", func(f *facts) { f.clients[0].route = direct }},
		{"kube-proxy", "kubeadm upgrade", func(f *facts) { f.cluster.kubeProxy.server = endpoint }},
		{"kube-proxy", "bypasses", func(f *facts) { f.kubeProxy = direct }},
		{"proxy", "not installed", func(f *facts) { f.proxy = serviceFacts{} }},
		{"apiserver", "not ready", func(f *facts) { f.apiserverErr = errors.New("refused") }},
		{"etcd", "leads alone", func(f *facts) { f.voters = 1 }},
		{"etcd", "one member", func(f *facts) { f.voters, f.agent = 1, serviceFacts{} }},
		{"etcd", "need twok leader", func(f *facts) { f.voters = 3 }},
		{"etcd", "no agent", func(f *facts) { f.agent, f.leader = f.leader, f.agent }},
		{"etcd", "not armed", func(f *facts) { f.agent.problem = "not armed" }},
		{"endpoints", "has lost", func(f *facts) { f.node.apiserver.command = nil }},
		{"endpoints", "no publisher", func(f *facts) { f.publisher = serviceFacts{} }},
		{"nodes", "not installed on w", func(f *facts) { f.cluster.nodes[2].hasProxy = false }},
		{"nodes", "not ready: b:6443", func(f *facts) { f.otherServersDown = []string{"b:6443"} }},
		{"nodes", "b (kubelet)", func(f *facts) { f.cluster.nodes[1].report.Failed = []string{"kubelet"} }},
	} {
		f := protectedNode()
		c.change(f)
		r := reportOf(f)
		i := slices.IndexFunc(r.Checks, func(r check.Result) bool { return r.Name == c.check })
		if r.OK || !slices.Equal(r.failed(), []string{c.check}) || !strings.Contains(r.Checks[i].Detail, c.says) {
			t.Errorf("want %s with %q, got %v: %+v", c.check, c.says, r.failed(), r.Checks[i])
		}
	}
}

func TestChecksWhileTheNodesAreInstalled(t *testing.T) {
	result := func(f *facts, name string) check.Result {
		checks := evaluate(f)
		return checks[slices.IndexFunc(checks, func(r check.Result) bool { return r.Name == name })]
	}
	f := protectedNode()
	f.cluster.nodes[0].hasProxy = false // its watcher has not reported yet
	f.cluster.nodes[1].hasProxy = false
	if r := result(f, "nodes"); r.Detail != "twok is not installed on b" {
		t.Errorf("%+v", r)
	}
	if r := result(f, "etcd"); r.State != check.Warning || !strings.HasSuffix(r.Remedy, "on b") {
		t.Errorf("%+v", r)
	}
	f.proxy = serviceFacts{}
	f.agent = serviceFacts{}
	for _, name := range []string{"proxy", "etcd"} {
		if r := result(f, name); r.Remedy != "twok kubeadm install --join, or with --arbiter URL" {
			t.Errorf("%+v", r)
		}
	}
}

func TestChecksOfAMemberThatIsOut(t *testing.T) {
	f := protectedNode()
	f.agent.problem, f.agent.remedy = f.explainAgent(
		[]byte(`{"role": "lost", "reason": "survivor-silent", "remedy": "check the link"}`))
	f.apiserverErr = errors.New("refused")
	f.clients[0].route = notConnected
	f.proxy = serviceFacts{}
	remedies := map[string]string{}
	for _, r := range evaluate(f) {
		remedies[r.Name] = r.Remedy
	}
	for name, want := range map[string]string{"etcd": "check the link", "proxy": installCommand,
		"apiserver": "nothing, until", "kubelet": "nothing, until"} {
		if !strings.HasPrefix(remedies[name], want) {
			t.Errorf("%s: %q, want %q", name, remedies[name], want)
		}
	}
}

// At the loser of a partition the kubelet keeps a connection to a proxy that has no server.
func TestClientOfAProxyWithoutServer(t *testing.T) {
	f := protectedNode()
	f.proxy.problem = "no server is ready"
	for _, r := range evaluate(f) {
		if (r.Name == "kubelet" || r.Name == "kube-proxy") && r.State == check.OK {
			t.Errorf("%+v", r)
		}
	}
}

func TestPlanTakesItsStepsBack(t *testing.T) {
	for _, c := range []struct{ fails, final, want string }{
		{"", "", "check1 check2 check3 do1 do2 do3"},
		{"check3", "", "check1 check2 check3"},
		{"do3", "", "check1 check2 check3 do1 do2 do3 undo3 undo2 undo1"},
		{"do3", "2", "check1 check2 check3 do1 do2 do3 undo3 undo2"},
		{"do3 undo2", "", "check1 check2 check3 do1 do2 do3 undo3 undo2"},
	} {
		var calls []string
		call := func(name string) func(context.Context) error {
			return func(context.Context) error {
				calls = append(calls, name)
				if slices.Contains(strings.Fields(c.fails), name) {
					return errors.New(name)
				}
				return nil
			}
		}
		var p plan
		for _, n := range []string{"1", "2", "3"} {
			p.add(step{check: call("check" + n), do: call("do" + n), undo: call("undo" + n), final: n == c.final})
		}
		err := p.run(t.Context(), io.Discard)
		if got := strings.Join(calls, " "); got != c.want || (err == nil) != (c.fails == "") {
			t.Errorf("%+v: %s: %v", c, got, err)
		}
	}
}
