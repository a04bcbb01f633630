package kubernetes

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"

	"twok/testing/lab"
)

// TestKubernetesControlPlane: kubeadm itself makes the certificates of two nodes and their static
// pods of etcd, one with the shipped patches, and one to which the commands of docs/pods.md
// add them. These pods fail over, and no liveness probe fails meanwhile.
func TestKubernetesControlPlane(t *testing.T) {
	lab.WantKubernetes(t)
	kubeadm, err := lab.Kubeadm(t.Context(), os.Stderr)
	if err != nil {
		t.Fatal(err)
	}
	kubectl, err := lab.Kubectl(t.Context(), os.Stderr)
	if err != nil {
		t.Fatal(err)
	}
	version, _, err := lab.KubernetesVersion(t.Context(), os.Stderr)
	if err != nil {
		t.Fatal(err)
	}
	patches, err := filepath.Abs(filepath.Join(manifests, "control-plane", "kubeadm"))
	if err != nil {
		t.Fatal(err)
	}
	var pki [2]string
	var specs [2]podSpec
	names := [2]string{"cp-0", "cp-1"}
	in := func(i int, name string) string { return filepath.Join(pki[i], "etcd", name) }
	for i, name := range names {
		dir := t.TempDir()
		pki[i] = filepath.Join(dir, "pki")
		more := ""
		phase := func(certificates string, args ...string) {
			t.Helper()
			config := filepath.Join(dir, "kubeadm.yaml")
			err := os.WriteFile(config, fmt.Appendf(nil, `apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
localAPIEndpoint: {advertiseAddress: 192.0.2.%d}
nodeRegistration: {name: %s, criSocket: "unix:///run/none.sock"}
%s
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: %s
certificatesDir: %s
`, i+1, name, more, version, certificates), 0o600)
			if err != nil {
				t.Fatal(err)
			}
			args = append([]string{"init", "phase", "--config", config}, args...)
			cmd := exec.CommandContext(lab.Context(t), kubeadm, args...)
			cmd.Env = append(os.Environ(), "KUBEADM_INIT_DRYRUN_DIR="+dir)
			if out, err := cmd.CombinedOutput(); err != nil {
				t.Fatalf("%s: %v: %s", strings.Join(cmd.Args, " "), err, out)
			}
		}
		if i == 0 {
			phase(pki[0], "certs", "etcd-ca")
		} else { // `kubeadm join` brings it
			for _, file := range []string{"ca.crt", "ca.key"} {
				copyFile(t, in(0, file), in(1, file))
			}
		}
		for _, c := range []string{"etcd-server", "etcd-peer", "etcd-healthcheck-client"} {
			phase(pki[i], "certs", c)
		}
		manifest := filepath.Join(dir, "etcd.yaml")
		if i == 0 {
			more = "patches: {directory: " + patches + "}"
			phase("/etc/kubernetes/pki", "etcd", "local", "--dry-run")
		} else {
			phase("/etc/kubernetes/pki", "etcd", "local", "--dry-run")
			there := strings.NewReplacer("/etc/kubernetes/manifests/", dir+"/", "/etc/kubernetes/", dir+"/",
				"/etc/twok/patches/", patches+"/", "/etc/twok/", dir+"/")
			env := append(os.Environ(), "HOME="+dir, "KUBECONFIG=")
			block := lab.ManualCommands(t, "pods.md", "kubectl patch --local")
			shell(t, kubectl, dir, env, there.Replace(block))
		}
		made, err := os.ReadFile(manifest)
		if err != nil {
			t.Fatal(err)
		}
		var pod struct{ Spec podSpec }
		if err := yaml.Unmarshal(made, &pod); err != nil {
			t.Fatal(err)
		}
		specs[i] = pod.Spec
	}
	p := newPair(t, &lab.TLS{
		CA: in(0, "ca.crt"), Cert: in(0, "peer.crt"), Key: in(0, "peer.key"),
		AgentCert: in(0, "healthcheck-client.crt"), AgentKey: in(0, "healthcheck-client.key"),
	}, names[:]...)
	p.mode = "twok-settings/settings"
	both := fmt.Sprintf("%s=https://%s,%s=https://%s",
		names[0], p.sites[0].toPeer, names[1], p.sites[1].toPeer)
	for i, s := range p.sites {
		ip := fmt.Sprintf("192.0.2.%d", i+1)
		m := p.pod(s.name, specs[i],
			// The second member joins the cluster of the first; here they begin together.
			"--initial-cluster="+s.name+"=https://"+ip+":2380", "--initial-cluster="+both,
			"-advertise-client-urls=https://"+ip+":2379", "-advertise-client-urls=https://"+s.toClient,
			"-advertise-peer-urls=https://"+ip+":2380", "-advertise-peer-urls=https://"+s.toPeer,
			ip+":2379", lab.FreeAddress(t), "127.0.0.1:2379", s.client,
			ip+":2380", s.peer, "127.0.0.1:2381", lab.FreeAddress(t),
			"127.0.0.1:7380", s.health, "0.0.0.0:7380", s.health, ":7380", s.health)
		p.must(os.CopyFS(filepath.Join(m.dir, "etcd-certs"), os.DirFS(filepath.Join(pki[i], "etcd"))))
		for file, text := range p.files["Secret/twok-arbiter"] {
			m.write("twok-settings", strings.Replace(file, "cert.pem", "ca.pem", 1), text) // it is its own CA
		}
		m.write(p.mode, "arbiter", "https://"+p.arbiter+"/control-plane")
		m.write(p.mode, "mode", "observe")
		m.start()
		p.members[i] = m
	}
	live := func(when string) {
		lab.Until(t, "no liveness probe fails "+when, func() bool {
			return p.members[0].passes(alive) && p.members[1].passes(alive)
		})
	}
	live("at first")
	p.enforce()
	p.failover(func() { live("during the cut") })
	p.audit()
}

func copyFile(t *testing.T, from, to string) {
	t.Helper()
	b, err := os.ReadFile(from)
	if err == nil {
		err = errors.Join(os.MkdirAll(filepath.Dir(to), 0o700), os.WriteFile(to, b, 0o600))
	}
	if err != nil {
		t.Fatal(err)
	}
}
