package placement

import (
	"testing"

	"sigs.k8s.io/yaml"

	"twok/internal/kube"
)

func parse[T kube.Node | kube.Pod | kube.Workload](t *testing.T, text string) (object T) {
	t.Helper()
	if err := yaml.Unmarshal([]byte(text), &object); err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	return object
}

// The pod is on a. The node b has a pod of the same application, which uses a port and half a core.
func TestElsewhere(t *testing.T) {
	const (
		required = "requiredDuringSchedulingIgnoredDuringExecution"
		app      = "labelSelector: {matchLabels: {app: web}}, topologyKey: "
		spread   = "topologySpreadConstraints: [{" + app + "host, maxSkew: 1, whenUnsatisfiable: "
		terms    = "affinity: {nodeAffinity: {" + required + ": {nodeSelectorTerms: "
	)
	node := func(name, spec string) kube.Node {
		return parse[kube.Node](t, `{metadata: {name: `+name+`, labels: {host: `+name+`, size: "4"}}, spec: {`+spec+
			`}, status: {allocatable: {cpu: "1", pods: "9"}, conditions: [{type: Ready, status: "True"}]}}`)
	}
	pod := func(node, spec string) kube.Pod {
		return parse[kube.Pod](t, "{metadata: {uid: "+node+", labels: {app: web}}, spec: {nodeName: "+node+", "+spec+"}}")
	}
	neighbour := pod("b", "containers: [{ports: [{hostPort: 80}], resources: {requests: {cpu: 500m}}}]")
	for _, c := range []struct {
		node, pod string
		fits      bool
	}{
		{"", "", true},
		{"unschedulable: true", "", false},
		{"taints: [{key: k, effect: NoSchedule}]", "", false},
		{"taints: [{key: k, effect: PreferNoSchedule}]", "", true},
		{"taints: [{key: k, effect: NoSchedule}]", "tolerations: [{key: k, operator: Exists}]", true},
		{"taints: [{key: k, value: v, effect: NoExecute}]", "tolerations: [{key: k, value: w}]", false},
		{"", "nodeSelector: {host: a}", false},
		{"", terms + "[{matchExpressions: [{key: host, operator: NotIn, values: [b]}]}]}}}", false},
		{"", terms + `[{}, {matchExpressions: [{key: size, operator: Gt, values: ["3"]}]}]}}}`, true},
		{"", terms + "[{matchFields: [{key: metadata.name, operator: In, values: [a]}]}]}}}", false},
		{"", "containers: [{resources: {requests: {cpu: 500m}}}]", true},
		{"", "containers: [{resources: {requests: {cpu: 501m}}}]", false},
		{"", `containers: [{resources: {requests: {example.com/gpu: "1"}}}]`, false},
		{"", "containers: [{ports: [{hostPort: 80}]}]", false},
		{"", "affinity: {podAntiAffinity: {" + required + ": [{" + app + "host}]}}", false},
		{"", "affinity: {podAntiAffinity: {" + required + ": [{" + app + "host, namespaces: [x]}]}}", true},
		{"", "affinity: {podAffinity: {" + required + ": [{" + app + "host, namespaces: [x]}]}}", false},
		{"", spread + "DoNotSchedule}]", false},
		{"", spread + "DoNotSchedule, nodeTaintsPolicy: Honor}]", true},
		{"", spread + "ScheduleAnyway}]", true},
	} {
		p := pod("a", c.pod)
		cluster := Of([]kube.Node{node("a", ""), node("b", c.node)}, []kube.Pod{p, neighbour})
		if to := cluster.Elsewhere(p, nil); (to == "b") != c.fits {
			t.Errorf("%+v: it goes to %q", c, to)
		}
	}
	p := pod("a", "containers: [{resources: {requests: {cpu: 500m}}}]")
	cluster := Of([]kube.Node{node("a", ""), node("b", "")}, []kube.Pod{p, neighbour})
	if cluster.Move(p, "b"); cluster.Elsewhere(p, nil) != "" {
		t.Error("two pods get the same room")
	}
}

func TestWhyOnlyOnce(t *testing.T) {
	const usual = "{key: node.kubernetes.io/unreachable, operator: Exists, effect: NoExecute, tolerationSeconds: 300}"
	for _, c := range []struct{ kind, pod, template, strategy, want string }{
		{"ReplicaSet", "volumes: [{name: v, emptyDir: {}}], tolerations: [" + usual + "]", "", "RollingUpdate", ""},
		{"ReplicaSet", "", "tolerations: [{key: CriticalAddonsOnly, operator: Exists}]", "", ""},
		{"ReplicaSet", "", "nodeName: a", "", "its template names the node"},
		{"StatefulSet", "", "", "", "it is not of a ReplicaSet"},
		{"ReplicaSet", "volumes: [{name: v, persistentVolumeClaim: {}}]", "", "", "it has a volume"},
		{"ReplicaSet", "volumes: [{name: v, ephemeral: {}}]", "", "", "it has a volume"},
		{"ReplicaSet", "volumes: [{name: v, iscsi: {}}]", "", "", "it has a volume"},
		{"ReplicaSet", "", "", "Recreate", "it has the strategy Recreate"},
		{"ReplicaSet", "", "tolerations: [" + usual + "]", "", "it has a toleration of its own"},
		{"ReplicaSet", "tolerations: [{operator: Exists}]", "", "", "it has a toleration of its own"},
	} {
		owned := func(kind, uid string) string {
			return "metadata: {ownerReferences: [{controller: true, kind: " + kind + ", uid: " + uid + "}]}"
		}
		w := Workloads{
			"set": parse[kube.Workload](t, "{"+owned("Deployment", "d")+", spec: {template: {spec: {"+c.template+"}}}}"),
			"d":   parse[kube.Workload](t, `{spec: {strategy: {type: "`+c.strategy+`"}}}`),
		}
		if got := w.WhyOnlyOnce(parse[kube.Pod](t, "{"+owned(c.kind, "set")+", spec: {"+c.pod+"}}")); got != c.want {
			t.Errorf("%+v: %q", c, got)
		}
	}
}
