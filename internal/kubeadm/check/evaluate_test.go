package check

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"twok/internal/daemon/check"
	"twok/internal/kubeadm/facts"
	"twok/internal/kubeadm/facts/factstest"
	"twok/internal/pair/agentreport"
	"twok/internal/watch"
)

func TestChecks(t *testing.T) {
	if r := reportOf(factstest.ProtectedNode()); len(check.Names(r.Checks, check.OK)) != len(r.Checks) {
		t.Fatalf("%+v", r)
	}
	for _, c := range []struct {
		check, says string
		change      func(*facts.Facts)
	}{
		{"kubelet", "instead of the proxy", func(f *facts.Facts) { f.Clients[0].Server = factstest.Endpoint }},
		{"kubelet", "bypasses", func(f *facts.Facts) { f.Clients[0].Route = facts.Direct }},
		{"kube-proxy", "kubeadm upgrade", func(f *facts.Facts) { f.Cluster.KubeProxy.Server = factstest.Endpoint }},
		{"kube-proxy", "bypasses", func(f *facts.Facts) { f.KubeProxy = facts.Direct }},
		{"proxy", "not installed", func(f *facts.Facts) { f.Proxy = facts.Service{} }},
		{"apiserver", "not ready", func(f *facts.Facts) { f.APIServerErr = errors.New("refused") }},
		{"etcd", "leads alone", func(f *facts.Facts) { f.Voters = 1 }},
		{"etcd", "one member", func(f *facts.Facts) { f.Voters, f.Agent = 1, facts.Service{} }},
		{"etcd", "need twok leader", func(f *facts.Facts) { f.Voters = 3 }},
		{"etcd", "no agent", func(f *facts.Facts) { f.Agent, f.Leader = f.Leader, f.Agent }},
		{"etcd", "not armed", func(f *facts.Facts) { f.Agent.Problem = "not armed" }},
		{"endpoints", "is missing", func(f *facts.Facts) { f.Node.APIServer.Command = nil }},
		{"endpoints", "no publisher", func(f *facts.Facts) { f.Publisher = facts.Service{} }},
		{"endpoints", "until the apiserver has restarted", func(f *facts.Facts) {
			f.State.Endpoints = facts.EndpointsPublishing
			f.Cluster.Nodes[0].SliceReady = false
		}},
		{"nodes", "not installed on w", func(f *facts.Facts) { f.Cluster.Nodes[2].HasProxy = false }},
		{"nodes", "not ready: b:6443", func(f *facts.Facts) { f.OtherServersDown = []string{"b:6443"} }},
		{"nodes", "b (kubelet)", func(f *facts.Facts) { f.Cluster.Nodes[1].Report.Failed = []string{"kubelet"} }},
	} {
		f := factstest.ProtectedNode()
		c.change(f)
		r := reportOf(f)
		i := slices.IndexFunc(r.Checks, func(r check.Result) bool { return r.Name == c.check })
		if r.OK || !slices.Equal(r.Failed(), []string{c.check}) || !strings.Contains(r.Checks[i].Detail, c.says) {
			t.Errorf("want %s with %q, got %v: %+v", c.check, c.says, r.Failed(), r.Checks[i])
		}
	}
}

func TestChecksWhileTheNodesAreInstalled(t *testing.T) {
	result := func(f *facts.Facts, name string) check.Result {
		checks := evaluate(f)
		return checks[slices.IndexFunc(checks, func(r check.Result) bool { return r.Name == name })]
	}
	f := factstest.ProtectedNode()
	f.Cluster.Nodes[0].HasProxy = false // its watcher has not reported yet
	f.Cluster.Nodes[1].HasProxy = false
	if r := result(f, "nodes"); r.Detail != "twok is not installed on b" {
		t.Errorf("%+v", r)
	}
	if r := result(f, "etcd"); r.State != check.Warning || !strings.HasSuffix(r.Remedy, "on b") {
		t.Errorf("%+v", r)
	}
	f.Proxy = facts.Service{}
	f.Agent = facts.Service{}
	for _, name := range []string{"proxy", "etcd"} {
		if r := result(f, name); r.Remedy != "twok kubeadm install --join, or with --arbiter URL" {
			t.Errorf("%+v", r)
		}
	}
}

func TestChecksOfAMemberThatIsOut(t *testing.T) {
	f := factstest.ProtectedNode()
	f.Agent.Problem = "the agent is not armed: survivor-silent"
	f.Agent.Remedy = "check the link"
	f.MemberIsOut = true
	f.APIServerErr = errors.New("refused")
	f.Clients[0].Route = facts.NotConnected
	f.Proxy = facts.Service{}
	remedies := map[string]string{}
	for _, r := range evaluate(f) {
		remedies[r.Name] = r.Remedy
	}
	for name, want := range map[string]string{"etcd": "check the link", "proxy": facts.InstallCommand,
		"apiserver": "nothing until", "kubelet": "nothing until"} {
		if !strings.HasPrefix(remedies[name], want) {
			t.Errorf("%s: %q, want %q", name, remedies[name], want)
		}
	}
}

