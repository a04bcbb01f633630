package check

import (
	"errors"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"twok/internal/daemon/check"
	"twok/internal/kubeadm/facts"
	"twok/internal/kubeadm/facts/factstest"
	"twok/internal/nodeloss/placement"
)

// withDatabase has its primary on a, its replica on b, and an operator that serves its webhook.
func withDatabase(operatorNodes string) *facts.Facts {
	f := factstest.ProtectedNode()
	factstest.WithNodes(f, "a/x b/y w/y w2")
	f.Survey.Pods = factstest.PodsOn("ReplicaSet", "app", operatorNodes)
	webhook(f)
	selector := map[string]string{"app.kubernetes.io/name": "pg"}
	for _, p := range f.Survey.Pods {
		p.Labels["app.kubernetes.io/name"] = "pg"
	}
	f.Survey.Catalog.Webhooks[0].Groups = []string{"example.com"}
	f.Survey.Catalog.Services = map[string]*corev1.Service{
		"ns/hook": {ObjectMeta: metav1.ObjectMeta{Namespace: "ns"}, Spec: corev1.ServiceSpec{Selector: selector}}}
	f.Survey.Pods = append(factstest.PodsOn("Cluster", "db", "a b"), f.Survey.Pods...)
	localVolume(f)
	f.Survey.Pods[1].Spec.Volumes = f.Survey.Pods[0].Spec.Volumes
	f.Survey.Pods[0].Labels["role"] = "primary"
	f.PreferPods = "role=primary"
	f.Leads = true
	return f
}

func TestDatabases(t *testing.T) {
	const weak = "Cluster ns/db (its operator, Deployment ns/app, is only on a)"
	nothing := func(*facts.Facts) {}
	immediate := func(f *facts.Facts) { f.Survey.Pods[0].Labels[placement.PolicyLabel] = "immediate" }
	cloudNativePG := func(f *facts.Facts) {
		f.Survey.Pods[0].OwnerReferences[0].APIVersion = "postgresql.cnpg.io/v1"
		f.Survey.Pods[0].Labels["app.kubernetes.io/managed-by"] = "pg"
		f.Survey.Pods[0].Labels["cnpg.io/instanceRole"] = "primary"
		f.PreferPods = facts.DefaultPreferPods
	}
	hurried := func(f *facts.Facts) { cloudNativePG(f); immediate(f) }
	longhorn := func(f *facts.Facts) {
		f.Survey.Catalog.Volumes["disk"].Spec.CSI = &corev1.CSIPersistentVolumeSource{Driver: "driver.longhorn.io"}
		immediate(f)
		f.Loss.FenceCommand = "/fence"
		f.Cluster.Objects[1].Annotations["twok/heartbeat"] = `{"fences": true}`
	}
	for _, c := range []struct {
		check, operator string
		state           check.State
		says            string
		change          func(*facts.Facts)
	}{
		{"databases", "a b", check.OK, "more than one node for: Cluster ns/db", nothing},
		{"databases", "a a", check.Warning, weak, nothing},
		{"databases", "b w", check.Warning, "is only in the zone y", nothing},
		{"databases", "a b", check.Warning, weak, func(f *facts.Facts) { f.Survey.Pods[3].Status.Conditions = nil }},
		{"databases", "a", check.Warning, "docs/cloudnative-pg.md", cloudNativePG},
		{"databases", "a", check.Warning, "its webhook policy is only on a", func(f *facts.Facts) { f.Survey.Catalog.Services = nil }},
		{"databases", "", check.Warning, "has no ready replica", nothing},
		{"databases", "a", check.OK, "no operator was found", func(f *facts.Facts) { f.Survey.Catalog.Webhooks[0].Groups = []string{"apps", "example.com"} }},
		{"workloads", "a", check.Warning, "move soon: Deployment ns/app on a (it does not have", unlabelled},
		{"fencing", "a b", check.OK, "not allow any more pods to move", func(f *facts.Facts) { immediate(f); f.Survey.Pods[1].Spec.Volumes = nil }},
		{"fencing", "a b", check.Warning, "label csidriver driver.longhorn.io twok/fence=safe", longhorn},
		{"fencing", "a b", check.Warning, "--power-on-command", func(f *facts.Facts) {
			longhorn(f)
			f.Survey.Catalog.Drivers = map[string]*storagev1.CSIDriver{"driver.longhorn.io": {
				ObjectMeta: metav1.ObjectMeta{Labels: map[string]string{"twok/fence": "safe"}}}}
		}},
		{"preferred-site", "a", check.OK, "the site of a has", nothing},
		{"preferred-site", "a", check.Warning, "site of a, but etcd's leader is not", func(f *facts.Facts) { f.Leads = false }},
		{"preferred-site", "a", check.Warning, "site of b, but etcd's leader is not", func(f *facts.Facts) { f.Survey.Pods[0].Spec.NodeName = "w" }},
		{"preferred-site", "a", check.Warning, "not known: ns/db0", func(f *facts.Facts) { f.Survey.Pods[0].Spec.NodeName = "w2" }},
		{"preferred-site", "a", check.Warning, "partition: ns/db0, ns/db1", func(f *facts.Facts) { f.Survey.Pods[1].Labels["role"] = "primary" }},
		{"preferred-site", "a", check.Warning, "partition: ns/db1 move", func(f *facts.Facts) { f.PreferPods = "pod-template-hash" }},
		{"preferred-site", "a", check.Warning, "no ready pod", func(f *facts.Facts) { f.Survey.Pods[0].Status.Conditions = nil }},
		{"preferred-site", "a", check.OK, "the site of a has", cloudNativePG},
		{"preferred-site", "a", check.OK, "no pods choose", func(f *facts.Facts) { f.PreferPods = facts.DefaultPreferPods }},
		{"preferred-site", "a", check.OK, "no pods choose", func(f *facts.Facts) { f.PreferPods = facts.PreferNoPods }},
		{"databases", "a b", check.Refused, "immediate: Cluster ns/db set spec.postgresql.synchronous", hurried},
		{"databases", "a b", check.Refused, "cannot be read: forbidden", func(f *facts.Facts) {
			hurried(f)
			f.Survey.ReplicationErr = errors.New("forbidden")
		}},
		{"databases", "a b", check.OK, "more than one node", func(f *facts.Facts) {
			hurried(f)
			f.Survey.Synchronous = append(f.Survey.Synchronous, placement.ParentOf(f.Survey.Pods[0]).UID)
		}},
	} {
		f := withDatabase(c.operator)
		c.change(f)
		all := evaluate(f)
		r := all[slices.IndexFunc(all, func(r check.Result) bool { return r.Name == c.check })]
		if r.State != c.state || !strings.Contains(r.Detail+" "+r.Remedy, c.says) {
			t.Errorf("want %s with %q: %+v", c.state, c.says, r)
		}
	}
}
