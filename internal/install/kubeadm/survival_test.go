package kubeadm

import (
	"slices"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/api/resource"

	"twok/internal/daemon/check"
	"twok/internal/install/kubeadm/nodeloss"
	"twok/internal/install/kubeadm/placement"
	"twok/internal/kube"
	"twok/internal/pair/agent"
)

var ready = kube.Conditions{{Type: kube.Ready, Status: kube.True}}

// withNodes gives the facts Nodes, which are NAME or NAME/ZONE. Workers begin with w.
func withNodes(f *facts, names string) {
	f.cluster.nodes, f.cluster.objects = nil, nil
	for word := range strings.FieldsSeq(names) {
		name, zone, _ := strings.Cut(word, "/")
		n := kube.Node{Meta: kube.Meta{Name: name, Labels: map[string]string{zoneLabel: zone},
			Annotations: map[string]string{reportAnnotation: "{}", "twok/heartbeat": "{}"}}}
		if name[0] != 'w' {
			n.Meta.Labels[controlPlaneLabel] = ""
		}
		n.Status.Conditions = ready
		n.Status.Allocatable = kube.Resources{"pods": resource.MustParse("9")}
		f.cluster.objects = append(f.cluster.objects, n)
		f.cluster.nodes = append(f.cluster.nodes, summaryOf(n))
	}
}

func podsOn(kind, name, nodes string) (pods []kube.Pod) {
	for i, node := range strings.Fields(nodes) {
		uid := name + string(rune('0'+i))
		p := kube.Pod{Meta: kube.Meta{Namespace: "ns", Name: uid, UID: uid,
			Owners: []kube.Reference{{Kind: kind, Name: name, UID: name, Controller: true}}}}
		p.Spec.NodeName = node
		p.Status.Conditions = ready
		pods = append(pods, p)
	}
	return pods
}

func TestWhatWouldNotSurvive(t *testing.T) {
	dns := func(nodes string) func(*facts) {
		return func(f *facts) { f.cluster.dns = podsOn("ReplicaSet", "dns", nodes) }
	}
	runs := func(kind, nodes string) func(*facts) {
		return func(f *facts) { f.survey.pods = podsOn(kind, "app", nodes) }
	}
	tainted := func(value string) func(*facts) {
		return func(f *facts) {
			f.cluster.objects[1].Spec.Taints = []kube.Taint{{Key: kube.OutOfService, Value: value, Effect: kube.NoExecute}}
		}
	}
	kubeVIP := func(image, deadline string) func(*facts) {
		return func(f *facts) {
			c := kube.Container{Image: "registry.example:5000/kube-vip/kube-vip:" + image}
			c.Env = slices.Grow(c.Env, 1)[:1]
			c.Env[0].Name, c.Env[0].Value = "vip_renewdeadline", deadline
			f.survey.pods = []kube.Pod{{Spec: kube.PodSpec{Containers: []kube.Container{c}}}}
		}
	}
	lost := func(fence string, also func(*facts)) func(*facts) {
		return func(f *facts) {
			f.cluster.objects[1].Status.Conditions = nil
			f.cluster.objects[1].Meta.Annotate("twok/lost", `{"fence": "`+fence+`", "by": "a"}`)
			also(f)
		}
	}
	for _, c := range []struct {
		check  string
		state  check.State
		says   string
		change func(*facts)
	}{
		{"dns", check.OK, "more than one", dns("a b")},
		{"dns", check.Refused, "all of CoreDNS is on a", dns("a a")},
		{"dns", check.Refused, "scale", dns("a")},
		{"dns", check.Warning, "in the zone x", dns("a w")},
		{"workloads", check.OK, "each has", runs("ReplicaSet", "a b")},
		{"workloads", check.OK, "until it has moved: ReplicaSet ns/app on a", runs("ReplicaSet", "a")},
		{"workloads", check.Warning, "on one node: ReplicaSet ns/app on b", runs("ReplicaSet", "b b")},
		{"workloads", check.Warning, "would not move soon: StatefulSet", runs("StatefulSet", "a")},
		{"fencing", check.Warning, "ns/app twok kubeadm install --fence-command PROGRAM, on a, b", runs("StatefulSet", "a b")},
		{"fencing", check.Refused, "does not exist", func(f *facts) { f.fenceErr = nodeloss.CheckFenceCommand("/none") }},
		{"lost-nodes", check.Refused, "the watcher removes it", tainted("twok")},
		{"lost-nodes", check.Refused, "kubectl taint node b " + kube.OutOfService + "-", tainted("nodeshutdown")},
		{"lost-nodes", check.Warning, "earlier release", func(f *facts) { f.state.Applications = false }},
		{"lost-nodes", check.Refused, "switch it off", lost("failed", dns("a a"))},
		{"lost-nodes", check.Refused, "switch it off", lost("void", dns("a a"))},
		{"lost-nodes", check.Warning, "fenced: b switch them on", lost("off", dns("a a"))},
		{"lost-nodes", check.Warning, "not fenced, see " + fencingPage, lost("", dns("a a"))},
		{"dns", check.Refused, "bring the lost nodes back", lost("", dns("a a"))},
		{"workloads", check.Warning, "set up fencing", runs("StatefulSet", "a")},
		{"workloads", check.Warning, "would not move soon: StatefulSet", func(f *facts) {
			runs("StatefulSet", "a")(f)
			f.fenceCommand = "/fence"
			f.survey.pods[0].Spec.Tolerations = []kube.Toleration{{Operator: "Exists"}}
		}},
		{"sites", check.OK, "keeps evicting", func(f *facts) { withNodes(f, "a b w") }},
		{"sites", check.OK, "keeps evicting", func(f *facts) { withNodes(f, "a/x b/y w1/x w2/x w3/x") }},
		{"sites", check.Warning, "5 nodes for one zone, and stops evicting when a site with 3",
			func(f *facts) { withNodes(f, "a b w1 w2 w3") }},
		{"kube-vip", check.Warning, "3 s, so it exits at each takeover set vip_leaseduration", kubeVIP("v0.8.9", "")},
		{"kube-vip", check.Warning, "5 s", kubeVIP("v1.2.0", "5")},
		{"kube-vip", check.OK, "outlasts", kubeVIP("v0.8.9", "10")},
		{"kube-vip", check.OK, "outlasts", kubeVIP("v1.2.0", "")},
	} {
		f := protectedNode()
		f.survey.workloads = placement.Workloads{"app": {}}
		withNodes(f, "a/x b/y w/x")
		c.change(f)
		all := evaluate(f)
		r := all[slices.IndexFunc(all, func(r check.Result) bool { return r.Name == c.check })]
		if r.State != c.state || !strings.Contains(r.Detail+" "+r.Remedy, c.says) {
			t.Errorf("want %s with %q: %+v", c.state, c.says, r)
		}
	}
}

