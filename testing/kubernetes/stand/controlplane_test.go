package stand

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"

	"twok/build/image"
	"twok/testing/lab"
)

// controllers exit when they cannot renew their lease for ten seconds.
var controllers = []string{"kube-controller-manager", "kube-scheduler"}

// controlPlane makes both nodes those of a control plane: the static pods that kubeadm makes, with
// the shipped patches and settings. Each kubelet belongs to its own node's API server.
func (p *pair) controlPlane() {
	p.Helper()
	version, _, err := lab.KubernetesVersion(p.Context(), os.Stderr)
	p.must(err)
	program, err := lab.KubeAPIServer(p.Context(), os.Stderr)
	p.must(err)
	for _, name := range append(controllers, "kube-apiserver") {
		files := map[string]string{"/bin/" + name: filepath.Join(filepath.Dir(program), name)}
		loader, err := lab.Loader(program) // those of conda-forge need it, although they use no library
		p.must(err)
		if loader != "" {
			files[loader] = loader
		}
		p.must(image.Write(filepath.Join(p.Dir, "images", name+".tar"), image.Image{
			Name: "localhost/" + name + ":" + version, Command: []string{"/bin/" + name},
			Files: map[string]map[string]string{runtime.GOARCH: files},
		}))
	}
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
		patched := ""
		phase := func(certificates string, args ...string) {
			p.Helper()
			config := in("kubeadm.yaml")
			p.must(os.WriteFile(config, fmt.Appendf(nil, `apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
localAPIEndpoint: {advertiseAddress: %s}
nodeRegistration: {name: %s, criSocket: "unix:///run/none.sock"}
%s
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: %s
imageRepository: localhost
certificatesDir: %s
etcd: {local: {imageTag: %s}}
`, p.Net.Host(site), site, patched, version, certificates, etcd.Version), 0o600))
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
		for _, user := range []string{"kubelet", "super-admin", "controller-manager", "scheduler"} {
			phase(pki, "kubeconfig", user, "--kubeconfig-dir", in("kubernetes"))
		}
		manifest := in("kubernetes/manifests/etcd.yaml")
		phase("/etc/kubernetes/pki", "etcd", "local", "--dry-run")
		p.must(os.Rename(manifest, in("kubernetes/etcd-without-twok.yaml")))
		patched = "patches: {directory: " + patches + "}"
		phase("/etc/kubernetes/pki", "etcd", "local", "--dry-run")
		phase("/etc/kubernetes/pki", "control-plane", "all", "--dry-run")
		p.must(os.CopyFS(in("twok/settings"), os.DirFS(filepath.Join(patches, "../settings"))))
		// The second member joins the cluster of the first; here they begin together.
		text, err := os.ReadFile(manifest)
		p.must(err)
		both := strings.Replace(string(text), "--initial-cluster="+members[i],
			"--initial-cluster="+strings.Join(members, ","), 1)
		p.must(os.WriteFile(manifest, []byte(both), 0o600))
		for name, text := range map[string]string{
			"settings/arbiter": p.url, "settings/mode": "enforce",
			"settings/trace": "/var/lib/etcd/trace", "token": string(token), "ca.pem": string(cert),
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

// controlPlaneRounds is how often the link is cut, and how often a node is lost.
const controlPlaneRounds = 5

// controlPlaneOutage begins a fault, and returns how long kubectl had to wait at the site that goes
// on. No controller there may exit.
func (p *pair) controlPlaneOutage(begin, end func()) time.Duration {
	p.Helper()
	before := map[string][]int{}
	for _, site := range lab.Sites {
		p.kubeWorks(site, time.Now())
		lab.Until(p, "the controllers of "+site+" run", func() bool {
			before[site] = p.controllerPIDs(site)
			return len(before[site]) == len(controllers)
		})
	}
	p.armed()
	began := time.Now()
	begin()
	p.lost = p.rec.Now()
	p.writes(p.lost)
	survivor := p.survivor()
	took := p.kubeWorks(survivor, began)
	time.Sleep(time.Until(began.Add(19 * time.Second))) // a scheduler exits up to 7 s after its deadline
	if now := p.controllerPIDs(survivor); !slices.Equal(now, before[survivor]) {
		p.Errorf("the controllers of %s were the processes %v, and are %v", survivor, before[survivor], now)
	}
	end()
	p.whole(p.rec.Now())
	return took
}

func (p *pair) controllerPIDs(site string) (pids []int) {
	for _, name := range controllers {
		pids = append(pids, p.processes(site, name+"\x00")...)
	}
	return pids
}

// replaceManifest changes the static pod of one etcd, and waits until that member has handed over.
func (p *pair) replaceManifest() {
	p.Helper()
	text, err := os.ReadFile(filepath.Join(p.Dir, "a/etc/kubernetes/manifests/etcd.yaml"))
	p.must(err)
	changed := strings.Replace(string(text), "  labels:\n", "  labels:\n    upgraded: \"yes\"\n", 1)
	p.setManifest("a", []byte(changed))
	p.health("b", "a has handed over", func(h health) bool { return h.Reason == "handed-over" })
}

// controlPlaneCut cuts the link between the two nodes, loses a node, and empties one member.
func (p *pair) controlPlaneCut() {
	p.Helper()
	var cuts, losses []time.Duration
	for range controlPlaneRounds {
		cuts = append(cuts, p.controlPlaneOutage(p.cut, p.heal).Round(100*time.Millisecond))
	}
	p.Logf("link cut: kubectl create works after %v", slices.Sorted(slices.Values(cuts)))
	for i := range controlPlaneRounds {
		site := lab.Sites[i%2] // after the first round this is the leader's
		lose := func() { p.cut(); p.must(p.Lose(site)) }
		boot := func() { p.heal(); p.must(p.Boot(site)) }
		losses = append(losses, p.controlPlaneOutage(lose, boot).Round(100*time.Millisecond))
	}
	p.Logf("node lost: kubectl create works after %v", slices.Sorted(slices.Values(losses)))
	p.armed()
	p.pause("etcd's manifest replaced, as kubeadm upgrade does it", p.replaceManifest)
	p.armed()
	p.loss("node lost, and back without etcd's data", func() {
		p.must(p.Lose("a"))
		p.must(os.RemoveAll(filepath.Join(p.members["a"].data, "member")))
	}, func() { p.must(p.Boot("a")) })
}

// stopControlPlane ends the static pods, which have no agent any more.
func (p *pair) stopControlPlane(ctx context.Context) error {
	for _, pod := range append(controllers, "kube-apiserver", "etcd") {
		for _, site := range lab.Sites {
			file := filepath.Join(p.Dir, site, "etc/kubernetes/manifests", pod+".yaml")
			if err := os.Remove(file); err != nil {
				return err
			}
		}
	}
	return lab.Retry(ctx, "the members end", func(ctx context.Context) error {
		for _, site := range lab.Sites {
			if len(p.processes(site, "etcd\x00")) > 0 {
				return fmt.Errorf("the etcd of %s runs", site)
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
