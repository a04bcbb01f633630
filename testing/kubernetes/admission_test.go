package kubernetes

import (
	"path/filepath"
	"strings"
	"testing"

	"twok/testing/lab"
)

// restrictedPod is admissible by what its container says, and has nothing at the level of the pod.
func restrictedPod(label string) string {
	return `
apiVersion: v1
kind: Pod
metadata: {name: one-0, labels: {twok: ` + label + `}}
spec:
  automountServiceAccountToken: false
  containers:
    - name: etcd
      image: localhost/etcd:3.6.16
      command: [etcd]
      resources: {limits: {cpu: "1", memory: 1Gi}}
      securityContext:
        runAsNonRoot: true
        runAsUser: 1001
        seccompProfile: {type: RuntimeDefault}
        allowPrivilegeEscalation: false
        capabilities: {drop: [ALL]}
`
}

// A member that Pod Security and a quota admit without twok comes back with twok too.
func TestKubernetesAdmitsPodsWithTwok(t *testing.T) {
	c := newCluster(t)
	const hard = `{"requests.cpu": "9", "requests.memory": "9Gi", "limits.cpu": "9", "limits.memory": "9Gi"}`
	c.must("", "label", "namespace", "twok", "pod-security.kubernetes.io/enforce=restricted")
	c.must(`{"apiVersion": "v1", "kind": "ResourceQuota", "metadata": {"name": "all"}, "spec": {"hard": `+hard+`}}`,
		"create", "-f", "-")
	// A controller would write the status, without which the quota is not in force.
	c.must("", "patch", "resourcequota", "all", "--subresource=status", "--type=merge", "-p",
		`{"status": {"hard": `+hard+`, "used": `+strings.ReplaceAll(hard, "9", "0")+`}}`)
	create := []string{"create", "--dry-run=server", "--validate=strict", "-o", "yaml", "-f", "-"}
	lab.Until(t, "the quota is in force", func() bool {
		out, _ := c.run(strings.Replace(restrictedPod("none"), "limits", "requests", 1), create...)
		return strings.Contains(out, "must specify limits")
	})

	for label, policy := range map[string]string{
		"guard": c.policy, "leader": strings.Replace(c.policy, "operator", "leader", 1),
	} {
		c.must("", append(apply, "-k", filepath.Join(manifests, policy))...)
		var made string
		lab.Until(t, "the policy "+policy+" is in force", func() bool {
			made = c.must(restrictedPod(label), create...)
			return strings.Contains(made, "localhost/twok")
		})
		if strings.Count(made, "runAsUser: 1001") != 2 {
			t.Errorf("%s: twok does not have etcd's user:\n%s", policy, made)
		}
	}

	_, spec, _ := strings.Cut(restrictedPod("none"), "spec:\n")
	indented := "    " + strings.ReplaceAll(spec, "\n", "\n    ")
	c.must("apiVersion: apps/v1\nkind: StatefulSet\nmetadata: {name: etcd}\nspec:\n"+
		"  selector: {matchLabels: {app: etcd}}\n  template:\n    metadata: {labels: {app: etcd}}\n    spec:\n"+
		indented, "create", "-f", "-")
	patched := c.must("", "patch", "statefulset", "etcd", "-o", "jsonpath={.spec.template.spec}",
		"--patch-file", filepath.Join(manifests, "leader-sidecar", "pod.yaml"))
	c.must(`{"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "etcd-0"}, "spec": `+patched+`}`, create...)
}
