package check

import (
	"errors"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"twok/internal/daemon/check"
	"twok/internal/kube"
	"twok/internal/kubeadm/facts"
	"twok/internal/kubeadm/facts/factstest"
	"twok/internal/nodeloss"
	"twok/internal/nodeloss/placement"
)

func TestWhatWouldNotSurvive(t *testing.T) {
	dns := func(nodes string) func(*facts.Facts) {
		return func(f *facts.Facts) { f.Cluster.DNS = factstest.PodsOn("ReplicaSet", "dns", nodes) }
	}
	runs := func(kind, nodes string) func(*facts.Facts) {
		return func(f *facts.Facts) { f.Survey.Pods = factstest.PodsOn(kind, "app", nodes) }
	}
	tainted := func(value string) func(*facts.Facts) {
		return func(f *facts.Facts) {
			f.Cluster.Objects[1].Spec.Taints = []corev1.Taint{{Key: corev1.TaintNodeOutOfService, Value: value, Effect: "NoExecute"}}
		}
	}
	kubeVIP := func(image, deadline string) func(*facts.Facts) {
		return func(f *facts.Facts) {
			c := corev1.Container{Image: "registry.example:5000/kube-vip/kube-vip:" + image}
			c.Env = slices.Grow(c.Env, 1)[:1]
			c.Env[0].Name, c.Env[0].Value = "vip_renewdeadline", deadline
			f.Survey.Pods = []*corev1.Pod{{Spec: corev1.PodSpec{Containers: []corev1.Container{c}}}}
		}
	}
	containers := func(names ...string) func(*facts.Facts) {
		return func(f *facts.Facts) {
			f.Survey.Pods = nil
			for _, name := range names {
				spec := corev1.PodSpec{Containers: []corev1.Container{{Name: name}}}
				f.Survey.Pods = append(f.Survey.Pods, &corev1.Pod{Spec: spec})
			}
		}
	}
	lost := func(fence string, also func(*facts.Facts)) func(*facts.Facts) {
		return func(f *facts.Facts) {
			f.Cluster.Objects[1].Annotations["twok/lost"] = `{"fence": "` + fence + `", "by": "a"}`
			also(f)
		}
	}
	and := func(changes ...func(*facts.Facts)) func(*facts.Facts) {
		return func(f *facts.Facts) {
			for _, change := range changes {
				change(f)
			}
		}
	}
	noted := func(key, text string) func(*facts.Facts) {
		return func(f *facts.Facts) { f.Cluster.Objects[1].Annotations["twok/"+key] = text }
	}
	fencing := and(noted("heartbeat", `{"fences": true}`), func(f *facts.Facts) { f.Loss.FenceCommand = "/fence" })
	for _, c := range []struct {
		check  string
		state  check.State
		says   string
		change func(*facts.Facts)
	}{
		{"dns", check.OK, "more than one", dns("a b")},
		{"dns", check.Refused, "all ready CoreDNS replicas are on a", dns("a a")},
		{"dns", check.Refused, "scale", dns("a")},
		{"dns", check.Warning, "in the zone x", dns("a w")},
		{"workloads", check.OK, "each has", runs("ReplicaSet", "a b")},
		{"workloads", check.OK, "until it has moved: Deployment ns/app on a", runs("ReplicaSet", "a")},
		{"workloads", check.Warning, "in one place: Deployment ns/app on b", runs("ReplicaSet", "b b")},
		{"workloads", check.Warning, "would not move soon: StatefulSet", runs("StatefulSet", "a")},
		{"fencing", check.Warning, "ns/app twok kubeadm install --fence-command PROGRAM, on a, b", runs("StatefulSet", "a b")},
		{"fencing", check.Refused, "does not exist", func(f *facts.Facts) { f.LossErr = nodeloss.Settings{PowerOnCommand: "/none"}.CheckCommands() }},
		{"lost-nodes", check.Refused, "the watcher to remove it", tainted("twok")},
		{"lost-nodes", check.Refused, "kubectl taint node b " + corev1.TaintNodeOutOfService + "-", tainted("nodeshutdown")},
		{"lost-nodes", check.Warning, "earlier release", func(f *facts.Facts) { f.State.Applications = false }},
		{"lost-nodes", check.Refused, "power it off", lost("failed", dns("a a"))},
		{"lost-nodes", check.Refused, "power it off", lost("void", dns("a a"))},
		{"lost-nodes", check.Warning, "fenced: b power them on", lost("off", dns("a a"))},
		{"lost-nodes", check.Warning, "not fenced, see " + FencingPage, lost("", dns("a a"))},
		{"dns", check.Refused, "bring the lost nodes back", lost("", dns("a a"))},
		{"workloads", check.Warning, "needs a fence command", runs("StatefulSet", "a")},
		{"workloads", check.Warning, "would not move soon: StatefulSet", func(f *facts.Facts) {
			runs("StatefulSet", "a")(f)
			fencing(f)
			f.Survey.Pods[0].Spec.Tolerations = []corev1.Toleration{{Operator: "Exists"}}
		}},
		{"workloads", check.Warning, "in one place: Cluster ns/app on a", runs("Cluster", "a a")},
		{"workloads", check.Warning, "in one place: StrimziPodSet ns/app in the zone x", runs("StrimziPodSet", "a w")},
		{"workloads", check.Warning, "VirtualMachineInstance ns/app on a (an operator", runs("VirtualMachineInstance", "a")},
		{"workloads", check.OK, "as long as it would without twok: Cluster ns/app", runs("Cluster", "a b")},
		{"workloads", check.OK, "each has", runs("DaemonSet", "a")},
		{"workloads", check.OK, "until it has moved: StatefulSet", and(runs("StatefulSet", "a"), fencing)},
		{"workloads", check.Warning, "its volume is local", and(runs("StatefulSet", "a"), fencing, localVolume)},
		{"workloads", check.Warning, "in enforce mode", and(runs("ReplicaSet", "a"), noted("heartbeat", `{"mode": "off"}`))},
		{"workloads", check.Warning, "not stand-in, immediate or never", and(runs("ReplicaSet", "a b"),
			func(f *facts.Facts) { f.Survey.Pods[0].Labels[placement.PolicyLabel] = "Never" })},
		{"fencing", check.OK, "not allow any more pods to move", and(runs("StatefulSet", "a"), localVolume)},
		{"fencing", check.OK, "each control-plane node", and(runs("StatefulSet", "a"), fencing, localVolume)},
		{"fencing", check.Warning, "evict them: ns/app0 twok kubeadm install --power-on-command",
			and(runs("StatefulSet", "a a"), fencing, localVolume)},
		{"fencing", check.OK, "each control-plane node", and(runs("StatefulSet", "a a"), fencing, localVolume,
			noted("heartbeat", `{"fences": true, "powers_on": true}`))},
		{"lost-nodes", check.Refused, "annotate node b twok/false-proof-", noted("false-proof", "a")},
		{"lost-nodes", check.Refused, "may still power it off", noted("lost", `{"back": true, "pending": true}`)},
		{"lost-nodes", check.Refused, "power-on command fails", noted("lost", `{"fence": "powering-on", "power_on_failures": 1}`)},
		{"workloads", check.Warning, "six minutes for Kubernetes: Deployment ns/app follow", and(runs("ReplicaSet", "a"), unlabelled)},
		{"workloads", check.Warning, "kubectl -n ns patch deployment app -p", and(runs("ReplicaSet", "b b"), unlabelled)},
		{"workloads", check.OK, "each has", and(runs("ReplicaSet", "a b"), unlabelled)},
		{"workloads", check.Warning, "Kubernetes: Deployment ns/app, Deployment ns/another",
			and(runs("ReplicaSet", "a"), unlabelled, webhook, anotherDeployment)},
		{"lost-nodes", check.Warning, "another release", noted("heartbeat", `{"mode": "enforce"}`)},
		{"workloads", check.Warning, "move soon: Deployment ns/app on a (--evict-after is never)",
			and(runs("ReplicaSet", "a"), unlabelled, func(f *facts.Facts) { f.Loss.EvictAfter = nodeloss.Never })},
		{"lost-nodes", check.Warning, "--mode enforce", noted("heartbeat", `{"mode": "observe"}`)},
		{"webhooks", check.Warning, "reject the writes that these webhooks check: policy on a", and(runs("ReplicaSet", "a a"), webhook)},
		{"webhooks", check.OK, "no admission webhook", and(runs("ReplicaSet", "a b"), webhook)},
		{"sites", check.OK, "keeps evicting", func(f *facts.Facts) { factstest.WithNodes(f, "a b w") }},
		{"sites", check.OK, "keeps evicting", func(f *facts.Facts) { factstest.WithNodes(f, "a/x b/y w1/x w2/x w3/x") }},
		{"sites", check.Warning, "5 nodes as one zone, and stops evicting when a site with 3",
			func(f *facts.Facts) { factstest.WithNodes(f, "a b w1 w2 w3") }},
		{"kube-vip", check.Warning, "3 s, so it exits at each takeover set vip_leaseduration", kubeVIP("v0.8.9", "")},
		{"kube-vip", check.Warning, "5 s", kubeVIP("v1.2.0", "5")},
		{"kube-vip", check.OK, "outlasts", kubeVIP("v0.8.9", "10")},
		{"kube-vip", check.OK, "outlasts", kubeVIP("v1.2.0", "")},
		{"network-plugin", check.OK, "kube-proxy handles", containers("calico-node", "kube-proxy")},
		{"network-plugin", check.OK, "kube-proxy handles", containers("kube-proxy", "cilium-agent")},
		{"network-plugin", check.Warning, "cannot tell how", containers("calico-node")},
		{"fencing", check.Warning, "can run code as root, by changing: /opt/fence", and(fencing,
			func(f *facts.Facts) { f.Tamperable = []string{"/opt/fence"} })},
		{"fencing", check.Warning, "/opt/fence; fencing would leave these pods down",
			and(runs("StatefulSet", "a a"), fencing, localVolume,
				func(f *facts.Facts) { f.Tamperable = []string{"/opt/fence"} })},
	} {
		f := factstest.ProtectedNode()
		factstest.WithNodes(f, "a/x b/y w/x")
		c.change(f)
		all := evaluate(f)
		r := all[slices.IndexFunc(all, func(r check.Result) bool { return r.Name == c.check })]
		if r.State != c.state || !strings.Contains(r.Detail+" "+r.Remedy, c.says) {
			t.Errorf("want %s with %q: %+v", c.state, c.says, r)
		}
	}
}

