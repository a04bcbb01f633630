package placement

import (
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"
)

type object interface {
	corev1.Node | corev1.Pod | corev1.Namespace | corev1.PersistentVolume |
		appsv1.ReplicaSet | appsv1.Deployment | appsv1.DaemonSet
}

func parse[T object](t *testing.T, text string) (parsed *T) {
	t.Helper()
	if err := yaml.UnmarshalStrict([]byte(text), &parsed); err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	return parsed
}

// The pod is on a. The node b has a pod of the same application, which uses a port and half a core.
func TestWhyNowhereElse(t *testing.T) {
	const (
		required = "requiredDuringSchedulingIgnoredDuringExecution"
		app      = "labelSelector: {matchLabels: {app: web}}, topologyKey: "
		spread   = "topologySpreadConstraints: [{" + app + "host, maxSkew: 1, whenUnsatisfiable: "
		terms    = "affinity: {nodeAffinity: {" + required + ": {nodeSelectorTerms: "
	)
	node := func(name, spec string) *corev1.Node {
		return parse[corev1.Node](t, `{metadata: {name: `+name+`, labels: {host: `+name+`, size: "4"}}, spec: {`+spec+
			`}, status: {allocatable: {cpu: "1", pods: "9"}, conditions: [{type: Ready, status: "True"}]}}`)
	}
	pod := func(node, spec string) *corev1.Pod {
		return parse[corev1.Pod](t, "{metadata: {uid: "+node+", labels: {app: web}}, spec: {nodeName: "+node+", "+spec+"}}")
	}
	neighbour := pod("b", "containers: [{ports: [{hostPort: 80}], resources: {requests: {cpu: 500m}}}]")
	for _, c := range []struct {
		node, pod string
		want      string // a part of the answer
	}{
		{"", "", ""},
		{"unschedulable: true", "", "ready"},
		{"taints: [{key: k, effect: NoSchedule}]", "", "taints"},
		{"taints: [{key: k, effect: PreferNoSchedule}]", "", ""},
		{"taints: [{key: k, effect: NoSchedule}]", "tolerations: [{key: k, operator: Exists}]", ""},
		{"taints: [{key: k, value: v, effect: NoExecute}]", "tolerations: [{key: k, value: w}]", "taints"},
		{"", "nodeSelector: {host: a}", "node selector"},
		{"", terms + "[{matchExpressions: [{key: host, operator: NotIn, values: [b]}]}]}}}", "node selector"},
		{"", terms + `[{}, {matchExpressions: [{key: size, operator: Gt, values: ["3"]}]}]}}}`, ""},
		{"", terms + "[{matchFields: [{key: metadata.name, operator: In, values: [a]}]}]}}}", "node selector"},
		{"", "containers: [{resources: {requests: {cpu: 500m}}}]", ""},
		{"", "containers: [{resources: {requests: {cpu: 501m}}}]", "room"},
		{"", `containers: [{resources: {requests: {example.com/gpu: "1"}}}]`, "room"},
		{"", "containers: [{ports: [{hostPort: 80}]}]", "room"},
		{"", "affinity: {podAntiAffinity: {" + required + ": [{" + app + "host}]}}", "affinity"},
		{"", "affinity: {podAntiAffinity: {" + required + ": [{" + app + "host, namespaces: [x]}]}}", ""},
		{"", "affinity: {podAffinity: {" + required + ": [{" + app + "host, namespaces: [x]}]}}", "affinity"},
		{"", spread + "DoNotSchedule}]", "spread"},
		{"", spread + "DoNotSchedule, nodeTaintsPolicy: Honor}]", ""},
		{"", spread + "ScheduleAnyway}]", ""},
		{"", "priority: 1, containers: [{resources: {requests: {cpu: 900m}}}]", ""},
		{"", "priority: 1, preemptionPolicy: Never, containers: [{ports: [{hostPort: 80}]}]", "room"},
		{"", "initContainers: [{resources: {requests: {cpu: 501m}}}]", "room"},
		{"", "containers: [{ports: [{hostPort: 80, protocol: UDP}]}]", ""},
		{"", "affinity: {podAffinity: {" + required + ": [{" + app + "host}]}}", ""},
		{"", claim("shared"), ""},
		{"", claim("local"), "volume"},
		{"", claim("unbound"), "volume"},
	} {
		p := pod("a", c.pod)
		cluster := Of([]*corev1.Node{node("a", ""), node("b", c.node)}, []*corev1.Pod{p, neighbour},
			newCatalog(t))
		if why := cluster.WhyNowhereElse(p, noneIsGone); !says(why, c.want) {
			t.Errorf("%+v: %q", c, why)
		}
	}

	b := node("b", "")
	b.Status.Images = []corev1.ContainerImage{{Names: []string{"docker.io/library/listed:latest", "another-tag"}}}
	cluster := Of([]*corev1.Node{node("a", ""), b}, nil, newCatalog(t))
	if cluster.WhyNowhereElse(pod("a", ""), func(*corev1.Node) bool { return true }) == "" {
		t.Error("a node that is gone takes the pod")
	}
	for _, c := range []struct{ image, id, pull, policy, want string }{
		{"app", "example.com/app@sha256:1", "Always", "", ""},
		{"app", "example.com/app@sha256:1", "Never", "", "image"},
		{"app", "sha256:1", "IfNotPresent", "", "image"},
		{"app", "docker.io/library/import-2026-01-01@sha256:1", "IfNotPresent", "", "image"},
		{"localhost/app", "localhost/app@sha256:1", "IfNotPresent", "", "image"},
		{"listed", "sha256:1", "Never", "", ""},
		{"app", "sha256:1", "Never", "immediate", ""},
	} {
		p := pod("a", "containers: [{image: "+c.image+", imagePullPolicy: "+c.pull+"}]")
		p.Labels[PolicyLabel] = c.policy
		p.Status.ContainerStatuses = []corev1.ContainerStatus{{Image: "another-tag", ImageID: c.id}}
		if why := cluster.WhyNowhereElse(p, noneIsGone); !says(why, c.want) {
			t.Errorf("%+v: %q", c, why)
		}
	}
}

