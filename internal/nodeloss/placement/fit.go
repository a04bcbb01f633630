package placement

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/component-helpers/resource"
	scheduling "k8s.io/component-helpers/scheduling/corev1"
	"k8s.io/component-helpers/scheduling/corev1/nodeaffinity"
	"k8s.io/utils/ptr"

	"twok/internal/kube"
)

// Cluster is what the scheduler would see.
type Cluster struct {
	catalog *Catalog
	nodes   []*corev1.Node
	pods    map[string][]*corev1.Pod // by node
}

// Of takes the active pods. An empty catalog will do for a pod without claims.
func Of(nodes []*corev1.Node, pods []*corev1.Pod, catalog *Catalog) *Cluster {
	c := &Cluster{catalog, nodes, map[string][]*corev1.Pod{}}
	for _, p := range pods {
		c.pods[p.Spec.NodeName] = append(c.pods[p.Spec.NodeName], p)
	}
	return c
}

// trial asks where one pod could run.
type trial struct {
	*Cluster
	pod  *corev1.Pod
	gone func(*corev1.Node) bool
}

// filters are in the order in which a person would look.
var filters = []struct {
	passes func(trial, *corev1.Node) bool
	why    string
}{
	{trial.isUp, "no other node is ready for pods"},
	{trial.hasVolumes, "its volume is local"},
	{trial.tolerates, "it does not tolerate the taints of the other nodes"},
	{trial.selects, "its node selector or nodeAffinity matches no other node"},
	{trial.suitsNeighbours, "its pod affinity or anti-affinity allows no other node"},
	{trial.keepsSpread, "its topology spread constraint allows no other node"},
	{trial.hasRoom, "no other node has room for it"},
	{trial.hasImages, "its image is not from a registry, and no other node lists it"},
}

// WhyNowhereElse says why no node would run a pod's successor, or nothing. It leaves out the pod's
// own node, and those that are gone.
func (c *Cluster) WhyNowhereElse(pod *corev1.Pod, gone func(*corev1.Node) bool) string {
	_, why := trial{c, pod, gone}.firstNode()
	return why
}

// MayGoTo says whether the scheduler may choose a node for a pod's successor. It ignores what
// depends on other pods, which can change before the scheduler decides.
func (c *Cluster) MayGoTo(pod *corev1.Pod, n *corev1.Node) bool {
	t := trial{c, pod, func(*corev1.Node) bool { return false }}
	return t.isUp(n) && t.hasVolumes(n) && t.tolerates(n) && t.selects(n)
}

// WhyNoStandIns places the stand-ins for the pods of one node, one after the other. It says for
// each pod why no node would run its stand-in, or nothing.
func (c *Cluster) WhyNoStandIns(node string, gone func(*corev1.Node) bool) map[string]string {
	avoids := []string{node}
	for _, n := range c.nodes {
		if gone(n) {
			avoids = append(avoids, n.Name)
		}
	}
	after := &Cluster{c.catalog, c.nodes, maps.Clone(c.pods)}
	causes := map[string]string{}
	for _, p := range c.pods[node] {
		if c.catalog.TreatmentOf(p).Way == Replaced && !kube.IsTerminating(p) {
			standIn := p.DeepCopy()
			placeAsStandIn(&standIn.Spec, avoids)
			host, why := trial{after, standIn, gone}.firstNode()
			after.pods[host] = append(slices.Clip(after.pods[host]), standIn)
			causes[kube.NameOf(p)] = why
		}
	}
	return causes
}

// AfterReplacing is the cluster with the missing replacements for the pods of one node.
func (c *Cluster) AfterReplacing(pods []*corev1.Pod, gone func(*corev1.Node) bool) *Cluster {
	after := &Cluster{c.catalog, c.nodes, maps.Clone(c.pods)}
	for _, p := range pods {
		t := trial{after, p, gone}
		if c.catalog.TreatmentOf(p).Way != Replaced ||
			len(t.livingSiblings()) >= c.catalog.Workloads[ParentOf(p).UID].Replicas {
			continue
		}
		if node, why := t.firstNode(); why == "" {
			after.pods[node] = append(slices.Clip(after.pods[node]), p)
		}
	}
	return after
}

