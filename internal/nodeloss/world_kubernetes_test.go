package nodeloss

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/component-helpers/scheduling/corev1/nodeaffinity"

	"twok/internal/kube"
	"twok/internal/nodeloss/placement"
)

// This file simulates the API, the kubelets, and the controllers that act on what a watcher writes.

// app is a workload with one replica.
type app struct {
	name, owner string
	spec        corev1.PodSpec
	moves       bool // else twok must never delete its pod
}

const hashLabel = appsv1.DefaultDeploymentUniqueLabelKey

var onlyOnA = corev1.PodSpec{NodeSelector: map[string]string{kube.HostnameLabel: "a"}}

var apps = []app{
	{name: "stateful", owner: "StatefulSet", moves: true},
	{name: "web", owner: "ReplicaSet", spec: corev1.PodSpec{Containers: []corev1.Container{{Name: "c"}}}},
	{name: "recreate", owner: "ReplicaSet", moves: true},
	{name: "operated", owner: "Cluster", moves: true},
	{name: "pinned", owner: "ReplicaSet", spec: onlyOnA},
	{name: "fragile", owner: "ReplicaSet"},               // gets ready only on a
	{name: "local", owner: "StatefulSet", spec: onlyOnA}, // the only endpoint of its Service
	{name: "bare"},
	{name: "hostpath", owner: "ReplicaSet", spec: corev1.PodSpec{Volumes: []corev1.Volume{
		{VolumeSource: corev1.VolumeSource{HostPath: &corev1.HostPathVolumeSource{Path: "/data"}}}}}},
}

func appNamed(name string) app {
	return apps[slices.IndexFunc(apps, func(a app) bool { return a.name == name })]
}

func nodeNamed(name string) *corev1.Node {
	n := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name, UID: types.UID(name),
		Labels: map[string]string{kube.HostnameLabel: name}, Annotations: map[string]string{}}}
	n.Status.Allocatable = corev1.ResourceList{"pods": resource.MustParse("110")}
	n.Status.Conditions = []corev1.NodeCondition{
		{Type: corev1.NodeReady, Status: corev1.ConditionTrue}}
	if name[0] != 'w' {
		n.Labels[kube.ControlPlaneLabel] = ""
	}
	return n
}

func schedulerPod(args ...string) *corev1.Pod {
	return &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Labels: map[string]string{"component": "kube-scheduler"},
			Annotations: map[string]string{corev1.MirrorPodAnnotationKey: "1"}},
		Spec: corev1.PodSpec{NodeName: "a", Containers: []corev1.Container{{Args: args}}}}
}

func (w *world) deploy() {
	w.apps = slices.Clone(apps)
	w.catalog = &placement.Catalog{Namespaces: map[string]*corev1.Namespace{"": {ObjectMeta: metav1.ObjectMeta{
		Labels: map[string]string{placement.PolicyLabel: string(placement.StandIn)}}}},
		Services:  map[string]*corev1.Service{"/shared": {}, "/local": {}},
		Workloads: map[types.UID]placement.Workload{}}
	for _, a := range w.apps {
		uid := types.UID(a.name)
		set := placement.Workload{Replicas: 1}
		if a.owner == "ReplicaSet" {
			set.Owner = metav1.OwnerReference{APIVersion: "apps/v1", Kind: "Deployment", UID: "d" + uid,
				Controller: new(true)}
			w.catalog.Workloads[set.Owner.UID] = placement.Workload{Recreate: a.name == "recreate"}
		}
		w.catalog.Workloads[uid] = set
		w.create(a, "a")
	}
	w.leader = &coordinationv1.Lease{
		ObjectMeta: metav1.ObjectMeta{Name: "kube-scheduler", UID: "lease"},
		Spec: coordinationv1.LeaseSpec{HolderIdentity: new("a.example_1"),
			LeaseDurationSeconds: new(int32(15))}}
}

func (w *world) undeploy(names ...string) {
	w.apps = slices.DeleteFunc(w.apps, func(a app) bool { return slices.Contains(names, a.name) })
	w.removePods(func(p *corev1.Pod) bool { return slices.Contains(names, p.Name) })
}

func (w *world) create(a app, node string) {
	p := &corev1.Pod{Spec: a.spec, ObjectMeta: metav1.ObjectMeta{Name: a.name,
		UID: types.UID(fmt.Sprint(a.name, "-", w.version)), Labels: map[string]string{hashLabel: "1"}}}
	owner := metav1.OwnerReference{Kind: a.owner, UID: types.UID(a.name), Controller: new(true)}
	if strings.HasSuffix(a.owner, "Set") {
		owner.APIVersion = "apps/v1"
	}
	if a.owner != "" {
		p.OwnerReferences = []metav1.OwnerReference{owner}
	}
	p.CreationTimestamp = metav1.NewTime(w.now)
	p.Spec.NodeName = node
	p.Spec.Tolerations = []corev1.Toleration{
		{Key: corev1.TaintNodeUnreachable, TolerationSeconds: new(int64(300))}}
	p.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionFalse}}
	w.touch(p)
	w.pods = append(w.pods, p)
}

