package placement

import (
	"cmp"
	"fmt"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
)

const usual = "tolerations: [{key: node.kubernetes.io/unreachable, operator: Exists, " +
	"effect: NoExecute, tolerationSeconds: 300}]"

func claim(name string) string {
	return "volumes: [{persistentVolumeClaim: {claimName: " + name + "}}]"
}

// ownedBy takes KIND/UID, or nothing.
func ownedBy(owner string) string {
	kind, uid, has := strings.Cut(owner, "/")
	if !has {
		return "ownerReferences: []"
	}
	version := cmp.Or(map[string]string{"Job": "batch/v1", "Cluster": "example.com/v1"}[kind],
		"apps/v1")
	return fmt.Sprintf("ownerReferences: [{controller: true, apiVersion: %s, kind: %s, uid: %s}]",
		version, kind, uid)
}

func newCatalog(t *testing.T) *Catalog {
	c := &Catalog{Workloads: map[types.UID]Workload{"plain": {}},
		Namespaces: map[string]*corev1.Namespace{}, Volumes: map[string]*corev1.PersistentVolume{},
		Claims: map[string]*corev1.PersistentVolumeClaim{"/unbound": {}}}
	for name, label := range map[string]string{"": "stand-in", "plain": "", "kube-system": "",
		"never": "never", "immediate": "immediate"} {
		c.Namespaces[name] = parse[corev1.Namespace](t, "metadata: {labels: {twok/failover: '"+label+"'}}")
	}
	for name, spec := range map[string]string{"shared": "", "host": "hostPath: {path: /data}",
		"local": "hostPath: {path: /data}, nodeAffinity: {required: {nodeSelectorTerms: " +
			"[{matchExpressions: [{key: host, operator: In, values: [a]}]}]}}",
	} {
		c.Volumes[name] = parse[corev1.PersistentVolume](t, "spec: {"+spec+"}")
		c.Claims["/"+name] = &corev1.PersistentVolumeClaim{
			Spec: corev1.PersistentVolumeClaimSpec{VolumeName: name}}
	}
	for uid, d := range map[string]struct{ meta, spec, template string }{
		"web":      {},
		"addon":    {template: "tolerations: [{key: CriticalAddonsOnly, operator: Exists}]"},
		"named":    {template: "nodeName: a"},
		"patient":  {template: usual},
		"recreate": {spec: "strategy: {type: Recreate}"},
		"single":   {spec: "strategy: {rollingUpdate: {maxSurge: 0}}"},
		"several":  {spec: "replicas: 2, strategy: {rollingUpdate: {maxSurge: 0%}}"},
		"surging":  {spec: "strategy: {rollingUpdate: {maxSurge: 100%}}"},
		"owned":    {meta: ownedBy("Cluster/c")},
		"labelled": {meta: "labels: {app.kubernetes.io/managed-by: Some-Operator}"},
		"circle":   {meta: ownedBy("ReplicaSet/circle")},
	} {
		c.addDeployment(parse[appsv1.Deployment](t,
			"{metadata: {uid: d-"+uid+", "+d.meta+"}, spec: {"+d.spec+"}}"))
		c.addReplicaSet(parse[appsv1.ReplicaSet](t, "{metadata: {uid: "+uid+", "+
			ownedBy("Deployment/d-"+uid)+"}, spec: {template: {spec: {"+d.template+"}}}}"))
	}
	c.addDaemonSet(parse[appsv1.DaemonSet](t,
		"{metadata: {uid: updating}, status: {desiredNumberScheduled: 2, updatedNumberScheduled: 1}}"))
	return c
}

func summary(t Treatment) string {
	text := []string{Stays: "stays", Replaced: "replaced", Moves: "moves"}[t.Way]
	switch {
	case !t.Managed:
		text += " untouched"
	case !t.Withdrawn:
		text += " ready"
	}
	switch {
	case t.AsksForFence():
		text += " asks"
	case t.NeedsFence:
		text += " fence"
	}
	return text
}