func noneIsGone(*corev1.Node) bool { return false }

func says(why, part string) bool { return (why == "") == (part == "") && strings.Contains(why, part) }

func TestStatefulSetThatWouldNotCreateThePod(t *testing.T) {
	pod := func(name, node string) *corev1.Pod {
		return parse[corev1.Pod](t, "{metadata: {name: "+name+", labels: {controller-revision-hash: one}, "+
			"ownerReferences: [{apiVersion: apps/v1, kind: StatefulSet, uid: db, controller: true}]}, "+
			"spec: {nodeName: "+node+"}}")
	}
	b := parse[corev1.Node](t,
		`{metadata: {name: b}, status: {allocatable: {pods: "9"}, conditions: [{type: Ready, status: "True"}]}}`)
	for _, c := range []struct {
		set      Workload
		notReady string
		moves    bool
	}{
		{Workload{Ordered: true, Revision: "one"}, "db-1", false},
		{Workload{Ordered: true, Revision: "one"}, "db-10", true},
		{Workload{Revision: "one"}, "db-1", true},
		{Workload{Revision: "two"}, "db-1", false},
	} {
		catalog, p := newCatalog(t), pod("db-2", "a")
		catalog.Namespaces[""] = &corev1.Namespace{}
		catalog.Workloads["db"] = c.set
		why := Of([]*corev1.Node{b}, []*corev1.Pod{pod(c.notReady, "b")}, catalog).WhyNowhereElse(p, noneIsGone)
		if treatment := catalog.TreatmentOf(p); (why == "" && treatment.Way == Moves) != c.moves {
			t.Errorf("%+v: %q, %+v", c, why, treatment)
		}
	}
}
