package kubeadm

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"twok/testing/lab"
)

// The life of a cluster with two sites, from the installation to the removal.
func TestTwoSites(t *testing.T) {
	c := newCluster(t, currentRelease, false)
	c.stockLosesNode()
	c.prepare()
	before := c.snapshot()
	c.refusals(before)
	c.install(c.b, c.a, c.w)
	c.repeat()
	c.partition()
	c.loseNode(c.a)
	c.loseNode(c.b)
	c.reboot(c.a)
	c.backOff()
	c.coldStart()
	c.restore(c.saveFile)
	c.remove(before, c.w, c.a, c.b)
}

// What kubeadm does to a protected cluster.
func TestKubeadmCommands(t *testing.T) {
	c := newCluster(t, formerRelease, false)
	c.prepare()
	c.install(c.w, c.a, c.b)
	c.a.Says("twok kubeadm check", 0, "--restart-etcd")
	c.a.Says("twok kubeadm install --restart-etcd; "+joinsOnly, 0)
	c.protected()
	c.upgrade()
	c.a.Run(joinsOnly)
	c.b.Run(joinsOnly)
	c.renewCertificates()
	c.replaceNode(c.b)
	c.loseNode(c.a)
	c.grow()
	c.partialPartition("with twok")
	c.remove("", c.c, c.a, c.b, c.w)
	c.partialPartition("stock")
}

// IPv6, and a node that has the shipped patches and the proxy's static pod.
func TestIPv6(t *testing.T) {
	c := newCluster(t, currentRelease, true)
	c.prepare()
	c.followManifestsPage(c.b)
	before := c.snapshot()
	c.install(c.a, c.w, c.b)
	c.loseNode(c.a)
	c.loseNode(c.b)
	c.remove(before, c.b, c.a, c.w)
}

func page(c *cluster, text string) string { return lab.ManualCommands(c, "kubernetes.md", text) }

// pageLine is the line of the page's first block that begins so.
func pageLine(c *cluster, prefix string) string {
	for line := range strings.Lines(page(c, "twok kubeadm check --wait")) {
		if strings.HasPrefix(line, prefix) {
			return line
		}
	}
	c.Fatalf("docs/kubernetes.md has no command %q", prefix)
	return ""
}

// prepare starts the arbiter, and gives the nodes the package.
func (c *cluster) prepare() {
	c.step("the arbiter and the packages")
	c.joinToken = lastLine(c.third.Run("apt install ./twok_*.deb; twok service install arbiter --host arbiter.example"))
	for _, m := range c.members {
		m.Run("apt install ./twok_*.deb")
	}
}

// installCommand is that of the page, with the join token as its input.
func (c *cluster) installCommand() string {
	return lab.Pasting(c.joinToken, pageLine(c, "twok kubeadm install"))
}

// copyArbiterFiles is the way without the join token.
func (c *cluster) copyArbiterFiles(m *lab.Machine, ca, token string) {
	m.Put("/etc/twok/"+ca, []byte(c.third.Run("cat /etc/twok-arbiter/ca.pem")), 0o644)
	m.Put("/etc/twok/"+token, []byte(c.third.Run("cat /etc/twok-arbiter/token")), 0o600)
}

// nodeFiles shows what `twok kubeadm` may change on a node, but for the arbiter's two files
// and the line that stays in etcd's manifest.
const nodeFiles = `find /etc/kubernetes /etc/systemd /etc/twok /var/lib/twok* \( -type f -o -type l \) \
	! -name 'arbiter-*' ! -name 'discovered*' -printf '%p %m %u ' -exec sh -c 'grep -av -e --initial-cluster-state=existing $0 | sha256sum' {} \; 2>/dev/null | sort`

