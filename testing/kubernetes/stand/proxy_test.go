package stand

import (
	"context"
	"encoding/json"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"sigs.k8s.io/yaml"

	"twok/internal/proxy"
	"twok/testing/lab"
	"twok/testing/lab/behind"
	"twok/testing/lab/cluster"
)

// A kubelet at site b knows only its proxy. It starts static pods while no apiserver runs, and its
// Node stays Ready while the apiserver beside it has no quorum. The pods are the shipped ones.
func TestKubeletBehindProxy(t *testing.T) {
	if os.Getenv("TWOK_KUBERNETES") != "proxy" {
		t.Skip("needs a real kubelet: make check STEP=test-proxy-full")
	}
	s, ctx := &Stand{}, t.Context()
	must := (&pair{TB: t}).must
	t.Cleanup(func() { must(s.Close()) })
	must(s.prepareDirs(ctx, os.Stderr))
	must(s.images(ctx, os.Stderr))
	dir := filepath.Join(s.Dir, "cluster")
	must(os.Mkdir(dir, 0o755))
	c, err := cluster.New(ctx, cluster.Options{Dir: dir, Members: 3, Real: true, Log: os.Stderr})
	must(err)
	t.Cleanup(func() { must(c.Close()) })
	must(c.Start(lab.Context(t)))
	k := behind.NewControlPlane(t, c)

	node := filepath.Join(s.Dir, "b")
	read := func(file string) string {
		text, err := os.ReadFile(file)
		must(err)
		return string(text)
	}
	write := func(name, text string) string {
		file := filepath.Join(node, name)
		must(os.MkdirAll(filepath.Dir(file), 0o755))
		// The kubelet skips a manifest whose name begins with a dot.
		aside := filepath.Join(filepath.Dir(file), ".new")
		must(os.WriteFile(aside, []byte(text), 0o600))
		must(os.Rename(aside, file))
		return file
	}
	identity := k.Identity("system:node:b", "system:nodes")
	write("kubeconfig", "---\n"+k.Kubeconfig("127.0.0.1:7445", identity))
	write("etc/kubernetes/pki/ca.crt", read(k.CA))
	write("upper/var/lib/kubelet/pki/kubelet-client-current.pem", read(identity))
	must(writeNodeFiles(node, "b", c.Host("b"), "10.78.2.0/24"))
	t.Cleanup(func() {
		if log, err := os.ReadFile(filepath.Join(node, "kubelet.log")); t.Failed() {
			t.Logf("the end of the kubelet's log (%v):\n%s", err, log[max(0, len(log)-6000):])
		}
	})
	const shipped, servers = "../../../deploy/kubernetes/proxy/", "cp-a.example:6443,cp-b.example:6443,cp-c.example:6443"
	answers := func(proxy.Status) bool { return true }

	// The proxy runs before the kubelet, as under systemd. The static pod is that of Talos, on other
	// ports.
	service := behind.StartProxy(t, c, "b", 7445, "--servers", k.Servers())
	var talos struct {
		Machine struct{ Pods []json.RawMessage }
	}
	must(yaml.Unmarshal([]byte(strings.NewReplacer(servers, k.Servers(), "7445", "7455", "7446", "7456",
		"name: twok-proxy\n", "name: talos\n").Replace(read(shipped+"talos.yaml"))), &talos))
	write("etc/kubernetes/manifests/talos.yaml", string(talos.Machine.Pods[0]))
	booted := time.Now()
	_, err = c.Run("b", "node", nil, bootCommand(node)...)
	must(err)
	other := behind.ProxyAt(t, c, "b", 7455)
	other.Until("the kubelet starts a static pod without an apiserver", answers)
	t.Logf("a static pod answers %.1f s after the node's start", time.Since(booted).Seconds())
	if service.Metric(`refused_total{reason="no-server"}`) == 0 {
		t.Error("the kubelet has not tried its proxy")
	}

	service.Stop()
	write("etc/kubernetes/manifests/twok-proxy.yaml",
		strings.Replace(read(shipped+"twok-proxy.yaml"), servers, k.Addr("b"), 1))
	p := behind.ProxyAt(t, c, "b", 7445)
	p.Until("the kubelet starts its own proxy", answers)

	const grace = 25 * time.Second
	k.Start("c", "a", "b")
	controller, err := c.Run("c", "controllers", nil, "kube-controller-manager", "--leader-elect=false",
		"--controllers=node-lifecycle-controller", "--node-monitor-grace-period", grace.String(), "--kubeconfig",
		write("admin.conf", "---\n"+k.Kubeconfig(k.Addr("c"), k.Identity("admin", "system:masters"))))
	must(err)
	p.Until("it has discovered all", func(st proxy.Status) bool { return st.Ready && len(st.Servers) == 3 })
	other.Uses(k.Addr("b"))
	// ready is the Node's condition, and since when it holds.
	ready := func() (condition string) {
		lab.Eventually(t, "the Node is read", func(ctx context.Context) error {
			text, err := k.Request(ctx, "c", http.MethodGet, "/api/v1/nodes/b", "")
			if err != nil {
				return err
			}
			var n struct {
				Status struct {
					Conditions []struct{ Type, Status, LastTransitionTime string }
				}
			}
			err = json.Unmarshal([]byte(text), &n)
			for _, x := range n.Status.Conditions {
				if x.Type == "Ready" {
					condition = x.Status + " since " + x.LastTransitionTime
				}
			}
			return err
		})
		return condition
	}
	lab.Until(t, "the Node is Ready", func() bool { return strings.HasPrefix(ready(), "True") })
	k.Lead("a")
	p.Uses(k.Addr("b"))
	before := ready()

	must(c.Partition("a", "b"))
	time.Sleep(grace + 20*time.Second)
	p.Uses(k.Addr("c"))
	if after := ready(); after != before || p.Metric(`closed_total{reason="unready"}`) == 0 {
		t.Errorf("Ready was %s, and is %s; or no connection was closed", before, after)
	}

	// The controller does notice a kubelet that reaches nobody.
	must(c.Isolate("b"))
	lab.Until(t, "the Node is lost", func() bool { return strings.HasPrefix(ready(), "Unknown") })
	controller.End(syscall.SIGTERM, lab.WaitTimeout)
}
