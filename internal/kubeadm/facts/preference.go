package facts

import (
	"cmp"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"

	"twok/internal/kube"
)

const (
	// DefaultPreferPods selects the primaries of CloudNativePG. With its default replication, one
	// that loses a partition also loses commits.
	DefaultPreferPods = "cnpg.io/instanceRole=primary"
	// PreferNoPods is the value of --prefer-pods that selects nothing.
	PreferNoPods = "none"
)

// ParseSelector returns a label selector in its usual form. An empty one selects nothing.
func ParseSelector(text string) (string, error) {
	selector, err := labels.Parse(text)
	if err != nil {
		return "", fmt.Errorf("use a label selector such as role=primary: %w", err)
	}
	return cmp.Or(selector.String(), PreferNoPods), nil
}

// Selected returns the pods that serve and match a selector.
func Selected(pods []*corev1.Pod, text string) []*corev1.Pod {
	selector, err := labels.Parse(text)
	if err != nil || selector.Empty() { // the watcher does not start with such an error
		return nil
	}
	return slices.DeleteFunc(Serving(pods),
		func(p *corev1.Pod) bool { return !selector.Matches(labels.Set(p.Labels)) })
}

// SiteOf names the control-plane node at a node's site: the node itself, or the only one in its
// zone. It is empty if the labels do not tell.
func SiteOf(node string, nodes []*corev1.Node) string {
	i := slices.IndexFunc(nodes, func(n *corev1.Node) bool { return n.Name == node })
	if i < 0 {
		return ""
	}
	if kube.IsControlPlane(nodes[i]) {
		return node
	}
	zone := nodes[i].Labels[kube.ZoneLabel]
	beside := slices.DeleteFunc(slices.Clone(nodes), func(n *corev1.Node) bool {
		return !kube.IsControlPlane(n) || n.Labels[kube.ZoneLabel] != zone
	})
	if zone == "" || len(beside) != 1 {
		return ""
	}
	return beside[0].Name
}

// PreferredSite names the control-plane node whose site has more of the pods than any other one.
func PreferredSite(pods []*corev1.Pod, nodes []*corev1.Node) (preferred string) {
	counts := map[string]int{}
	for _, p := range pods {
		counts[SiteOf(p.Spec.NodeName, nodes)]++
	}
	delete(counts, "")
	most := 0
	for site, count := range counts {
		if count == most {
			preferred = ""
		} else if count > most {
			preferred = site
			most = count
		}
	}
	return preferred
}