// snapshot has the files of all nodes, and the objects that `twok kubeadm` may change.
func (c *cluster) snapshot() (text string) {
	for _, m := range c.members {
		text += m.Name + ":\n" + m.Run(nodeFiles)
	}
	const show = ` -o jsonpath='{range .items[*]}{.metadata.name} {.metadata.labels} {.metadata.annotations} ` +
		`{.data} {.spec.trafficDistribution} {.endpoints[*].addresses}{"\n"}{end}'`
	return text + c.kubectl("get -n kube-system configmap kube-proxy kubeadm-config"+show) +
		heartbeatCount.ReplaceAllString(c.kubectl("get -n default services,endpointslices,nodes"+show), "")
}

// heartbeatCount is the part of a node's annotations that grows whenever the node is suspected.
var heartbeatCount = regexp.MustCompile(`\\"count\\":\d+`)

func (c *cluster) expectSnapshot(want string) {
	c.Helper()
	got := c.snapshot()
	// The apiservers need some seconds to fill the Service.
	for end := time.Now().Add(time.Minute); got != want && time.Now().Before(end); got = c.snapshot() {
		time.Sleep(2 * time.Second)
	}
	if got != want {
		c.Fatalf("files and objects were\n%s\nand are\n%s", want, got)
	}
}

func (c *cluster) refusals(before string) {
	c.step("what is refused changes nothing")
	install := c.installCommand()
	c.third.Says("twok kubeadm install", 1, "not a node of a kubeadm cluster")
	c.a.Says("twok kubeadm check", 1, "NOT protected", "instead of the proxy", "two voters and no agent")
	c.a.Says("twok kubeadm install", 2, "needs --arbiter")
	c.a.Says("twok kubeadm install --arbiter https://arbiter.example:1/x", 1, "nothing was installed")
	c.a.Says("twok kubeadm install --arbiter https://arbiter.example:7379/x", 1, "no /etc/twok/arbiter-token")
	c.a.Says(lab.Pasting(c.joinToken, "twok kubeadm install --join --print"), 0,
		"twok-proxy.service", "TWOK_TAKEOVER=live", "Nothing was changed")
	c.a.Says("twok kubeadm remove", 0)

	c.step("a step that does not come up is taken back")
	c.a.Put("/run/systemd/system/twok-agent.service.d/fail.conf",
		[]byte("[Service]\nExecStart=\nExecStart=/bin/false\n"), 0o644)
	c.a.Says(install, 1, "rolling back: point /etc/kubernetes/kubelet.conf", "twok-agent.service has exited")
	c.a.Run("rm -r /run/systemd/system/twok-agent.service.d; systemctl reset-failed")
	c.expectSnapshot(before)

	c.step("an installation is killed")
	c.w.Says(`twok kubeadm install --join & until grep -q 7445 /etc/kubernetes/kubelet.conf; do sleep 0.01; done; kill -9 $!`, 0)
}

// install runs the page's command on these nodes, with zones.
func (c *cluster) install(nodes ...*lab.Machine) {
	c.step("twok kubeadm install")
	etcds := c.a.Run("pidof etcd") + c.b.Run("pidof etcd")
	c.observe("install", c.members, 0, func() {
		for _, m := range nodes {
			m.Says(c.installCommand(), 0, "twok is installed on this node")
		}
		c.protected()
	})
	c.observe("install --endpoints", c.members, 0, func() {
		for _, m := range nodes {
			m.Says(page(c, "twok kubeadm install --endpoints"), 0)
		}
		c.protected()
	})
	if now := c.a.Run("pidof etcd") + c.b.Run("pidof etcd"); now != etcds {
		c.Errorf("etcd was the processes %q, and is %q", etcds, now)
	}
	c.a.Says("twok kubeadm check", 0, "new connections go to the apiserver of their zone", "the agent is armed")
	c.a.Says("kubeadm token create --print-join-command", 0, "kubeadm join api.example:6443")
}

