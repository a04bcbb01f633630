package placement

import (
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
)

// This file finds databases and their operators. Kubernetes has no link between the two, so it goes
// by the conventions that operators follow.

const managedByLabel = "app.kubernetes.io/managed-by"

// DatabaseOf returns the top owner of a pod that has a volume and that an operator manages.
func (c *Catalog) DatabaseOf(p *corev1.Pod) (_ metav1.OwnerReference, isInstance bool) {
	l := c.lineageOf(p)
	return l.top, l.byOperator && l.top.UID != "" && l.parent.Kind != "Job" && hasDisk(p)
}

// WebhooksOf returns those that are for the API group of a database alone.
func (c *Catalog) WebhooksOf(database metav1.OwnerReference) (own []Webhook) {
	group, _, _ := strings.Cut(database.APIVersion, "/")
	for _, w := range c.Webhooks {
		if !isApps(database) && slices.Equal(w.Groups, []string{group}) {
			own = append(own, w)
		}
	}
	return own
}

// Operates says whether a pod is a replica of the operator of a database's instance: the instance
// names it as its manager, or it serves a webhook of that database.
func (c *Catalog) Operates(operator, instance *corev1.Pod) bool {
	database, isInstance := c.DatabaseOf(instance)
	if !isInstance || c.lineageOf(operator).top.UID == database.UID {
		return false
	}
	manager := instance.Labels[managedByLabel]
	if manager != "" && operator.Labels["app.kubernetes.io/name"] == manager {
		return true
	}
	return slices.ContainsFunc(c.WebhooksOf(database), func(w Webhook) bool {
		s := c.Services[w.Service]
		return s != nil && s.Namespace == operator.Namespace && len(s.Spec.Selector) > 0 &&
			labels.SelectorFromSet(s.Spec.Selector).Matches(labels.Set(operator.Labels))
	})
}
