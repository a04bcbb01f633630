package check

import (
	"cmp"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"twok/internal/daemon/check"
	"twok/internal/kube"
	"twok/internal/kubeadm/facts"
	"twok/internal/nodeloss/placement"
	"twok/internal/ui"
)

// This file has the checks of what a replicated database needs to fail over.

// databasesOf returns those that have more than one instance.
func databasesOf(s *facts.Survey) (all []workload) {
	byName := map[string][]*corev1.Pod{}
	for _, p := range s.Pods {
		if owner, isInstance := s.Catalog.DatabaseOf(p); isInstance {
			name := owner.Kind + " " + p.Namespace + "/" + owner.Name
			byName[name] = append(byName[name], p)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		if len(byName[name]) > 1 {
			all = append(all, workload{name, byName[name]})
		}
	}
	return all
}

const cloudNativePGPage = "docs/cloudnative-pg.md"

// losesCommits finds the Clusters that a partition of a few seconds fails over to a replica which
// lacks their last commits. Without the label, Kubernetes would have waited.
func losesCommits(s *facts.Survey) (all []workload) {
	return slices.DeleteFunc(databasesOf(s), func(database workload) bool {
		isHurried := func(p *corev1.Pod) bool {
			return facts.IsCloudNativePG(p) && s.Catalog.TreatmentOf(p).Immediate &&
				!slices.Contains(s.Synchronous, placement.ParentOf(p).UID)
		}
		return !slices.ContainsFunc(database.pods, isHurried)
	})
}

// weakPoint says how one loss would stop all of some pods, or nothing.
func weakPoint(pods []*corev1.Pod, nodes []*corev1.Node) string {
	if len(pods) == 0 {
		return "has no ready replica"
	}
	if at := facts.WhereaboutsOf(pods, nodes); at != (facts.Whereabouts{}) {
		return "is only " + at.String()
	}
	return ""
}

// whyNoFailover is empty for a database whose operator and webhooks survive the loss of a site.
func whyNoFailover(f *facts.Facts, instance *corev1.Pod) (why string, hasOperator bool) {
	catalog := f.Survey.Catalog
	operator := slices.DeleteFunc(slices.Clone(f.Survey.Pods),
		func(p *corev1.Pod) bool { return !catalog.Operates(p, instance) })
	for _, w := range workloadsOf(&facts.Survey{Pods: operator, Catalog: catalog}) {
		if weak := weakPoint(facts.Serving(w.pods), f.Cluster.Objects); weak != "" {
			return "its operator, " + w.name + ", " + weak, true
		}
	}
	owner, _ := catalog.DatabaseOf(instance)
	for _, w := range catalog.WebhooksOf(owner) {
		if weak := weakPoint(backendsOf(f.Survey, w), f.Cluster.Objects); weak != "" {
			return "its webhook " + w.Name + " " + weak, true
		}
	}
	return "", len(operator) > 0
}

func evaluateDatabases(f *facts.Facts) check.Result {
	if f.Survey == nil {
		return withoutSurvey(f)
	}
	switch hurried := facts.ListNames(namesOf(losesCommits(f.Survey))); {
	case hurried == "":
	case f.Survey.ReplicationErr != nil:
		return failed("the replication of "+hurried+" cannot be read: "+
			ui.OneLine(f.Survey.ReplicationErr.Error()), "let this user list clusters.postgresql.cnpg.io")
	default:
		return failed("a short partition would lose commits of these databases, which replicate "+
			"asynchronously and have the label "+placement.PolicyLabel+"=immediate: "+hurried,
			"set spec.postgresql.synchronous, or remove the label: "+cloudNativePGPage)
	}
	var stuck, unknown, sound []string
	page := statePage
	for _, database := range databasesOf(f.Survey) {
		switch why, hasOperator := whyNoFailover(f, database.pods[0]); {
		case why != "":
			stuck = append(stuck, database.name+" ("+why+")")
			if facts.IsCloudNativePG(database.pods[0]) {
				page = cloudNativePGPage
			}
		case hasOperator:
			sound = append(sound, database.name)
		default:
			unknown = append(unknown, database.name)
		}
	}
	var says findings
	says.add("a single failure could leave these databases without their operator, "+
		"which a failover may need", stuck)
	says.add("the operator runs on more than one node for", sound)
	says.add("no operator was found for", unknown)
	if len(stuck) > 0 {
		return warned(says.String(), "run a replica of the operator at each site: "+page)
	}
	return passed("%s", cmp.Or(says.String(), "no operator manages a replicated database"))
}

// evaluatePreferredSite compares the pods with etcd's leader, so it notices whatever keeps the
// leadership from following them.
func evaluatePreferredSite(f *facts.Facts) check.Result {
	switch {
	case f.Survey == nil:
		return withoutSurvey(f)
	case f.Voters != 2 || f.MemberIsOut:
		return passed("this node does not run a member of a whole pair")
	case f.Node.Etcd == nil || f.PreferPods == facts.PreferNoPods:
		return passed("no pods choose the site that wins a partition")
	}
	pods := facts.Selected(f.Survey.Pods, f.PreferPods)
	site := facts.PreferredSite(pods, f.Cluster.Objects)
	var elsewhere, unplaced []string
	for _, p := range pods {
		if at := facts.SiteOf(p.Spec.NodeName, f.Cluster.Objects); at == "" {
			unplaced = append(unplaced, kube.NameOf(p))
		} else if at != site {
			elsewhere = append(elsewhere, kube.NameOf(p))
		}
	}
	switch {
	case len(pods) == 0 && f.PreferPods == facts.DefaultPreferPods:
		return passed("no pods choose the site that wins a partition")
	case len(pods) == 0:
		return warned("no ready pod matches --prefer-pods "+ui.Printable(f.PreferPods),
			"compare it with kubectl get pods -A --show-labels")
	case len(unplaced) > 0:
		return warned("the site of these pods is not known: "+facts.ListNames(unplaced),
			"set the label "+kube.ZoneLabel+" on each node to the name of its site")
	case site != "" && f.Leads != (site == f.Node.Name):
		return warned("the preferred pods are at the site of "+site+", but etcd's leader is not",
			"wait for the agents' --return-after; both nodes need the same --prefer-pods, "+
				"and both agents the same --weight and release")
	case len(elsewhere) > 0:
		return warned("both sites have preferred pods, "+
			"and these may be on the losing side of a partition: "+
			facts.ListNames(elsewhere), "move them to one site, or narrow --prefer-pods")
	}
	return passed("the site of %s has the preferred pods, and wins a partition", site)
}
