package kubeadm

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"time"

	"twok/build/image"
	"twok/testing/lab"
)

// upgrade goes to the next minor release, which also brings the next one of etcd.
func (c *cluster) upgrade() {
	c.step("kubeadm upgrade")
	for _, m := range c.members { // there is no registry, and kube-proxy's rollout does not wait for a node's upgrade
		c.getImages(m, currentRelease)
	}
	for _, m := range []*lab.Machine{c.a, c.b, c.w} {
		command := "kubeadm upgrade node"
		if m == c.a {
			command = "kubeadm upgrade apply --yes " + c.version(currentRelease) +
				" --ignore-preflight-errors CoreDNSUnsupportedPlugins,CoreDNSMigration" // no registry has its digest
		}
		c.getPrograms(m, currentRelease)
		since := time.Now()
		m.Says(command+allowCgroupV1(), 0)
		m.Run("systemctl restart kubelet")
		c.Logf("FIGURE %s took %v; longest gap of the worker's pod: %v", command,
			time.Since(since).Round(time.Second), longestGap(c.acks(c.w, "probe"), since))
		c.protected()
	}
	c.kubectl("rollout status -n kube-system daemonset/kube-proxy")
	c.recovers("after the upgrade") // kubeadm has written the ConfigMap kube-proxy anew
	c.b.Says("twok status; grep reconciler /etc/kubernetes/manifests/kube-apiserver.yaml", 0, " 3.7.")
	c.b.Says("journalctl -o cat -u twok-kubeadm", 0, "restarted kube-proxy")
}

func (c *cluster) renewCertificates() {
	c.step("kubeadm certs renew")
	c.a.Run("kubeadm certs renew all")
	c.a.Eventually("grep -qF \"$(grep client-key-data /etc/kubernetes/admin.conf)\" /run/twok-kubeadm/admin.conf")
	c.protected()
}

// replaceNode leaves twok on the node through `kubeadm reset`.
func (c *cluster) replaceNode(m *lab.Machine) {
	c.step("kubeadm reset and join of " + m.Name)
	c.observe("kubeadm reset", c.others(m), 10*time.Second, func() {
		m.Says("kubeadm reset --force", 0)
		c.kubectl("delete node " + m.Name)
	})
	m.Says("twok kubeadm check", 1, "not a node of a kubeadm cluster")
	c.a.Says("twok kubeadm check", 1, "leads alone")
	c.join(m, true)
	m.Eventually(`curl -s 127.0.0.1:7383/metrics | grep 'check_failed{check="kubelet"} 1'`)
	m.Says("twok kubeadm check", 1, "to do: twok kubeadm install")
	m.Says("twok kubeadm install", 0)
	c.recovers("after the join")
}

// grow joins a third control-plane node, whose kube-proxy must work before it has twok.
func (c *cluster) grow() {
	c.c = c.boot("c", currentRelease)
	c.join(c.c, true)
	c.works(time.Now(), c.c)
	c.a.Says("twok kubeadm check", 1, "3 voters, which need twok leader", "twok is not installed on c")
	c.c.Run("apt install ./twok_*.deb")
	for _, m := range c.controlPlane {
		m.Says("twok kubeadm install --witness c", 0, "twok-leader.service runs")
	}
	c.a.Says("systemctl is-active twok-agent", 3)
	c.recovers("with three control-plane nodes")
}

// partialPartition cuts etcd's leader off from the other city. Both still reach the third place.
func (c *cluster) partialPartition(name string) {
	c.step("a partial partition, " + name)
	c.moveEtcdLeader(c.a)
	time.Sleep(10 * time.Second)
	gap := c.observe("partial partition, "+name, c.members, outageWindow, func() { c.cut("a w", "b") })
	if name != "stock" && gap >= outageWindow {
		c.Error("a pod or kubectl has not worked again")
	}
	c.heal()
	if name != "stock" {
		c.recovers("after the partial partition")
	}
}

// followManifestsPage gives a node the shipped patches and the proxy's static pod.
func (c *cluster) followManifestsPage(m *lab.Machine) {
	c.step("the shipped manifests on " + m.Name)
	c.patched = m
	dir := c.TempDir()
	c.must(os.WriteFile(dir+"/twok", []byte(m.Run("cat /usr/bin/twok")), 0o755))
	c.must(image.Write(dir+"/twok.tar", image.Image{Name: "localhost/twok:dev", Command: []string{"/bin/twok"},
		Files: map[string]map[string]string{runtime.GOARCH: {"/bin/twok": dir + "/twok"}}}))
	archive, err := os.ReadFile(filepath.Join(dir, "twok.tar"))
	c.must(err)
	m.Put("/root/twok.tar", archive, 0o644)
	m.Run(fmt.Sprintf(`ctr -n k8s.io images import twok.tar
		cd /usr/share/doc/twok/deploy/kubernetes
		mkdir -p /etc/twok
		cp -r control-plane/kubeadm /etc/twok/patches
		cp -r control-plane/settings /etc/twok
		sed 's/--servers=.*/--servers=%s,%s/' proxy/twok-proxy.yaml >/etc/kubernetes/manifests/twok-proxy.yaml`,
		c.address(c.a, "6443"), c.address(c.b, "6443")))
	m.Run(strings.ReplaceAll(lab.ManualCommands(c, "pods.md", "etcd-with-twok.yaml"),
		"/control-plane", "/my-pair"))
	m.Eventually("curl -s 127.0.0.1:7380/health | grep arbiter-misconfigured")
	c.works(time.Now(), c.members...) // although the arbiter's files are missing
	c.copyArbiterFiles(m, "ca.pem", "token")
	m.Eventually("curl -s 127.0.0.1:7380/health | grep record-missing; curl -sf 127.0.0.1:7446/readyz")
	m.Eventually(lab.ManualCommands(c, "pods.md", "--raw /readyz"))
	m.Run("echo enforce >/etc/twok/settings/mode")
	c.works(time.Now(), c.members...)
}