func (t trial) livingSiblings() (siblings []*corev1.Pod) {
	parent := ParentOf(t.pod).UID
	for _, n := range t.nodes {
		if n.Name == t.pod.Spec.NodeName || t.gone(n) {
			continue
		}
		for _, p := range t.pods[n.Name] {
			if ParentOf(p).UID == parent {
				siblings = append(siblings, p)
			}
		}
	}
	return siblings
}

// awaitsPredecessor says whether a StatefulSet would create no successor. The pod before may need
// this one to become ready, and then neither would recover.
func (t trial) awaitsPredecessor() bool {
	blocks := func(p *corev1.Pod) bool {
		order := cmp.Or(len(p.Name)-len(t.pod.Name), strings.Compare(p.Name, t.pod.Name))
		return order < 0 && !kube.IsPodReady(p)
	}
	return t.catalog.Workloads[ParentOf(t.pod).UID].Ordered &&
		slices.ContainsFunc(t.livingSiblings(), blocks)
}

func (t trial) firstNode() (name, whyNone string) {
	if t.awaitsPredecessor() {
		return "", "its StatefulSet waits for an earlier pod that is not ready"
	}
	furthest := 0
	for _, n := range t.nodes {
		passed := 0
		for passed < len(filters) && filters[passed].passes(t, n) {
			passed++
		}
		if passed == len(filters) {
			return n.Name, ""
		}
		furthest = max(furthest, passed)
	}
	return "", filters[furthest].why
}

func (t trial) isUp(n *corev1.Node) bool {
	return n.Name != t.pod.Spec.NodeName && kube.IsNodeReady(n) && !n.Spec.Unschedulable && !t.gone(n)
}

func (t trial) hasVolumes(n *corev1.Node) bool {
	return !slices.ContainsFunc(t.catalog.volumesOf(t.pod),
		func(v *corev1.PersistentVolume) bool { return !reaches(n, v) })
}

func (t trial) tolerates(n *corev1.Node) bool {
	return !slices.ContainsFunc(n.Spec.Taints, func(taint corev1.Taint) bool {
		return taint.Effect != corev1.TaintEffectPreferNoSchedule &&
			!tolerates(t.pod.Spec.Tolerations, taint)
	})
}

func (t trial) selects(n *corev1.Node) bool {
	matches, err := nodeaffinity.GetRequiredNodeAffinity(t.pod).Match(n)
	return matches && err == nil
}

// hasImages knows an image that was built or imported on its node by the lack of a registry's
// digest. containerd makes one up with the name import-DATE.
func (t trial) hasImages(n *corev1.Node) bool {
	if t.catalog.PolicyOf(t.pod) == Immediate {
		return true // a Node lists only its largest images
	}
	statuses := slices.Concat(t.pod.Status.InitContainerStatuses, t.pod.Status.ContainerStatuses)
	return !slices.ContainsFunc(statuses, func(s corev1.ContainerStatus) bool {
		var c corev1.Container
		for _, other := range containersOf(t.pod) {
			if other.Name == s.Name {
				c = other
			}
		}
		neverPulls := c.ImagePullPolicy == corev1.PullNever
		isLocal := !strings.Contains(s.ImageID, "@") || strings.Contains(s.ImageID, "/import-20") ||
			strings.HasPrefix(c.Image, "localhost/")
		// The status may have any other tag of the same image.
		isThere := slices.ContainsFunc(n.Status.Images, func(i corev1.ContainerImage) bool {
			return slices.ContainsFunc(i.Names,
				func(name string) bool { return shortImage(name) == shortImage(c.Image) })
		})
		return s.ImageID != "" && (neverPulls || isLocal) && !isThere
	})
}

// shortImage leaves out what a runtime adds to the name of an image.
func shortImage(name string) string {
	name = strings.TrimPrefix(strings.TrimPrefix(name, "docker.io/"), "library/")
	return strings.TrimSuffix(name, ":latest")
}

func requests(p *corev1.Pod) corev1.ResourceList {
	return resource.PodRequests(p, resource.PodResourcesOptions{})
}

func hostPorts(p *corev1.Pod) (ports []corev1.ContainerPort) {
	for _, c := range containersOf(p) {
		for _, port := range c.Ports {
			if port.HostPort != 0 {
				ports = append(ports, corev1.ContainerPort{HostPort: port.HostPort, Protocol: port.Protocol})
			}
		}
	}
	return ports
}