func TestTreatmentOf(t *testing.T) {
	const web = "ReplicaSet/web"
	hostPath := func(source string, readOnly bool) string {
		return fmt.Sprintf("volumes: [{name: v, hostPath: {path: %s}}], "+
			"initContainers: [{volumeMounts: [{name: v, readOnly: %t}]}]", source, readOnly)
	}
	catalog := newCatalog(t)
	for _, c := range []struct{ owner, namespace, label, spec, want, why string }{
		{web, "", "", "volumes: [{emptyDir: {}}], " + usual, "replaced", ""},
		{"ReplicaSet/addon", "", "", "", "replaced", ""},
		{"ReplicaSet/named", "", "", "", "stays", "sets nodeName"},
		{"ReplicaSet/patient", "", "", "", "replaced", ""},
		{"ReplicaSet/single", "", "", "", "moves fence", "maxSurge"},
		{"ReplicaSet/several", "", "", "", "moves", "maxSurge"},
		{"ReplicaSet/several", "", "immediate", "", "replaced", ""},
		{"ReplicaSet/surging", "", "", "", "replaced", ""},
		{"ReplicaSet/recreate", "", "", "", "moves fence", "Recreate"},
		{"ReplicaSet/plain", "", "", "", "moves", "not belong to a Deployment"},
		{"ReplicaSet/unknown", "", "", "", "stays untouched", "not known"},
		{"StatefulSet/plain", "", "", "", "moves fence", "StatefulSet"},
		{"DaemonSet/plain", "", "immediate", "", "stays", "belongs to its node"},
		{"DaemonSet/updating", "", "", "", "stays ready", "belongs to its node"},
		{"Job/j", "", "", "", "stays ready", "Job"},
		{"", "", "", "", "stays", "nothing would recreate it"},
		{"ReplicaSet/recreate", "", "", "tolerations: [{operator: Exists}]", "stays", "tolerates"},
		{web, "", "", "tolerations: [{operator: Exists}]", "replaced", ""},

		{"ReplicaSet/owned", "", "", "", "moves ready", "operator"},
		{"ReplicaSet/labelled", "", "", "", "moves ready", "operator"},
		{"ReplicaSet/circle", "", "", "", "moves ready", "operator"},
		{"Cluster/c", "", "", claim("shared"), "moves ready fence", "volume"},

		{web, "", "", claim("shared"), "moves fence", "volume"},
		{web, "", "", claim("local"), "moves fence", "volume"},
		{web, "", "", claim("host"), "stays", "hostPath"},
		{web, "", "", claim("unbound"), "stays", "no volume"},
		{web, "", "", "volumes: [{ephemeral: {}}]", "stays", "no volume"},
		{web, "", "", "volumes: [{iscsi: {}}]", "moves fence", "volume"},
		{web, "", "", hostPath("/data, type: Directory", false), "stays", "hostPath"},
		{web, "", "", hostPath("/data, type: Directory", true), "replaced", ""},
		{web, "", "", hostPath("/system", true), "stays", "hostPath"},
		{web, "", "", hostPath("/etc/ssl/certs", true), "replaced", ""},

		{web, "", "", "volumes: [{csi: {driver: nfs}}]", "moves fence", "volume"},

		{web, "plain", "", "", "stays", "not have the label"},
		{web, "plain", "stand-in", "", "replaced", ""},
		{web, "never", "stand-in", "", "replaced", ""},
		{"ReplicaSet/recreate", "plain", "", "", "moves fence", "Recreate"},
		{web, "", "never", "", "stays untouched", "label"},
		{web, "", "imediate", "", "stays untouched", "label"},
		{web, "never", "", "", "stays untouched", "label"},
		{web, "unknown", "", "", "stays untouched", "label"},
		{web, "immediate", "never", "", "stays untouched", "label"},
		{web, "never", "immediate", hostPath("/data", false), "replaced", ""},
		{"ReplicaSet/owned", "immediate", "", "", "replaced", ""},
		{"StatefulSet/plain", "", "immediate", "", "moves asks", "StatefulSet"},
		{"", "", "immediate", "", "stays asks", "nothing would recreate it"},
	} {
		p := parse[corev1.Pod](t, "{metadata: {"+ownedBy(c.owner)+"}, spec: {"+c.spec+"}}")
		p.Namespace = c.namespace
		p.Labels = map[string]string{appsv1.DefaultDeploymentUniqueLabelKey: "1", PolicyLabel: c.label}
		if got := catalog.TreatmentOf(p); summary(got) != c.want || !says(got.Why, c.why) {
			t.Errorf("%+v: %s, because %s", c, summary(got), got.Why)
		}
		if got := summary((*Catalog)(nil).TreatmentOf(p)); got != "stays untouched" {
			t.Errorf("%+v without a catalog: %s", c, got)
		}
	}
}

func TestOnlyClusterDNSNeedsNoLabel(t *testing.T) {
	for _, c := range []struct {
		namespace, labels string
		want              Way
	}{
		{"kube-system", "k8s-app: kube-dns", Replaced},
		{"kube-system", "k8s-app: kube-dns, twok/failover: never", Stays},
		{"kube-system", "k8s-app: metrics-server", Stays},
		{"plain", "k8s-app: kube-dns", Stays},
	} {
		p := parse[corev1.Pod](t, "metadata: {namespace: "+c.namespace+
			", labels: {pod-template-hash: x, "+c.labels+"}, "+ownedBy("ReplicaSet/web")+"}")
		if got := newCatalog(t).TreatmentOf(p); got.Way != c.want {
			t.Errorf("%+v: %s", c, summary(got))
		}
	}
}