func unlabelled(f *facts.Facts) { f.Survey.Catalog.Namespaces["ns"].Labels = nil }

func anotherDeployment(f *facts.Facts) {
	p := factstest.PodsOn("ReplicaSet", "another", "a")[0]
	p.OwnerReferences[0].UID = "another"
	set := f.Survey.Catalog.Workloads["ReplicaSet"]
	set.Owner.Name = "another"
	f.Survey.Catalog.Workloads["another"] = set
	f.Survey.Pods = append(f.Survey.Pods, p)
}

// localVolume gives the first pod a volume that only the zone x has.
func localVolume(f *facts.Facts) {
	f.Survey.Pods[0].Spec.Volumes = []corev1.Volume{{VolumeSource: corev1.VolumeSource{
		PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: "data"}}}}
	inZone := corev1.NodeSelectorTerm{MatchExpressions: []corev1.NodeSelectorRequirement{
		{Key: kube.ZoneLabel, Operator: "In", Values: []string{"x"}}}}
	c := f.Survey.Catalog
	c.Claims = map[string]*corev1.PersistentVolumeClaim{"ns/data": {Spec: corev1.PersistentVolumeClaimSpec{VolumeName: "disk"}}}
	c.Volumes = map[string]*corev1.PersistentVolume{"disk": {Spec: corev1.PersistentVolumeSpec{
		NodeAffinity: &corev1.VolumeNodeAffinity{Required: &corev1.NodeSelector{NodeSelectorTerms: []corev1.NodeSelectorTerm{inZone}}}}}}
}

