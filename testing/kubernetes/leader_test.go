package kubernetes

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"

	"twok/testing/lab"
)

// TestKubernetesLeaderPods: a real apiserver takes the static pods and the patch of `twok leader`,
// and its policy adds the sidecar, with etcd's Secrets and without its data.
func TestKubernetesLeaderPods(t *testing.T) {
	c := newCluster(t)
	decode := func(text string, into any) {
		t.Helper()
		if err := yaml.Unmarshal([]byte(text), into); err != nil {
			t.Fatal(err)
		}
	}
	static := append(slices.Clone(apply), "--dry-run=server", "--namespace=kube-system", "-f")
	c.must("", append(static, filepath.Join(manifests, "control-plane", "leader-kubeadm.yaml"))...)
	text, err := os.ReadFile(filepath.Join(manifests, "control-plane", "leader-talos.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	var talos struct {
		Machine struct{ Pods []json.RawMessage }
	}
	decode(string(text), &talos)
	c.must(string(talos.Machine.Pods[0]), append(static, "-")...)

	c.must("", append(apply, "-k", filepath.Join(manifests, "arbiter-http"))...)
	var patched object
	decode(c.must("", "patch", "statefulset", "etcd", "-o", "yaml",
		"--patch-file", filepath.Join(manifests, "leader-sidecar", "pod.yaml")), &patched)
	if cs := patched.Spec.Template.Spec.Containers; len(cs) != 2 || cs[1].Name != "twok-leader" {
		t.Errorf("the patch makes %+v", cs)
	}

	c.must("", append(apply, "-k", filepath.Join(manifests, strings.Replace(c.policy, "operator", "leader", 1)))...)
	mounts := func(pod string) (paths []string) {
		var made struct{ Spec podSpec }
		decode(c.must(pod, "create", "--dry-run=server", "--validate=strict", "-o", "yaml", "-f", "-"), &made)
		for _, sidecar := range made.Spec.Containers[1:] {
			for _, m := range sidecar.VolumeMounts {
				paths = append(paths, m.MountPath)
			}
		}
		return paths
	}
	pod := operatorsPod("leader")
	lab.Until(t, "the policy is in force", func() bool { return slices.Equal(mounts(pod), []string{"/etc/twok/leader"}) })
	got := mounts(pod + `      volumeMounts: [{name: data, mountPath: /data}, {name: tls, mountPath: /tls}]
  volumes: [{name: data, emptyDir: {}}, {name: tls, secret: {secretName: tls}}]
`)
	if !slices.Equal(got, []string{"/etc/twok/leader", "/tls"}) {
		t.Errorf("the sidecar mounts %q", got)
	}
	if got := mounts(operatorsPod("other")); got != nil {
		t.Errorf("a pod without the label mounts %q", got)
	}
}