func TestWhichReplicaOfDNSMoves(t *testing.T) {
	for _, c := range []struct {
		nodes, dns, want string
		change           func(*cluster)
	}{
		{"a b", "a a", "dns1", func(*cluster) {}},
		{"a b", "a b", "", func(*cluster) {}},
		{"a b", "a", "", func(*cluster) {}},
		{"a/x b/y w/x", "a w", "dns1", func(*cluster) {}},
		{"a/x b/y w/x", "a w", "", func(c *cluster) { c.objects[1].Spec.Unschedulable = true }},
		{"a b", "a a", "", func(c *cluster) { c.objects[1].Status.Conditions = nil }},
		{"a b", "a a b", "", func(c *cluster) { c.dns[2].Status.Conditions = nil }},
		{"a b", "a a a", "", func(c *cluster) { c.dns[2].Meta.Deleted = "now" }},
		{"a b c", "a a c", "dns1", func(c *cluster) { // the pod of a lost node stays for long
			c.dns[2].Meta.Deleted = "now"
			c.objects[2].Status.Conditions = nil
		}},
	} {
		f := protectedNode()
		withNodes(f, c.nodes)
		f.cluster.dns = podsOn("ReplicaSet", "dns", c.dns)
		c.change(&f.cluster)
		got := ""
		if pod := decideDNS(f.cluster, f.cluster.dns); pod != nil {
			got = pod.Meta.Name
		}
		if got != c.want {
			t.Errorf("on %s of %s: %q moves, want %q", c.dns, c.nodes, got, c.want)
		}
	}
}

func TestWhatTheAgentSaysOfAFence(t *testing.T) {
	for i, c := range []struct {
		st   agent.Status
		want nodeloss.Pair
	}{
		{agent.Status{Role: "alone", Reason: "alone"}, nodeloss.PairAllows},
		{agent.Status{Role: "alone", Reason: "arbiter-unavailable"}, nodeloss.PairAllows},
		{agent.Status{Role: "alone", Reason: "arbiter-unavailable", Drain: true}, nodeloss.PairByPlan},
		{agent.Status{Role: "alone", Reason: "alone", Paused: true}, nodeloss.PairByPlan},
		{agent.Status{Role: "alone", Reason: "handed-over"}, nodeloss.PairByPlan},
		{agent.Status{Role: "leading", Reason: "none"}, nodeloss.PairWhole},
	} {
		if got := pairOf(c.st); got != c.want {
			t.Errorf("case %d: %d, want %d", i, got, c.want)
		}
	}
}

// Another program's answer would read as a whole pair, and no lost node would be fenced.
func TestOnlyAnAgentsHealthCounts(t *testing.T) {
	for _, body := range []string{`{"status":"ok"}`, "null", "ok", ""} {
		if _, err := parseAgentHealth([]byte(body)); err == nil {
			t.Errorf("%q counts as an agent's answer", body)
		}
	}
	st, err := parseAgentHealth([]byte(`{"role":"alone","reason":"handed-over"}`))
	if err != nil || pairOf(st) != nodeloss.PairByPlan {
		t.Errorf("an agent's answer gives %+v, %v", st, err)
	}
}
