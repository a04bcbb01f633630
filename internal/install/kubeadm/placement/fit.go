package placement

import (
	"slices"
	"strconv"

	"twok/internal/kube"
)

// Cluster is what the scheduler would see.
type Cluster struct {
	nodes []kube.Node
	pods  map[string][]kube.Pod // by node
}

// Of leaves out the pods that have no node or have ended.
func Of(nodes []kube.Node, pods []kube.Pod) Cluster {
	c := Cluster{nodes, map[string][]kube.Pod{}}
	for _, p := range pods {
		if p.Spec.NodeName != "" && !p.IsDone() {
			c.pods[p.Spec.NodeName] = append(c.pods[p.Spec.NodeName], p)
		}
	}
	return c
}

// Elsewhere returns a node that would take the pod's replacement if some nodes were gone, or the
// empty string. The pod's own node is always among those.
func (c Cluster) Elsewhere(pod kube.Pod, gone func(kube.Node) bool) string {
	isGone := func(n kube.Node) bool {
		return n.Meta.Name == pod.Spec.NodeName || !n.IsReady() || gone != nil && gone(n)
	}
	for _, n := range c.nodes {
		takes := !isGone(n) && !n.Spec.Unschedulable && tolerates(pod, n) && selects(pod, n)
		if takes && c.hasRoom(pod, n) && c.suitsNeighbours(pod, n) && c.keepsSpread(pod, n, isGone) {
			return n.Meta.Name
		}
	}
	return ""
}

// Move notes that the pod is deleted, and that its replacement goes to a node.
func (c Cluster) Move(pod kube.Pod, to string) {
	for i, p := range c.pods[pod.Spec.NodeName] {
		if p.Meta.UID == pod.Meta.UID {
			c.pods[pod.Spec.NodeName][i].Meta.Deleted = "now"
		}
	}
	pod.Meta.UID += "-replacement"
	pod.Spec.NodeName = to
	c.pods[to] = append(c.pods[to], pod)
}

func tolerates(pod kube.Pod, n kube.Node) bool {
	return !slices.ContainsFunc(n.Spec.Taints, func(t kube.Taint) bool {
		return (t.Effect == kube.NoSchedule || t.Effect == kube.NoExecute) && !pod.Spec.Tolerates(t)
	})
}

func selects(pod kube.Pod, n kube.Node) bool {
	selector := kube.Selector{MatchLabels: pod.Spec.NodeSelector}
	required := pod.Spec.Affinity.Node.Required
	matches := func(t kube.NodeTerm) bool {
		return len(t.Labels)+len(t.Fields) > 0 && meets(t.Labels, n.Meta.Labels) &&
			meets(t.Fields, map[string]string{"metadata.name": n.Meta.Name})
	}
	return selector.Matches(n.Meta.Labels) &&
		(required == nil || slices.ContainsFunc(required.Terms, matches))
}

func meets(all []kube.Requirement, labels map[string]string) bool {
	return !slices.ContainsFunc(all, func(r kube.Requirement) bool {
		value, has := labels[r.Key]
		switch r.Operator {
		case "In":
			return !has || !slices.Contains(r.Values, value)
		case "NotIn":
			return has && slices.Contains(r.Values, value)
		case "Exists":
			return !has
		case "DoesNotExist":
			return has
		}
		return len(r.Values) != 1 || !compares(value, r.Operator, r.Values[0])
	})
}

func compares(value, operator, limit string) bool {
	a, errA := strconv.Atoi(value)
	b, errB := strconv.Atoi(limit)
	return errA == nil && errB == nil && (operator == "Gt" && a > b || operator == "Lt" && a < b)
}

// demand is what pods take of a node.
type demand struct {
	amounts map[string]int64 // in thousandths
	ports   []string
}

func demandOf(pods ...kube.Pod) demand {
	d := demand{amounts: map[string]int64{"pods": int64(len(pods)) * 1000}}
	for _, p := range pods {
		for _, c := range p.Spec.Containers {
			for name, amount := range c.Resources.Requests {
				d.amounts[name] += amount.MilliValue()
			}
			for _, port := range c.Ports {
				if port.HostPort != 0 {
					d.ports = append(d.ports, port.Protocol+strconv.Itoa(port.HostPort))
				}
			}
		}
	}
	return d
}

func (c Cluster) hasRoom(pod kube.Pod, n kube.Node) bool {
	wanted, used := demandOf(pod), demandOf(c.pods[n.Meta.Name]...)
	for name, amount := range wanted.amounts {
		if has := n.Status.Allocatable[name]; amount > 0 && used.amounts[name]+amount > has.MilliValue() {
			return false
		}
	}
	isUsed := func(port string) bool { return slices.Contains(used.ports, port) }
	return !slices.ContainsFunc(wanted.ports, isUsed)
}

// suitsNeighbours counts the pod's first copy too, which stays until its node is back.
func (c Cluster) suitsNeighbours(pod kube.Pod, n kube.Node) bool {
	hasNeighbour := func(t kube.PodTerm) bool {
		matches := func(other kube.Pod) bool {
			inScope := t.NamespaceSelector != nil || slices.Contains(t.Namespaces, other.Meta.Namespace) ||
				len(t.Namespaces) == 0 && other.Meta.Namespace == pod.Meta.Namespace
			return inScope && t.Selector.Matches(other.Meta.Labels)
		}
		domain, has := n.Meta.Labels[t.TopologyKey]
		return has && slices.ContainsFunc(c.nodes, func(o kube.Node) bool {
			return o.Meta.Labels[t.TopologyKey] == domain &&
				slices.ContainsFunc(c.pods[o.Meta.Name], matches)
		})
	}
	lacksNeighbour := func(t kube.PodTerm) bool { return !hasNeighbour(t) }
	affinity := pod.Spec.Affinity
	return !slices.ContainsFunc(affinity.AntiPod.Required, hasNeighbour) &&
		!slices.ContainsFunc(affinity.Pod.Required, lacksNeighbour)
}

// keepsSpread counts a node that is gone as a domain without pods, as the scheduler does unless it
// is told to honour taints.
func (c Cluster) keepsSpread(pod kube.Pod, n kube.Node, isGone func(kube.Node) bool) bool {
	return !slices.ContainsFunc(pod.Spec.Spread, func(s kube.Spread) bool {
		if s.Otherwise != "DoNotSchedule" {
			return false
		}
		counts := map[string]int{}
		for _, o := range c.nodes {
			domain, has := o.Meta.Labels[s.TopologyKey]
			tainted := s.TaintsPolicy == "Honor" && (isGone(o) || !tolerates(pod, o))
			if has && !tainted && selects(pod, o) {
				counts[domain] += c.countBeside(pod, o, s.Selector)
			}
		}
		domain, has := n.Meta.Labels[s.TopologyKey]
		fewest := counts[domain]
		for _, count := range counts {
			fewest = min(fewest, count)
		}
		return !has || counts[domain]+1-fewest > s.MaxSkew
	})
}

func (c Cluster) countBeside(pod kube.Pod, n kube.Node, selector *kube.Selector) (count int) {
	for _, p := range c.pods[n.Meta.Name] {
		stays := p.Meta.UID != pod.Meta.UID && !p.Meta.IsEnding()
		if stays && p.Meta.Namespace == pod.Meta.Namespace && selector.Matches(p.Meta.Labels) {
			count++
		}
	}
	return count
}