// hasRoom does not count the pods that this one would preempt.
func (t trial) hasRoom(n *corev1.Node) bool {
	preempts := ptr.Deref(t.pod.Spec.PreemptionPolicy, "") != corev1.PreemptNever
	ports := hostPorts(t.pod)
	isWanted := func(port corev1.ContainerPort) bool { return slices.Contains(ports, port) }
	used := map[corev1.ResourceName]int64{}
	count := int64(0)
	for _, p := range t.pods[n.Name] {
		if preempts && scheduling.PodPriority(p) < scheduling.PodPriority(t.pod) {
			continue
		}
		if slices.ContainsFunc(hostPorts(p), isWanted) {
			return false
		}
		count++
		for name, amount := range requests(p) {
			used[name] += amount.MilliValue()
		}
	}
	for name, amount := range requests(t.pod) {
		has := n.Status.Allocatable[name]
		if !amount.IsZero() && used[name]+amount.MilliValue() > has.MilliValue() {
			return false
		}
	}
	return count < n.Status.Allocatable.Pods().Value()
}

// others are the pods on a node that a selector chooses, without the one that is tried.
func (t trial) others(n *corev1.Node, s *metav1.LabelSelector) []*corev1.Pod {
	selector, err := metav1.LabelSelectorAsSelector(s) // the API takes no invalid one
	return slices.DeleteFunc(slices.Clone(t.pods[n.Name]), func(p *corev1.Pod) bool {
		return err != nil || p.UID == t.pod.UID || !selector.Matches(labels.Set(p.Labels))
	})
}

func (t trial) suitsNeighbours(n *corev1.Node) bool {
	hasNeighbour := func(term corev1.PodAffinityTerm) bool {
		inScope := func(p *corev1.Pod) bool {
			return term.NamespaceSelector != nil || slices.Contains(term.Namespaces, p.Namespace) ||
				len(term.Namespaces) == 0 && p.Namespace == t.pod.Namespace
		}
		domain, has := n.Labels[term.TopologyKey]
		return has && slices.ContainsFunc(t.nodes, func(o *corev1.Node) bool {
			return o.Labels[term.TopologyKey] == domain &&
				slices.ContainsFunc(t.others(o, term.LabelSelector), inScope)
		})
	}
	lacksNeighbour := func(term corev1.PodAffinityTerm) bool { return !hasNeighbour(term) }
	affinity := ptr.Deref(t.pod.Spec.Affinity, corev1.Affinity{})
	apart := ptr.Deref(affinity.PodAntiAffinity, corev1.PodAntiAffinity{})
	together := ptr.Deref(affinity.PodAffinity, corev1.PodAffinity{})
	return !slices.ContainsFunc(apart.RequiredDuringSchedulingIgnoredDuringExecution, hasNeighbour) &&
		!slices.ContainsFunc(together.RequiredDuringSchedulingIgnoredDuringExecution, lacksNeighbour)
}

// keepsSpread counts a node that is gone as a domain, as the scheduler does unless it is told to
// honour taints.
func (t trial) keepsSpread(n *corev1.Node) bool {
	isBroken := func(s corev1.TopologySpreadConstraint) bool {
		honours := ptr.Deref(s.NodeTaintsPolicy, "") == corev1.NodeInclusionPolicyHonor
		isForeign := func(p *corev1.Pod) bool {
			return p.Namespace != t.pod.Namespace || kube.IsTerminating(p)
		}
		counts := map[string]int{}
		for _, o := range t.nodes {
			domain, has := o.Labels[s.TopologyKey]
			isTainted := !t.isUp(o) || !t.tolerates(o)
			if has && t.selects(o) && !(honours && isTainted) {
				counts[domain] += len(slices.DeleteFunc(t.others(o, s.LabelSelector), isForeign))
			}
		}
		domain, has := n.Labels[s.TopologyKey]
		fewest := counts[domain]
		for _, count := range counts {
			fewest = min(fewest, count)
		}
		isSkewed := !has || counts[domain]+1-fewest > int(s.MaxSkew)
		return isSkewed && s.WhenUnsatisfiable == corev1.DoNotSchedule
	}
	return !slices.ContainsFunc(t.pod.Spec.TopologySpreadConstraints, isBroken)
}
