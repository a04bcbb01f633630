package check

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/utils/ptr"

	"twok/internal/daemon/check"
	"twok/internal/kube"
	"twok/internal/kubeadm/facts"
	"twok/internal/nodeloss/placement"
	"twok/internal/ui"
)

// This file has the checks of what depends on a single node.

// workload is the pods of one owner, of whatever kind.
type workload struct {
	name string
	// pods are those that serve, or all if none does.
	pods []*corev1.Pod
}

// workloadsOf leaves out Jobs, and the pods that serve only their own node.
func workloadsOf(s *facts.Survey) (all []workload) {
	byName := map[string][]*corev1.Pod{}
	for _, p := range s.Pods {
		runs := !kube.IsTerminating(p) && p.Spec.NodeName != ""
		if runs && !s.Catalog.TreatmentOf(p).OfNode && placement.ParentOf(p).Kind != "Job" {
			name := s.Catalog.WorkloadName(p)
			byName[name] = append(byName[name], p)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		pods := facts.Serving(byName[name])
		if len(pods) == 0 {
			pods = byName[name]
		}
		all = append(all, workload{name, pods})
	}
	return all
}

// findings are lists of names, each after what holds for them.
type findings []string

func (f *findings) add(what string, names []string) {
	if len(names) > 0 {
		*f = append(*f, what+": "+ui.Printable(facts.ListNames(names)))
	}
}

func (f findings) String() string { return strings.Join(f, "; ") }

func evaluateWorkloads(f *facts.Facts) check.Result {
	if f.Survey == nil {
		return withoutSurvey(f)
	}
	ahead := forecastOf(f)
	var together, stuck, single, slow, mislabelled []string
	unlabelled := unlabelledOf(f)
	for _, w := range workloadsOf(f.Survey) {
		pod := w.pods[0]
		t := f.Survey.Catalog.TreatmentOf(pod)
		if !f.Survey.Catalog.PolicyOf(pod).IsValid() {
			mislabelled = append(mislabelled, w.name)
		}
		switch at := facts.WhereaboutsOf(w.pods, f.Cluster.Objects); {
		case placement.IsClusterDNS(pod):
		case at == facts.Whereabouts{}:
			if t.Managed && !t.Withdrawn {
				slow = append(slow, w.name)
			}
		case len(w.pods) > 1:
			together = append(together, w.name+" "+at.String())
		case slices.ContainsFunc(unlabelled, func(u workload) bool { return u.name == w.name }):
		case ahead.whyStays(pod) != "":
			stuck = append(stuck, fmt.Sprintf("%s %s (%s)", w.name, at, ahead.whyStays(pod)))
		default:
			single = append(single, w.name+" "+at.String())
		}
	}
	var says findings
	says.add("the label "+placement.PolicyLabel+" is not stand-in, immediate or never", mislabelled)
	says.add("without the label "+placement.PolicyLabel+", these would wait six minutes for "+
		"Kubernetes", namesOf(unlabelled))
	says.add("all ready replicas are in one place", together)
	says.add("the only replica would not move soon", stuck)
	warns := len(says) > 0
	says.add("the only replica would be down until it has moved", single)
	if len(says) == 0 {
		says = findings{"each has ready replicas on more than one node"}
	}
	says.add("a lost replica would stay in its Services for as long as it would without twok", slow)
	const prepare = "follow " + LossPage + "#prepare-a-workload"
	switch {
	case len(unlabelled) > 0:
		return warned(says.String(),
			prepare+"; if two copies of each may run at once, run "+labelCommand(unlabelled))
	case warns:
		return warned(says.String(), prepare)
	}
	return passed("%s", says)
}

// backendsOf are the pods that answer for a webhook.
func backendsOf(s *facts.Survey, w placement.Webhook) (pods []*corev1.Pod) {
	for _, slice := range s.Slices {
		if slice.Namespace+"/"+slice.Labels[discoveryv1.LabelServiceName] != w.Service {
			continue
		}
		for _, e := range slice.Endpoints {
			isIt := func(p *corev1.Pod) bool { return e.TargetRef != nil && e.TargetRef.UID == p.UID }
			if i := slices.IndexFunc(s.Pods, isIt); i >= 0 && ptr.Deref(e.Conditions.Ready, true) {
				pods = append(pods, s.Pods[i])
			}
		}
	}
	return pods
}

func evaluateWebhooks(f *facts.Facts) check.Result {
	if f.Survey == nil {
		return withoutSurvey(f)
	}
	var blocking, delaying []string
	for _, w := range f.Survey.Catalog.Webhooks {
		switch at := facts.WhereaboutsOf(backendsOf(f.Survey, w), f.Cluster.Objects); {
		case at == facts.Whereabouts{}:
		case w.Ignored:
			delaying = append(delaying, w.Name+" "+at.String())
		default:
			blocking = append(blocking, w.Name+" "+at.String())
		}
	}
	var says findings
	says.add("a single failure would make the API reject the writes that these webhooks check",
		blocking)
	says.add("a single failure would delay the writes that these webhooks check, "+
		"and then leave them unchecked",
		delaying)
	if len(says) > 0 {
		return warned(says.String(), "run a replica of each at another site")
	}
	return passed("no admission webhook depends on one node")
}

// evaluateMayStop adds to the other checks what a reboot of one node would interrupt. A node that
// is shut down keeps its pods. What is not known fails, because a script asks this.
func evaluateMayStop(f *facts.Facts, node string) check.Result {
	if f.Survey == nil {
		cause := cmp.Or(f.APIErr, f.SurveyErr)
		return failed(fmt.Sprintf("%s: %v", notSurveyed, cause), "check again")
	}
	var there []string
	for _, w := range workloadsOf(f.Survey) {
		if facts.WhereaboutsOf(facts.Serving(w.pods), f.Cluster.Objects).Node == node {
			there = append(there, w.name)
		}
	}
	for _, w := range f.Survey.Catalog.Webhooks {
		if facts.WhereaboutsOf(backendsOf(f.Survey, w), f.Cluster.Objects).Node == node {
			there = append(there, "the webhook "+w.Name)
		}
	}
	away := f.Cluster.Names(func(n facts.ClusterNode) bool { return !n.Ready && n.Name != node })
	switch {
	case len(away) > 0:
		return failed("other nodes are down: "+facts.ListNames(away), "bring them back first")
	case len(there) > 0:
		return failed("these have all their ready replicas on "+node+": "+
			ui.Printable(strings.Join(there, ", ")),
			"add a replica on another node, or accept that they are down until "+node+" is back")
	}
	return passed("each workload on %s has a ready replica on another node", node)
}
