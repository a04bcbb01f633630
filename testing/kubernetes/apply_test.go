package kubernetes

import (
	"bytes"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"

	"twok/testing/lab"
)

// cluster is a real apiserver with the kubectl of its release. Nothing runs pods there.
type cluster struct {
	*testing.T
	kubectl string
	env     []string
	policy  string // the kustomization with the admission policy for this release
}

// newCluster warns of pods that do not keep to the profile "restricted".
func newCluster(t *testing.T) cluster {
	t.Helper()
	lab.WantKubernetes(t)
	program, err := lab.Kubectl(t.Context(), os.Stderr)
	if err != nil {
		t.Fatal(err)
	}
	_, minor, err := lab.KubernetesVersion(t.Context(), os.Stderr)
	if err != nil {
		t.Fatal(err)
	}
	policy, flags := "operator", []string(nil)
	if minor < 36 {
		policy = "operator-v1beta1"
		flags = commentedFlags(t, filepath.Join(manifests, policy, "kustomization.yaml"))
	}
	k, err := lab.StartKubernetes(t.Context(), t.TempDir(), "", os.Stderr, flags...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := k.Close(); err != nil {
			t.Error(err)
		}
	})
	c := cluster{t, program, slices.Concat(os.Environ(), k.Env, []string{"HOME=" + t.TempDir()}), policy}
	c.must("", "label", "namespace", "twok", "pod-security.kubernetes.io/warn=restricted")
	for _, namespace := range []string{"twok", "kube-system"} { // a controller makes them elsewhere
		c.must("", "create", "serviceaccount", "default", "--namespace="+namespace)
	}
	return c
}

// commentedFlags are the flags that the comment of a file lists, one in each line.
func commentedFlags(t *testing.T, file string) (flags []string) {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		if flag, ok := strings.CutPrefix(line, "#   --"); ok {
			flags = append(flags, "--"+strings.TrimSpace(flag))
		}
	}
	return flags
}

// run is kubectl in the namespace twok. A warning of the apiserver is an error.
func (c cluster) run(input string, args ...string) (string, error) {
	args = append([]string{"--namespace=twok", "--warnings-as-errors"}, args...)
	cmd := exec.CommandContext(lab.Context(c), c.kubectl, args...)
	var out, stderr bytes.Buffer
	cmd.Env, cmd.Stdin, cmd.Stdout, cmd.Stderr = c.env, strings.NewReader(input), &out, &stderr
	err := cmd.Run()
	if err != nil {
		return stderr.String(), err
	}
	return out.String(), nil
}

func (c cluster) must(input string, args ...string) string {
	c.Helper()
	out, err := c.run(input, args...)
	if err != nil {
		c.Fatalf("kubectl %s: %v: %s", strings.Join(args, " "), err, out)
	}
	return out
}

// apply refuses fields that the apiserver does not know.
var apply = []string{"apply", "--server-side", "--force-conflicts", "--validate=strict"}

// certManager has the definition of its certificates.
const certManager = "github.com/cert-manager/cert-manager@v1.21.3"

