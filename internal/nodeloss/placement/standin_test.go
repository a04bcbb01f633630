package placement

import (
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/component-helpers/scheduling/corev1/nodeaffinity"
)

func TestStandInsShareTheSpareRoom(t *testing.T) {
	pod := func(name, spec string) *corev1.Pod {
		return parse[corev1.Pod](t, "{metadata: {name: "+name+", labels: {pod-template-hash: x}, "+
			ownedBy("ReplicaSet/web")+"}, spec: {"+spec+"}}")
	}
	b := parse[corev1.Node](t,
		`{metadata: {name: b}, status: {allocatable: {pods: "2"}, conditions: [{type: Ready, status: "True"}]}}`)
	pods := []*corev1.Pod{pod("low", "nodeName: b, priority: -1"), pod("first", "nodeName: a"),
		pod("high", "nodeName: a, priority: 9")}
	got := Of([]*corev1.Node{b}, pods, newCatalog(t)).WhyNoStandIns("a", func(*corev1.Node) bool { return false })
	if len(got) != 2 || got["first"] != "" || !says(got["high"], "room") {
		t.Errorf("%q", got)
	}
}

func TestStandInKeepsItsOwnNodeAffinity(t *testing.T) {
	set := parse[appsv1.ReplicaSet](t, `spec: {template: {spec: {affinity: {nodeAffinity: {
  requiredDuringSchedulingIgnoredDuringExecution: {nodeSelectorTerms: [
    {matchExpressions: [{key: host, operator: In, values: [a, b]}]},
    {matchExpressions: [{key: host, operator: In, values: [w]}]}]}}}}}}`)
	p := NewStandIn(StandInName(&corev1.Pod{}, nil), set, Origin{Pod: "1", Avoids: []string{"a", "w"}})
	for _, name := range []string{"a", "b", "c", "w"} {
		n := parse[corev1.Node](t, "metadata: {name: "+name+", labels: {host: "+name+"}}")
		if fits, err := nodeaffinity.GetRequiredNodeAffinity(p).Match(n); err != nil || fits != (name == "b") {
			t.Errorf("on %s: %t, %v", name, fits, err)
		}
	}
	p.OwnerReferences = nil
	if !IsStandIn(p) {
		t.Error("an orphaned stand-in would stay for ever")
	}
	p.Name += "-debug"
	if IsStandIn(p) {
		t.Error("a person's copy would be deleted")
	}
}

func TestStandInRunsTheImageOfTheOldPod(t *testing.T) {
	for _, c := range []struct{ image, ran, want string }{
		{"nginx", "docker.io/library/nginx@sha256:1", "nginx@sha256:1"},
		{"r.example:5000/a/web:2", "r.example:5000/a/web@sha256:1", "r.example:5000/a/web:2@sha256:1"},
		{"web:2", "docker-pullable://web@sha256:1", "web:2@sha256:1"},
		{"web:2@sha256:2", "docker.io/library/web@sha256:1", "web:2@sha256:2"},
		{"web:2", "docker.io/library/import-2027-01-01@sha256:1", "web:2"},
		{"a.example/web:2", "b.example/web@sha256:1", "a.example/web:2"},
		{"docker.io/nginx:1", "docker.io/library/nginx@sha256:1", "docker.io/nginx:1@sha256:1"},
		{"index.docker.io/a/b:1", "docker.io/a/b@sha256:1", "index.docker.io/a/b:1@sha256:1"},
		{"web:2", "mirror.example/app@sha256:1", "web:2@sha256:1"},
		{"web@sha256:2", "mirror.example/app@sha256:1", "web@sha256:2"},
		{"web:2", "sha256:1", "web:2"},
		{"web:2", "", "web:2"},
	} {
		old := &corev1.Pod{Status: corev1.PodStatus{
			InitContainerStatuses: []corev1.ContainerStatus{{Name: "first", ImageID: c.ran}},
			ContainerStatuses:     []corev1.ContainerStatus{{Name: "main", ImageID: c.ran}}}}
		old.Spec.InitContainers = []corev1.Container{{Name: "first", Image: "mirror.example/app:2"}}
		old.Spec.Containers = []corev1.Container{{Name: "main", Image: "mirror.example/app:2"}}
		p := &corev1.Pod{Spec: corev1.PodSpec{
			InitContainers: []corev1.Container{{Name: "first", Image: c.image}},
			Containers:     []corev1.Container{{Name: "main", Image: c.image}}}}
		PinImages(p, old)
		for _, got := range containersOf(p) {
			if got.Image != c.want {
				t.Errorf("%+v: %s has %s", c, got.Name, got.Image)
			}
		}
	}
}