// protected waits until the page's check passes on each node, and logs what that has waited for.
func (c *cluster) protected() {
	c.Helper()
	for _, m := range c.members {
		since := time.Now()
		out, code := m.Try(pageLine(c, "twok kubeadm check"))
		if code != 0 {
			c.Fatalf("%s is not protected:\n%s", m.Name, out)
		}
		if waits := checkWaits.FindAllString(out, -1); waits != nil {
			c.Logf("%s is protected after %v:\n%s", m.Name, time.Since(since).Round(time.Second), strings.Join(waits, "\n"))
		}
	}
}

var checkWaits = regexp.MustCompile(`(?m)^waiting for these checks.*`)

func (c *cluster) repeat() {
	c.step("a repeated installation restarts nothing")
	const pids = "pidof twok kubelet kube-proxy kube-apiserver kube-controller-manager kube-scheduler etcd; " + nodeFiles
	before := c.a.Run(pids)
	c.a.Says("twok kubeadm install --json", 0, `"role": "control-plane"`)
	if after := c.a.Run(pids); after != before {
		c.Errorf("before:\n%s\nafter:\n%s", before, after)
	}
	c.w.Says("twok kubeadm check --json", 0, `"ok": true`, `"role": "worker"`)
	c.w.Says("twok service remove proxy", 1, "the kubelet needs this proxy")
	c.w.Says("dpkg -r twok", 1, "twok kubeadm remove")
	c.w.Run("echo twok install | dpkg --set-selections")
	c.w.Says(fmt.Sprintf("exec 3<>/dev/tcp/%s/6443; twok kubeadm check 3<&-", c.net.Host("b")), 0,
		"these programs bypass the proxy: bash")
	c.w.Says("curl -s 127.0.0.1:7383/metrics", 0, `twok_kubeadm_check_failed{check="kubelet"} 0`)
}

// outageWindow is longer than a controller needs to give up its lease and exit.
const outageWindow = 25 * time.Second

func (c *cluster) others(m *lab.Machine) (nodes []*lab.Machine) {
	for _, o := range c.members {
		if o != m {
			nodes = append(nodes, o)
		}
	}
	return nodes
}

func (c *cluster) otherOfPair(m *lab.Machine) *lab.Machine {
	if m == c.a {
		return c.b
	}
	return c.a
}

// survive expects that these nodes work again after a fault, and that no controller of the
// surviving control-plane node exits.
func (c *cluster) survive(what string, survivor *lab.Machine, nodes []*lab.Machine, fault func()) {
	c.Helper()
	c.step(what)
	processes := func() string {
		if survivor == c.patched { // the shipped patches take over by a restart of etcd
			return c.controllers(survivor)
		}
		return c.controllers(survivor) + survivor.Run("pidof etcd")
	}
	before := processes()
	if gap := c.observe(what, nodes, outageWindow, fault); gap >= outageWindow {
		c.Fatal("a pod or kubectl has not worked again")
	}
	if after := processes(); after != before {
		c.Errorf("controllers and etcd of %s were the processes %q, and are %q", survivor.Name, before, after)
	}
}

// recovers waits until all is as before a fault.
func (c *cluster) recovers(what string) {
	c.Helper()
	since := time.Now()
	c.protected()
	c.Logf("FIGURE %s: protected again after %v", what, time.Since(since).Round(time.Second))
	c.works(time.Now(), c.members...)
	c.nodesAreReady(since)
	c.audit()
}

func (c *cluster) stockLosesNode() {
	c.step("stock Kubernetes loses b")
	gap := c.observe("stock, b is cut off", c.others(c.b), 15*time.Second, func() { c.cut("b", allSites) })
	if gap < 14*time.Second {
		c.Errorf("two members without twok have written after %v", gap)
	}
	c.heal()
	c.works(time.Now(), c.members...)
}