// TestKubernetesTakesManifests: a real apiserver takes every shipped kustomization without a
// warning, and no mistyped field.
func TestKubernetesTakesManifests(t *testing.T) {
	c := newCluster(t)
	cmd := exec.CommandContext(t.Context(), "go", "mod", "download", "-json", certManager)
	cmd.Dir = t.TempDir()
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v: %s", certManager, err, out)
	}
	var module struct{ Dir string }
	if err := json.Unmarshal(out, &module); err != nil {
		t.Fatal(err)
	}
	definition := filepath.Join(module.Dir, "deploy", "crds", "cert-manager.io_certificates.yaml")
	c.must("", append(apply, "-f", definition)...)
	c.must("", "wait", "--for=condition=Established", "crd/certificates.cert-manager.io")

	files, err := filepath.Glob(filepath.Join(manifests, "*", "kustomization.yaml"))
	if err != nil || len(files) < 9 {
		t.Fatalf("%d kustomizations, %v", len(files), err)
	}
	for _, file := range files {
		dir := filepath.Dir(file)
		if name := filepath.Base(dir); strings.HasPrefix(name, "operator") && name != c.policy {
			continue // for another release
		} else if strings.HasPrefix(name, "leader") {
			continue // TestKubernetesLeaderPods
		}
		if filepath.Base(dir) == "endpoints" {
			continue // it names its own namespaces; testing/e2e/sites applies it
		}
		b, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		if strings.Contains(string(b), "\nkind: Component\n") {
			dir = own(t, "arbiter-http", filepath.Base(dir))
		}
		t.Log(c.must("", append(apply, "-k", dir)...))
	}

	text, err := os.ReadFile(filepath.Join(manifests, "control-plane", "talos.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	var talos struct {
		Machine struct{ Pods []map[string]any }
	}
	if err := yaml.Unmarshal(text, &talos); err != nil || len(talos.Machine.Pods) != 1 {
		t.Fatalf("talos.yaml has %d pods: %v", len(talos.Machine.Pods), err)
	}
	pod, err := json.Marshal(talos.Machine.Pods[0])
	if err != nil {
		t.Fatal(err)
	}
	c.must(string(pod), append(apply, "--dry-run=server", "--namespace=kube-system", "-f", "-")...)

	good := c.must("", "kustomize", filepath.Join(manifests, "arbiter-http"))
	for _, bad := range [][2]string{
		{"readinessProbe:", "readynessProbe:"}, {"runAsNonRoot: true", "runAsNonRoot: false"},
	} {
		text := strings.Replace(good, bad[0], bad[1], 1)
		if _, err := c.run(text, append(apply, "-f", "-")...); err == nil {
			t.Errorf("%s is taken for %s", bad[1], bad[0])
		}
	}
}

// TestKubernetesOperatorsPods: the shipped policy puts twok before etcd's command in pods as two
// operators make them, one with a probe that would restart a member that waits, and leaves other
// pods alone.
func TestKubernetesOperatorsPods(t *testing.T) {
	c := newCluster(t)
	c.must("", append(apply, "-k", filepath.Join(manifests, c.policy))...)
	create := func(text string) (etcd container) {
		t.Helper()
		var made struct{ Spec podSpec }
		answer := c.must(text, "create", "--dry-run=server", "--validate=strict", "-o", "yaml", "-f", "-")
		if err := yaml.Unmarshal([]byte(answer), &made); err != nil {
			t.Fatal(err)
		}
		return made.Spec.Containers[0]
	}
	pod := operatorsPod("guard")
	agent := []string{"/twok/twok", "agent", "--"}
	lab.Until(t, "the policy is in force", func() bool {
		etcd := create(pod + `
      command: [etcd, --name=one-0]
      livenessProbe: {tcpSocket: {port: 2380}}
`)
		return slices.Equal(etcd.Command, append(slices.Clone(agent), "etcd", "--name=one-0"))
	})
	etcd := create(pod + `
      command: [/usr/local/bin/etcd]
      args: [--name=$(POD_NAME)]
      env: [{name: POD_NAME, value: one-0}]
`)
	want := append(slices.Clone(agent), "/usr/local/bin/etcd")
	if !slices.Equal(etcd.Command, want) || len(etcd.Args) != 1 || len(etcd.Env) < 6 {
		t.Errorf("%+v", etcd)
	}
	etcd = create(strings.Replace(pod, "guard", "other", 1) + "      command: [etcd]\n")
	if !slices.Equal(etcd.Command, []string{"etcd"}) || len(etcd.Env) > 0 {
		t.Errorf("a pod without the label: %+v", etcd)
	}
}

// operatorsPod is an etcd pod with this label twok. Further fields of its container may be appended.
func operatorsPod(label string) string {
	return `
apiVersion: v1
kind: Pod
metadata: {name: one-0, labels: {twok: ` + label + `}}
spec:
  automountServiceAccountToken: false
  securityContext: {runAsNonRoot: true, runAsUser: 65532, seccompProfile: {type: RuntimeDefault}}
  containers:
    - name: etcd
      image: localhost/etcd:3.6.16
      securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
`
}