// webhook lets all pods answer for one.
func webhook(f *facts.Facts) {
	slice := &discoveryv1.EndpointSlice{ObjectMeta: metav1.ObjectMeta{Namespace: "ns",
		Labels: map[string]string{kube.ServiceLabel: "hook"}}}
	for _, p := range f.Survey.Pods {
		slice.Endpoints = append(slice.Endpoints, discoveryv1.Endpoint{TargetRef: &corev1.ObjectReference{UID: p.UID}})
	}
	f.Survey.Slices = append(f.Survey.Slices, slice)
	f.Survey.Catalog.Webhooks = []placement.Webhook{{Name: "policy", Service: "ns/hook"}}
}

func TestMayStop(t *testing.T) {
	for says, change := range map[string]func(*facts.Facts){
		"b may go down now":             func(*facts.Facts) {},
		"replicas on b: Cluster ns/app": func(f *facts.Facts) { f.Survey.Pods[0].Status.Conditions = nil },
		"the webhook policy": func(f *facts.Facts) {
			f.Survey.Pods = factstest.PodsOn("DaemonSet", "app", "b")
			webhook(f)
		},
		"other nodes are down: w": func(f *facts.Facts) { f.Cluster.Nodes[2].Ready = false },
		"were not read: timeout":  func(f *facts.Facts) { f.Survey, f.SurveyErr = nil, errors.New("timeout") },
		"leads alone":             func(f *facts.Facts) { f.Voters = 1 },
	} {
		f := factstest.ProtectedNode()
		factstest.WithNodes(f, "a b w")
		f.Survey.Pods = factstest.PodsOn("Cluster", "app", "a b")
		change(f)
		r, err := reportForStop(f, "b")
		var out strings.Builder
		if err := errors.Join(err, r.Show(&out)); err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(out.String(), says) || (r.Err() == nil) != strings.Contains(says, "may go") {
			t.Errorf("want %q: %v\n%s", says, r.Err(), &out)
		}
		if _, err := reportForStop(f, "typo"); err == nil {
			t.Error("a node that does not exist gets an answer")
		}
	}
}