func (w *world) createStandIn(a act) {
	set := &appsv1.ReplicaSet{}
	set.Name = a.pod().Name
	set.OwnerReferences = []metav1.OwnerReference{w.catalog.Workloads[a.origin.Set].Owner}
	set.Spec.Template.Spec = appNamed(set.Name).spec
	p := placement.NewStandIn(a.standIn, set, a.origin)
	p.Spec.Priority = &standInClass().Value
	p.UID = types.UID(fmt.Sprint(set.Name, "-stand-in-", w.version))
	p.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionFalse}}
	w.touch(p)
	w.pods = append(w.pods, p)
}

func (w *world) touch(o metav1.Object) {
	w.version++
	o.SetResourceVersion(fmt.Sprint(w.version))
}

func (w *world) editNode(name string) *corev1.Node {
	w.nodes[name] = w.nodes[name].DeepCopy()
	w.touch(w.nodes[name])
	return w.nodes[name]
}

func (w *world) podIndex(uid types.UID) int {
	return slices.IndexFunc(w.pods, func(p *corev1.Pod) bool { return p.UID == uid })
}

// pod is the oldest one of an app.
func (w *world) pod(app string) *corev1.Pod {
	return w.pods[slices.IndexFunc(w.pods, func(p *corev1.Pod) bool { return p.Name == app })]
}

func (w *world) editPod(p *corev1.Pod) *corev1.Pod {
	i := w.podIndex(p.UID)
	w.pods[i] = w.pods[i].DeepCopy()
	w.touch(w.pods[i])
	return w.pods[i]
}

func (w *world) editLeader() *coordinationv1.Lease {
	w.leader = w.leader.DeepCopy()
	w.touch(w.leader)
	return w.leader
}

func (w *world) terminate(p *corev1.Pod) {
	w.editPod(p).DeletionTimestamp = &metav1.Time{Time: w.now}
}

func (w *world) removePods(chosen func(*corev1.Pod) bool) {
	before := len(w.pods)
	w.pods = slices.DeleteFunc(w.pods, chosen)
	w.version += before - len(w.pods)
}

func annotateNode(n *corev1.Node, key, text string) {
	n.Annotations[key] = text
	if text == "" {
		delete(n.Annotations, key)
	}
}

func (w *world) setNodeReady(name string, status corev1.ConditionStatus) {
	if w.nodes[name].Status.Conditions[0].Status == status {
		return
	}
	n := w.editNode(name)
	n.Status.Conditions[0] = corev1.NodeCondition{Type: corev1.NodeReady, Status: status,
		LastTransitionTime: metav1.NewTime(w.now)}
	taint := corev1.Taint{Key: corev1.TaintNodeUnreachable, Effect: corev1.TaintEffectNoSchedule}
	n.Spec.Taints = slices.DeleteFunc(n.Spec.Taints, func(t corev1.Taint) bool { return t == taint })
	if status == corev1.ConditionUnknown {
		n.Spec.Taints = append(n.Spec.Taints, taint)
	}
}

func (w *world) setPodReady(p *corev1.Pod, status corev1.ConditionStatus, reason string) {
	if p.Status.Conditions[0].Status != status {
		w.editPod(p).Status.Conditions[0] = corev1.PodCondition{Type: corev1.PodReady, Status: status,
			Reason: reason, LastTransitionTime: metav1.NewTime(w.now)}
	}
}

func (w *world) stepAPIServer(m *machine) {
	if m.controlPlane && w.hasAPI(m) && !m.noAPIServer {
		w.apiservers[m.name+".example"] = w.now.Truncate(10 * time.Second).String()
	}
}

func (w *world) stepKubelet(m *machine) {
	maps.DeleteFunc(m.running,
		func(_ types.UID, end time.Time) bool { return !end.IsZero() && w.now.After(end) })
	if !w.hasAPI(m) || m.noKubelet {
		return
	}
	for uid, end := range m.running {
		if i := w.podIndex(uid); (i < 0 || kube.IsTerminating(w.pods[i])) && end.IsZero() {
			m.running[uid] = w.now.Add(5 * time.Second)
		}
	}
	reports := !w.now.Before(m.nextRenewal)
	for _, p := range w.pods {
		switch _, runs := m.running[p.UID]; {
		case p.Spec.NodeName != m.name || kube.IsTerminating(p):
		case !runs:
			m.running[p.UID] = time.Time{}
		case reports && (!strings.HasPrefix(string(p.UID), "fragile") || m.name == "a"):
			w.setPodReady(p, corev1.ConditionTrue, "")
			w.reportContainer(w.pods[w.podIndex(p.UID)], m)
		}
	}
	if reports {
		w.removePods(func(p *corev1.Pod) bool {
			_, runs := m.running[p.UID]
			return p.Spec.NodeName == m.name && kube.IsTerminating(p) && !runs
		})
		m.nextRenewal = w.now.Add(10 * time.Second)
		m.unheardFor = 0
		w.renewed[m.name] = w.now.String()
		w.setNodeReady(m.name, corev1.ConditionTrue)
	}
	if isHeldBy(w.leader, w.nodes[m.name]) && w.now.Sub(w.renewedAt) >= retryPeriod {
		w.renewedAt = w.now
		w.editLeader()
	}
}