func (c *cluster) partition() {
	survivor, nodes := c.b, []*lab.Machine{c.b}
	if strings.Contains(c.a.Run("curl -s 127.0.0.1:7380/health"), `"role": "leading"`) {
		survivor, nodes = c.a, c.others(c.b)
	}
	c.survive("a partition between the sites", survivor, nodes, func() { c.cut("a w", "b") })
	survivor.Says("twok kubeadm check", 1, "leads alone")
	survivor.Says("twok kubeadm remove", 1, "needs its agents")
	c.otherOfPair(survivor).Says("twok kubeadm check", 1, "nothing until the etcd check passes")
	c.w.Eventually("twok kubeadm check | grep 'apiservers are not ready'")
	c.heal()
	c.recovers("after the partition")
}

func (c *cluster) loseNode(m *lab.Machine) {
	c.survive(m.Name+" loses its power", c.otherOfPair(m), c.others(m), func() { c.lose(m) })
	c.heal()
	m.PowerOn()
	c.recovers("after the boot of " + m.Name)
}

// joinsOnly fails if etcd runs with flags that would found a cluster on an empty disk.
const joinsOnly = "grep -a -e --initial-cluster-state=existing /proc/$(pidof etcd)/cmdline"

func (c *cluster) reboot(m *lab.Machine) {
	other := c.otherOfPair(m)
	c.survive(m.Name+" shuts down", other, c.others(m), func() { c.shutDown(m) })
	other.Says("curl -s 127.0.0.1:7380/health", 0, `"reason": "handed-over"`)
	c.heal()
	m.PowerOn()
	c.recovers("after the reboot of " + m.Name)
	m.Run(joinsOnly)
}

// backOff has the kubelet of a cut-off node wait for 80 s before it starts etcd and the apiserver
// again, as it does after some minutes of a real partition.
func (c *cluster) backOff() {
	c.step("the kubelet's back-off")
	c.cut("b", "a w")
	c.cut("b", "third")
	c.a.Eventually(`curl -s 127.0.0.1:7380/health | grep '"role": "alone"'`)
	c.must(c.net.Heal("b", "third"))
	c.b.Run(`waits() { journalctl -u kubelet | grep -q "back-off 1m20s restarting failed container=$1"; }
	until waits etcd && waits kube-apiserver; do
		pkill -9 -x etcd || true
		pkill -9 -x kube-apiserver || true
		sleep 2
	done`)
	c.heal()
	c.recovers("after a back-off of 80 s")
	c.b.Says("journalctl -o cat -u 'twok-*' | grep back-off", 0,
		"ended the kubelet's back-off for etcd", "back-off for the apiserver")
}

func (c *cluster) coldStart() {
	c.step("a cold start")
	for _, m := range c.members {
		m.PowerOff()
	}
	for _, m := range c.members {
		m.PowerOn()
	}
	c.recovers("after the cold start")
}

// remove runs the page's command on these nodes. An empty snapshot is not compared.
func (c *cluster) remove(before string, nodes ...*lab.Machine) {
	c.step("twok kubeadm remove")
	since := time.Now()
	for _, m := range nodes {
		m.Says(page(c, "twok kubeadm remove"), 0, "twok is removed from this node")
		c.works(time.Now(), c.members...)
	}
	for _, m := range c.members {
		gap := longestGap(c.acks(m, "probe"), since)
		c.Logf("FIGURE remove; longest gap of the pod at %s: %v", m.Name, gap)
		if gap >= outageWindow {
			c.Errorf("the pod at %s had no API while an apiserver restarted", m.Name)
		}
	}
	if before != "" {
		c.expectSnapshot(before)
	}
	for _, m := range c.members {
		if units := m.Run("ls /etc/systemd/system"); strings.Contains(units, "twok") {
			c.Errorf("%s still has\n%s", m.Name, units)
		}
	}
	members := c.a.Run("cd /etc/kubernetes/pki/etcd; curl -sSg --cacert ca.crt --cert peer.crt --key peer.key https://" +
		c.address(c.a, "2379") + "/v3/cluster/member/list -d {}")
	if strings.Count(members, "peerURLs") != len(c.controlPlane) || strings.Contains(members, "isLearner") {
		c.Errorf("etcd's members are %s", members)
	}
	c.nodesAreReady(time.Now())
	c.audit()
}
