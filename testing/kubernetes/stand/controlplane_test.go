package stand

import (
	"context"
	"debug/elf"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"time"

	"twok/build/image"
	"twok/testing/lab"
)

// controlPlane makes both nodes those of a control plane: static pods with the API server and the
// etcd that kubeadm makes, with the shipped patches. Each kubelet belongs to its own node's API
// server.
func (p *pair) controlPlane() {
	p.Helper()
	version, _, err := lab.KubernetesVersion(p.Context(), os.Stderr)
	p.must(err)
	program, err := lab.KubeAPIServer(p.Context(), os.Stderr)
	p.must(err)
	files := map[string]string{"/bin/kube-apiserver": program}
	if loader := p.loader(program); loader != "" {
		files[loader] = loader
	}
	p.must(image.Write(filepath.Join(p.Dir, "images", "kube-apiserver.tar"), image.Image{
		Name: "localhost/kube-apiserver:" + version, Command: []string{"/bin/kube-apiserver"},
		Files: map[string]map[string]string{runtime.GOARCH: files},
	}))
	etcd, err := lab.Etcd(p.Context(), Etcd, os.Stderr)
	p.must(err)
	kubeadm, err := lab.Kubeadm(p.Context(), os.Stderr)
	p.must(err)
	patches, err := filepath.Abs("../../../deploy/kubernetes/control-plane/kubeadm")
	p.must(err)

	token, err := os.ReadFile(p.token)
	p.must(err)
	cert, err := os.ReadFile(p.cert)
	p.must(err)
	p.members = map[string]member{}
	var members []string
	for _, site := range lab.Sites {
		members = append(members, site+"=https://"+p.Net.Host(site)+":2380")
	}
	for i, site := range lab.Sites {
		p.must(p.Lose(site))
		in := func(name string) string { return filepath.Join(p.Dir, site, "etc", name) }
		phase := func(certificates string, args ...string) {
			p.Helper()
			config := in("kubeadm.yaml")
			p.must(os.WriteFile(config, fmt.Appendf(nil, `apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
localAPIEndpoint: {advertiseAddress: %s}
nodeRegistration: {name: %s, criSocket: "unix:///run/none.sock"}
patches: {directory: %s}
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: %s
imageRepository: localhost
certificatesDir: %s
etcd: {local: {imageTag: %s}}
`, p.Net.Host(site), site, patches, version, certificates, etcd.Version), 0o600))
			args = append([]string{"init", "phase", "--config", config}, args...)
			cmd := exec.CommandContext(lab.Context(p), kubeadm, args...)
			cmd.Env = append(os.Environ(), "KUBEADM_INIT_DRYRUN_DIR="+in("kubernetes/manifests"))
			if out, err := cmd.CombinedOutput(); err != nil {
				p.Fatalf("%s: %v: %s", strings.Join(cmd.Args, " "), err, out)
			}
		}
		pki := in("kubernetes/pki")
		p.must(os.MkdirAll(filepath.Join(pki, "etcd"), 0o700))
		p.must(os.MkdirAll(in("kubernetes/manifests"), 0o700))
		if i > 0 { // `kubeadm join` brings them
			first := filepath.Join(p.Dir, lab.Sites[0], "etc/kubernetes/pki")
			for _, file := range []string{
				"ca.crt", "ca.key", "sa.key", "sa.pub",
				"front-proxy-ca.crt", "front-proxy-ca.key", "etcd/ca.crt", "etcd/ca.key",
			} {
				data, err := os.ReadFile(filepath.Join(first, file))
				p.must(err)
				p.must(os.WriteFile(filepath.Join(pki, file), data, 0o600))
			}
		}
		phase(pki, "certs", "all")
		for _, user := range []string{"kubelet", "super-admin"} {
			phase(pki, "kubeconfig", user, "--kubeconfig-dir", in("kubernetes"))
		}
		phase("/etc/kubernetes/pki", "etcd", "local", "--dry-run")
		phase("/etc/kubernetes/pki", "control-plane", "apiserver", "--dry-run")
		// The second member joins the cluster of the first; here they begin together.
		manifest := in("kubernetes/manifests/etcd.yaml")
		text, err := os.ReadFile(manifest)
		p.must(err)
		both := strings.Replace(string(text), "--initial-cluster="+members[i],
			"--initial-cluster="+strings.Join(members, ","), 1)
		p.must(os.WriteFile(manifest, []byte(both), 0o600))
		for name, text := range map[string]string{
			"settings/arbiter": p.url, "settings/mode": "enforce",
			"settings/trace": "/var/lib/etcd/trace", "token": string(token), "cert.pem": string(cert),
		} {
			p.must(os.MkdirAll(filepath.Dir(in("twok/"+name)), 0o700))
			p.must(os.WriteFile(in("twok/"+name), []byte(text), 0o600))
		}
		kubeconfig, err := os.ReadFile(in("kubernetes/kubelet.conf"))
		p.must(err)
		p.must(os.WriteFile(filepath.Join(p.Dir, site, "kubeconfig"), kubeconfig, 0o600))
		data := filepath.Join(p.Dir, site, "var/lib/etcd")
		p.members[site] = member{
			host: p.Net.Host(site), health: "127.0.0.1:7380",
			data: data, trace: filepath.Join(data, "trace"),
		}
		user := filepath.Join(pki, "etcd", "healthcheck-client")
		p.tls = &lab.TLS{
			CA: filepath.Join(pki, "etcd", "ca.crt"), AgentCert: user + ".crt", AgentKey: user + ".key",
		}
	}
	for _, site := range lab.Sites {
		p.must(p.Boot(site))
	}
}