// reportContainer shows that a pod has a new container after each boot.
func (w *world) reportContainer(p *corev1.Pod, m *machine) {
	id := strings.Repeat("c", int(m.boot))
	if all := p.Status.ContainerStatuses; len(all) == 0 || all[0].ContainerID != id {
		w.editPod(p).Status.ContainerStatuses = []corev1.ContainerStatus{{ContainerID: id}}
	}
}

// stepControllers acts at once, which is the worst case for a StatefulSet.
func (w *world) stepControllers() {
	for _, m := range w.machines {
		w.monitor(m)
	}
	if w.reconciled == w.version {
		return
	}
	w.reconciled = w.version
	w.removePods(func(p *corev1.Pod) bool {
		n := w.nodes[p.Spec.NodeName]
		return kube.IsTerminating(p) &&
			(n == nil || kube.HasTaint(n, outOfService.Key) && !kube.IsNodeReady(n))
	})
	for _, a := range w.apps {
		w.scale(a)
	}
	for _, p := range w.pods {
		if p.Spec.NodeName == "" {
			w.schedule(p)
		}
	}
	// The controller of the slices is slow, so that the watchers have to do its work.
	if w.now.Sub(w.apiAt) > 20*time.Second {
		w.publish()
	}
}

// monitor is the node controller.
func (w *world) monitor(m *machine) {
	m.unheardFor += tick
	if m.unheardFor != 50*time.Second {
		return
	}
	for _, p := range w.pods {
		if p.Spec.NodeName == m.name && kube.IsNodeReady(w.nodes[m.name]) {
			w.setPodReady(p, corev1.ConditionFalse, "")
		}
	}
	w.setNodeReady(m.name, corev1.ConditionUnknown)
}

// scale deletes in a ReplicaSet's order. Among equals it takes the oldest, which is the worst case.
func (w *world) scale(a app) {
	own := slices.DeleteFunc(slices.Clone(w.pods), func(p *corev1.Pod) bool {
		return p.Name != a.name || a.owner == "ReplicaSet" && kube.IsTerminating(p)
	})
	worth := func(p *corev1.Pod) string { // "false" sorts before "true"
		return fmt.Sprint(p.Spec.NodeName != "", kube.IsPodReady(p))
	}
	switch {
	case len(own) == 0 && a.owner != "":
		w.create(a, "")
	case len(own) > 1:
		w.terminate(slices.MinFunc(own,
			func(p, q *corev1.Pod) int { return cmp.Compare(worth(p), worth(q)) }))
	}
}

func (w *world) schedule(p *corev1.Pod) {
	fit := slices.DeleteFunc(slices.Clone(w.machines), func(m *machine) bool {
		matches, err := nodeaffinity.GetRequiredNodeAffinity(p).Match(w.nodes[m.name])
		return len(w.nodes[m.name].Spec.Taints) > 0 || !matches || err != nil
	})
	if len(fit) > 0 {
		w.editPod(p).Spec.NodeName = fit[w.rand.IntN(len(fit))].name
		w.editPod(p).Status.Conditions = p.Status.Conditions[:1]
	} else if len(p.Status.Conditions) == 1 {
		w.editPod(p).Status.Conditions = []corev1.PodCondition{p.Status.Conditions[0],
			{Type: corev1.PodScheduled, Reason: corev1.PodReasonUnschedulable}}
	}
}

// publish gives the Service "shared" one more endpoint, which always works.
func (w *world) publish() {
	w.slices = nil
	for _, service := range []string{"shared", "local"} {
		slice := &discoveryv1.EndpointSlice{ObjectMeta: metav1.ObjectMeta{UID: types.UID(service),
			Labels: map[string]string{discoveryv1.LabelManagedBy: sliceController,
				discoveryv1.LabelServiceName: service}}}
		for _, p := range w.pods {
			if (p.Name == "local") == (service == "local") {
				slice.Endpoints = append(slice.Endpoints, discoveryv1.Endpoint{NodeName: &p.Spec.NodeName,
					TargetRef:  &corev1.ObjectReference{UID: p.UID},
					Conditions: discoveryv1.EndpointConditions{Ready: new(kube.Serves(p))}})
			}
		}
		if service == "shared" {
			slice.Endpoints = append(slice.Endpoints, discoveryv1.Endpoint{})
		}
		w.slices = append(w.slices, slice)
	}
}
