package check

import (
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"twok/internal/kubeadm/facts"
	"twok/internal/nodeloss/placement"
	"twok/internal/ui"
)

// unlabelledOf returns the Deployments that one loss would stop, and that only need a label to get
// stand-ins. Those of admission webhooks come first, because they hold up other workloads. The
// operator of a database is left out: its stand-in may promote a replica that lacks commits.
func unlabelledOf(f *facts.Facts) []workload {
	s := f.Survey
	var backends []*corev1.Pod
	for _, w := range s.Catalog.Webhooks {
		backends = append(backends, backendsOf(s, w)...)
	}
	databases := databasesOf(s)
	ahead := forecastOf(f)
	var webhooks, others []workload
	for _, w := range workloadsOf(s) {
		pod := w.pods[0]
		operates := func(database workload) bool { return s.Catalog.Operates(pod, database.pods[0]) }
		switch t := s.Catalog.TreatmentOf(pod); {
		case !t.LacksLabel, weakPoint(w.pods, f.Cluster.Objects) == "", ahead.whyStays(pod) != t.Why:
		case slices.ContainsFunc(databases, operates):
		case slices.Contains(backends, pod):
			webhooks = append(webhooks, w)
		default:
			others = append(others, w)
		}
	}
	return append(webhooks, others...)
}

func namesOf(all []workload) (names []string) {
	for _, w := range all {
		names = append(names, w.name)
	}
	return names
}

// labelCommand labels the Deployments in the namespace of the first one. The next check names the
// next namespace.
func labelCommand(deployments []workload) string {
	namespace := deployments[0].pods[0].Namespace
	var names []string
	for _, w := range deployments {
		if name, isThere := strings.CutPrefix(w.name, "Deployment "+namespace+"/"); isThere {
			names = append(names, ui.ShellWord(name))
		}
	}
	return fmt.Sprintf(
		"kubectl -n %s patch deployment %s -p 'spec: {template: {metadata: {labels: {%s: %s}}}}'",
		ui.ShellWord(namespace), strings.Join(names, " "), placement.PolicyLabel, placement.StandIn)
}