// At the loser of a partition the kubelet keeps a connection to a proxy that has no server.
func TestClientOfAProxyWithoutServer(t *testing.T) {
	f := factstest.ProtectedNode()
	f.Proxy.Problem = "no server is ready"
	for _, r := range evaluate(f) {
		if (r.Name == "kubelet" || r.Name == "kube-proxy") && r.State == check.OK {
			t.Errorf("%+v", r)
		}
	}
}

func TestExternalEtcdIsProtectedOnlyIfSeen(t *testing.T) {
	armed := watch.Voter{Name: "etcd1", Agent: &agentreport.Report{Armed: true}}
	for says, e := range map[string]facts.ExternalEtcd{
		"":                               {Voters: []watch.Voter{armed, armed}},
		"agent of etcd2 does not report": {Voters: []watch.Voter{armed, {Name: "etcd2"}}},
		"not armed (mode-observe)":       {Voters: []watch.Voter{armed, {Name: "etcd2", Agent: &agentreport.Report{Reason: "mode-observe"}}}},
		"one voter":                      {Voters: []watch.Voter{armed}},
		"cannot be queried":              {Err: errors.New("refused")},
	} {
		for _, own := range []*facts.LocalEtcd{nil, {OnHost: true}} {
			f := factstest.ProtectedNode()
			f.Node.Etcd, f.External = own, &e
			r := evaluateEtcd(f)
			if reportOf(f).OK != (says == "") || !strings.Contains(r.Detail, says) {
				t.Errorf("with %+v: %+v, want %q", own, r, says)
			}
		}
	}
}

func TestEtcdForEvents(t *testing.T) {
	for voters, protected := range map[int]bool{2: false, 3: true} {
		f := factstest.ProtectedNode()
		f.Overrides = []facts.ExternalEtcd{{Voters: make([]watch.Voter, voters)}}
		if reportOf(f).OK != protected {
			t.Errorf("with %d voters for events: %+v", voters, evaluateEtcd(f))
		}
	}
}

func TestAgentInAnotherUnit(t *testing.T) {
	armed := &agentreport.Report{Armed: true}
	for name, c := range map[string]struct {
		external  facts.ExternalEtcd
		protected bool
		needed    bool
	}{
		"it reports":         {facts.ExternalEtcd{Voters: []watch.Voter{{Name: "etcd1", Agent: armed}, {Name: "etcd2", Agent: armed}}}, true, false},
		"only the other one": {facts.ExternalEtcd{Voters: []watch.Voter{{Name: "etcd1", Agent: nil}, {Name: "etcd2", Agent: armed}}}, false, true},
		"it is stopped":      {facts.ExternalEtcd{Err: errors.New("refused"), Supervised: true}, false, false},
	} {
		f := factstest.ProtectedNode()
		f.Node.Etcd, f.External = &facts.LocalEtcd{OnHost: true, Name: "etcd1"}, &c.external
		f.Agent = facts.Service{}
		if reportOf(f).OK != c.protected || f.NeedsAgent() != c.needed {
			t.Errorf("%s: %+v; it needs an agent: %v", name, evaluateEtcd(f), f.NeedsAgent())
		}
	}
}

func TestKubeProxyThatIsTurnedOff(t *testing.T) {
	for hasPod, want := range map[bool][]string{false: nil, true: {"kube-proxy"}} {
		f := factstest.ProtectedNode()
		f.KubeProxy, f.Cluster.HasKubeProxyPod = facts.NotRunning, hasPod
		if got := reportOf(f).Failed(); !slices.Equal(got, want) {
			t.Errorf("with a pod: %v; these fail: %q", hasPod, got)
		}
	}
}

func TestFailingBackupsAreAWarning(t *testing.T) {
	f := factstest.ProtectedNode()
	f.Backup = agentreport.Backup{Problem: "no room", Remedy: "make some"}
	armed := agentreport.Report{Armed: true, Role: "leader"}
	failing := armed
	failing.Backup = &f.Backup
	external := facts.ExternalEtcd{Voters: []watch.Voter{{Name: "a", Agent: &armed}, {Name: "b", Agent: &failing}}}
	for _, r := range []check.Result{evaluateOwnEtcd(f), evaluateExternalEtcd(external)} {
		if r.State != check.Warning || !strings.Contains(r.Detail, "no room") || r.Remedy != "make some" {
			t.Errorf("%+v", r)
		}
	}
}

func TestManifestThatFoundsACluster(t *testing.T) {
	for founds, want := range map[bool]check.State{false: check.OK, true: check.Warning} {
		f := factstest.ProtectedNode()
		f.Node.Etcd.Founds = founds
		if r := evaluateOwnEtcd(f); r.State != want || strings.Contains(r.Remedy, "--restart-etcd") != founds {
			t.Errorf("founds is %t: %+v", founds, r)
		}
	}
}
