package kubernetes

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"twok/testing/lab"
)

// shell runs commands in dir with this kubectl.
func shell(t *testing.T, kubectl, dir string, env []string, commands string) {
	t.Helper()
	cmd := exec.CommandContext(lab.Context(t), "bash", "-euo", "pipefail", "-c", commands)
	cmd.Dir = dir
	cmd.Env = append(slices.Clone(env), "PATH="+filepath.Dir(kubectl)+":"+os.Getenv("PATH"))
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s\n%v: %s", commands, err, out)
	}
}

// TestKubernetesPage: the commands of docs/pods.md work as they are printed, but for those
// that wait for pods or look into them, since nothing runs pods here. Package stand has the removals.
func TestKubernetesPage(t *testing.T) {
	c := newCluster(t)
	root, err := lab.Root()
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	err = os.CopyFS(filepath.Join(dir, "deploy"), os.DirFS(filepath.Join(root, "deploy")))
	if err != nil {
		t.Fatal(err)
	}
	// What controllers and kubeadm make elsewhere.
	c.must(`
apiVersion: v1
kind: Pod
metadata: {name: etcd-node, labels: {component: etcd}}
spec: {containers: [{name: etcd, image: "registry.example:5000/etcd:3.6.16-0"}]}
`, "create", "--namespace=kube-system", "-f", "-")
	for _, name := range []string{"data-etcd-0", "data-etcd-1", "data-twok-arbiter-0"} {
		c.must(`
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: `+name+`}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
`, "create", "--namespace=default", "-f", "-")
		c.must("", "patch", "pvc/"+name, "--namespace=default", "--type=merge",
			"-p", `{"metadata": {"finalizers": null}}`)
	}
	get := func(what, path string) string {
		t.Helper()
		return c.must("", "get", "--namespace=default", what, "-o", "jsonpath={"+path+"}")
	}
	is := func(got, want string) {
		t.Helper()
		if got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
	run := func(text string) {
		t.Helper()
		block := lab.ManualCommands(t, "pods.md", text)
		shell(t, c.kubectl, dir, c.env, strings.ReplaceAll(block, "sleep 60", ""))
	}
	const containers = ".spec.template.spec.containers[0]"
	run("kubectl apply -k my-pair")
	is(get("statefulset/etcd", containers+".image"), "registry.example:5000/etcd:3.6.16-0")
	is(get("configmap/twok", ".data.mode"), "enforce")
	run("kubectl scale")
	is(get("statefulset/etcd", ".spec.replicas"), "2")
	run("kubectl delete -k my-pair")
	left := c.must("", "get", "--namespace=default", "statefulsets,configmaps,secrets,pdb", "-o", "name")
	is(left, "")
}