// loader is the dynamic loader that a program names, if any. The programs of conda-forge need it,
// although they use no library.
func (p *pair) loader(program string) string {
	p.Helper()
	f, err := elf.Open(program)
	p.must(err)
	defer f.Close()
	for _, segment := range f.Progs {
		if segment.Type == elf.PT_INTERP {
			name, err := io.ReadAll(segment.Open())
			p.must(err)
			return strings.TrimRight(string(name), "\x00")
		}
	}
	return ""
}

// kubeWorks waits until a node's API server takes writes, and returns how long that took since
// then. It also waits until the kubelet has renewed its lease.
func (p *pair) kubeWorks(site string, since time.Time) time.Duration {
	p.Helper()
	lab.Eventually(p, "the API server of "+site+" takes writes", func(ctx context.Context) error {
		name := fmt.Sprint("at-", site, "-", time.Now().UnixNano())
		_, err := p.kube(ctx, site, "create", "configmap", name)
		return err
	})
	took := time.Since(since)
	lab.Eventually(p, "the node "+site+" is ready", func(ctx context.Context) error {
		out, err := p.kube(ctx, site, "get", "lease", site, "--namespace=kube-node-lease",
			"-o", "jsonpath={.spec.renewTime}")
		if err != nil {
			return err
		}
		if at, err := time.Parse(time.RFC3339, out); err != nil || at.Before(since) {
			return fmt.Errorf("its lease is of %s: %v", out, err)
		}
		_, err = p.kube(ctx, site, "wait", "--for=condition=Ready", "--timeout=1s", "node/"+site)
		return err
	})
	return took
}

// controlPlaneCut cuts the link between the two nodes, and empties one member.
func (p *pair) controlPlaneCut() {
	p.Helper()
	for _, site := range lab.Sites {
		p.kubeWorks(site, time.Now())
	}
	p.cut()
	cut := time.Now()
	p.lost = p.rec.Now()
	first := p.writes(p.lost)
	survivor := p.survivor()
	kubectl := p.kubeWorks(survivor, cut)
	p.heal()
	healed, since := time.Now(), p.rec.Now()
	whole := p.whole(since)
	returned := p.kubeWorks(lab.Other(survivor), healed)
	p.Logf("link cut: first write after %.1f s, kubectl after %.1f s", first.Seconds(), kubectl.Seconds())
	p.Logf("after its end both vote after %.1f s, kubectl at the returned node after %.1f s",
		whole.Seconds(), returned.Seconds())
	p.armed()
	p.loss("node lost, and back without etcd's data", func() {
		p.must(p.Lose("a"))
		p.must(os.RemoveAll(filepath.Join(p.members["a"].data, "member")))
	}, func() { p.must(p.Boot("a")) })
}

// stopControlPlane ends the static pods, as a person does who moves their manifests away.
func (p *pair) stopControlPlane(ctx context.Context) error {
	// The kubelets notice it at different times, and the member that is left would claim.
	for _, site := range lab.Sites {
		file := filepath.Join(p.Dir, site, "etc/twok/settings/mode")
		if err := os.WriteFile(file, []byte("off"), 0o600); err != nil {
			return err
		}
		p.health(site, "it is off", func(h health) bool { return h.Mode == "off" })
	}
	for _, pod := range []string{"kube-apiserver", "etcd"} {
		for _, site := range lab.Sites {
			file := filepath.Join(p.Dir, site, "etc/kubernetes/manifests", pod+".yaml")
			if err := os.Remove(file); err != nil {
				return err
			}
		}
	}
	return lab.Retry(ctx, "the members end", func(ctx context.Context) error {
		for _, site := range lab.Sites {
			if c, err := p.Net.Dial(ctx, site, p.members[site].health); err == nil {
				c.Close()
				return fmt.Errorf("the agent of %s runs", site)
			}
		}
		return nil
	})
}

// kube is kubectl at a node's own API server.
func (p *pair) kube(ctx context.Context, site string, args ...string) (string, error) {
	config := filepath.Join(p.Dir, site, "etc/kubernetes/super-admin.conf")
	args = append([]string{"--kubeconfig", config, "--request-timeout=2s"}, args...)
	return p.Kubectl(ctx, "", args...)
}
