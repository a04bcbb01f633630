package kubeadm

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"twok/testing/lab"
	"twok/testing/lab/audit"
)

// Applications on a pair without zones, and then on three sites.
func TestApplications(t *testing.T) {
	c := newPair(t, currentRelease, false, false)
	c.prepare()
	c.startApplications(c.a)
	before := c.snapshot()
	c.protectApplications()
	for _, m := range c.controlPlane {
		c.loseSite("loses its power", c.otherOfPair(m), c.lose, m)
	}
	for _, m := range c.controlPlane {
		c.loseSite("is cut off", c.otherOfPair(m), func(m *lab.Machine) { c.cut(m.Name, allSites) }, m)
	}
	c.blip(c.a) // TestPassingFaults has these two for b
	c.rebootWithApplications(c.a)
	c.fenceFails()
	c.virtualAddress()
	c.auditStatefulSet()
	c.remove(before, c.a, c.b)
	c.kubectl("get -n kube-system clusterroles,clusterrolebindings,serviceaccounts,priorityclasses >roles; ! grep twok roles")
	if events := c.kubectl("get events --field-selector source=twok-kubeadm -o name"); events != "" {
		t.Errorf("these are left: %s", events)
	}
}

// A site with a control-plane node and a worker is lost, of three. What loses no node comes first.
func TestApplicationsOnThreeSites(t *testing.T) {
	c := newCluster(t, currentRelease, false)
	c.c = c.boot("c", currentRelease)
	c.join(c.c, true)
	c.prepare()
	c.startApplications(c.w)
	c.protectApplications()
	c.losesNoNode("a partial partition", func() { c.cut("a w", "b") })
	c.losesNoNode("a crash of etcd", func() { c.b.Run("pkill -9 -x etcd") })
	c.losesNoNode("a worker that is cut off alone", func() { c.cut("w", allSites) })
	c.moveEtcdLeader(c.a) // the partial partition has moved it away
	c.loseSite("is cut off with its worker", c.b, func(m *lab.Machine) { c.cut(m.Name, "b c third") }, c.a, c.w)
	c.startLate(c.b)
	c.auditStatefulSet()
}

// startLate restarts the whole cluster. The node with the StatefulSet's pod is late, and keeps it.
func (c *cluster) startLate(late *lab.Machine) {
	c.step("a restart of the whole cluster, with a late node")
	c.placeSinglePods(late)
	before, began := c.podsOf("stateful"), time.Now()
	for _, m := range c.members {
		m.PowerOff()
	}
	for _, m := range c.others(late) {
		m.PowerOn()
	}
	c.kubectl("get node " + late.Name + " -o yaml | grep twok/lost")
	time.Sleep(outageWindow)
	late.PowerOn()
	c.isTidyAgain("after the restart")
	if acts := c.acts(late, began); c.podsOf("stateful") != before || strings.Contains(acts, `"act":"fence"`) {
		c.Errorf("%s was fenced, or has lost its pod:\n%s", late.Name, acts)
	}
}

// protectApplications installs by the pages, with a fence command and without --endpoints.
func (c *cluster) protectApplications() {
	c.step("twok kubeadm install, with a fence command")
	c.installTools(c.third)
	for _, m := range c.controlPlane {
		c.installTools(m)
	}
	c.a.Says("twok kubeadm check", 1, "all ready CoreDNS replicas are on a", "wait for their node to return: StatefulSet probe/stateful")
	c.startBMCs(c.members...)
	for _, m := range c.members {
		m.Says(c.installCommand(), 0)
		m.Says(lab.ManualCommands(c, "tasks/fencing.md", "--fence-command"), 0)
	}
	c.a.Says("twok kubeadm install --fence-command '/usr/local/sbin/fence-node --off'", 2, "takes no arguments")
	c.protected()
	single := "until it has moved: Deployment probe/single"
	if c.w != nil {
		single = "would not move soon: Deployment probe/single on w (it is on a worker"
	}
	c.a.Says("twok kubeadm check", 0, "CoreDNS is on more than one node",
		"fencing would leave these pods down", single)
}

// acts has what the watchers have done about a node since then.
func (c *cluster) acts(m *lab.Machine, since time.Time) (text string) {
	for _, o := range c.controlPlane {
		if o.IsOn() {
			text += o.Run(fmt.Sprintf(`journalctl -o cat -u twok-kubeadm --since @%d | grep '"node":"%s","act"' || true`,
				since.Unix(), m.Name))
		}
	}
	return text
}

// outage is the table of docs/testing.md for one fault.
type outage struct {
	services      map[string]service
	api           time.Duration
	operatorExits int
}

func (o outage) String() string {
	s := o.services
	return fmt.Sprintf("API %v, Service %v, DNS %v (longest gap %v), Deployment %v, StatefulSet %v, "+
		"idle connection ended %v, exits of the operator %d", o.api, s["spread"].lastFailure, s["dns"].lastFailure,
		s["dns"].longestGap, s["single"].lastFailure, s["stateful"].lastFailure, s["idle"].lastFailure, o.operatorExits)
}

// measure waits after a fault until the calls of some kinds work again at the survivor.
func (c *cluster) measure(survivor *lab.Machine, patience time.Duration, fault func(), kinds ...string) (o outage) {
	c.Helper()
	exits := c.operatorExits(survivor)
	began := time.Now()
	fault()
	time.Sleep(outageWindow)
	o.services = c.untilWork(began, patience, kinds...)
	o.api = longestGap(c.acks(survivor, "probe"), began)
	o.operatorExits = c.operatorExits(survivor) - exits
	return o
}

// loseSite expects that all applications go on at the survivor, sooner than Kubernetes would evict.
// The first node of the site has the leaders, and the last one the single pods.
func (c *cluster) loseSite(what string, survivor *lab.Machine, fault func(*lab.Machine), site ...*lab.Machine) outage {
	what = site[0].Name + " " + what
	c.step(what)
	host := site[len(site)-1]
	c.prepareLoss(site[0], host, survivor)
	spread, began := c.podsOf("spread"), time.Now()
	stop := c.runBMC(host, func() {})
	defer stop()
	o := c.measure(survivor, 3*time.Minute, func() {
		for _, m := range site {
			fault(m)
		}
	}, "dns", "spread", "single", "stateful")
	stop()
	c.Logf("FIGURE %s: %v", what, o)
	c.expectSteered(o)
	for _, m := range site {
		acts := c.acts(m, began)
		c.Log(acts)
		fences := strings.Count(acts, `"act":"fence"`)
		events := []string{"NodeLost", "PodsMarked"}
		if m == host {
			events = append(events, "Fenced", "twok/lost:NoSchedule", "out-of-service=twok:NoSchedule")
		}
		if m == host && (fences != 1 || m.IsOn()) || m != host && fences != 0 {
			c.Errorf("%s was fenced %d times, and the StatefulSet's pod was on %s", m.Name, fences, host.Name)
		}
		survivor.Says("kubectl --kubeconfig /run/twok-kubeadm/admin.conf describe node "+m.Name, 0, events...)
		survivor.Says("curl -s 127.0.0.1:7383/metrics", 0, `twok_kubeadm_node_lost{lost_node="`+m.Name+`"} 1`)
	}
	c.heal()
	for _, m := range site {
		c.setPower(m, "1")
		if !m.IsOn() {
			m.PowerOn()
		}
	}
	c.isTidyAgain("after " + what)
	if after := c.podsOf("spread"); after != spread {
		c.Errorf("the pods that can run nowhere else were %s, and are %s", spread, after)
	}
	return o
}

// isTidyAgain waits until no Node shows a loss, and CoreDNS is spread.
func (c *cluster) isTidyAgain(what string) {
	c.Helper()
	c.recovers(what)
	c.kubectl("get nodes -o yaml >nodes; ! grep -E 'twok/lost|twok/unreached|twok/challenge|out-of-service' nodes")
	c.kubectl("get pods -A --show-labels >pods; ! grep -E 'twok/|Pending' pods")
	logs := ""
	for _, m := range c.controlPlane {
		m.Eventually("! nft list tables | grep twok")
		logs += m.Run("cat /var/lib/audit/log")
	}
	if writes, err := audit.Check(logs, ""); !c.ranRelease && (err != nil || writes == 0) {
		c.Errorf("%s, the audit of %d writes: %v", what, writes, err)
	}
}

// blip cuts a node off for longer than a takeover and the verdict need, and shorter than --evict-after.
func (c *cluster) blip(m *lab.Machine) {
	c.step("a blip of " + m.Name)
	survivor := c.otherOfPair(m)
	c.prepareLoss(m, m, survivor)
	pods := func() string { return c.podsOf("single") + c.podsOf("stateful") + c.podsOf("spread") }
	before, began := pods(), time.Now()
	o := c.measure(survivor, 2*time.Minute, func() {
		c.cut(m.Name, allSites)
		time.Sleep(12 * time.Second)
		c.heal()
	}, "dns", "spread", "single", "stateful")
	c.Logf("FIGURE a blip of 12 s: %v\n%s", o, c.acts(m, began))
	c.isTidyAgain("after the blip")
	if after := pods(); after != before || strings.Contains(c.acts(m, began), `"act":"fence"`) {
		c.Errorf("it was fenced, or the pods were %s, and are %s", before, after)
	}
}

func (c *cluster) rebootWithApplications(m *lab.Machine) {
	c.step("a reboot of " + m.Name)
	survivor := c.otherOfPair(m)
	c.prepareLoss(m, m, survivor)
	before, began := c.podsOf("stateful")+c.podsOf("single"), time.Now()
	o := c.measure(survivor, 3*time.Minute, func() { c.shutDown(m) }, "dns", "spread")
	c.Logf("FIGURE a reboot: %v", o)
	if acts := c.acts(m, began); !strings.Contains(acts, `"act":"spare"`) || strings.Contains(acts, `"act":"fence"`) {
		c.Errorf("want no fence in a hand-over:\n%s", acts)
	}
	c.heal()
	m.PowerOn()
	c.isTidyAgain("after the reboot")
	if after := c.podsOf("stateful") + c.podsOf("single"); after != before {
		c.Errorf("the single pods were %s, and are %s", before, after)
	}
}

// fenceFails has a BMC that does not answer. The StatefulSet waits for a person, who follows the check.
func (c *cluster) fenceFails() {
	c.step("the fence command fails")
	c.prepareLoss(c.a, c.a, c.b)
	c.third.Run("systemctl stop bmc-a")
	c.measure(c.b, 3*time.Minute, func() { c.cut("a", allSites) }, "dns", "spread", "single")
	const admin = "export KUBECONFIG=/run/twok-kubeadm/admin.conf; "
	remedy := c.b.Eventually("twok kubeadm check 2>&1 | grep -o 'kubectl taint.*'")
	c.b.Says(admin+"kubectl get -n probe pod stateful-0", 0, "Running")
	c.a.PowerOff()
	c.b.Run(admin + remedy)
	c.untilAllWork(time.Now())
	c.heal()
	c.a.PowerOn()
	c.isTidyAgain("after the fence by hand")
}

func (c *cluster) losesNoNode(what string, fault func()) {
	c.step(what)
	began := time.Now()
	fault()
	time.Sleep(outageWindow)
	c.heal()
	c.isTidyAgain("after " + what)
	for _, m := range c.members {
		if acts := c.acts(m, began); acts != "" {
			c.Errorf("%s has lost %s:\n%s", what, m.Name, acts)
		}
	}
}

// virtualAddress follows the page's section on the cluster's address. The node that has the address
// is cut off from the other one and from the arbiter, and its keepalived goes on running.
func (c *cluster) virtualAddress() {
	c.step("keepalived")
	const address = "10.243.0.100"
	commands := strings.NewReplacer("eth0", "overlay", "192.0.2.10", address).
		Replace(lab.ManualCommands(c, "kubernetes.md", "vrrp_instance"))
	has := "ip address show dev overlay | grep " + address
	c.b.Run(commands)
	c.b.Eventually(has)
	c.a.Run(commands)
	c.a.Eventually("curl -sfk -m 1 https://" + address + ":6443/readyz && ! " + has)
	began := time.Now()
	c.cut("b", allSites)
	c.a.Eventually(has + " && curl -sfk -m 1 https://" + address + ":6443/readyz")
	c.Logf("FIGURE the virtual address has an API after %v", time.Since(began).Round(time.Second))
	c.b.Eventually("! " + has)
	c.heal()
	c.isTidyAgain("after the move of the address")
	c.a.Run(has)
	c.b.Run("! " + has)
	for _, m := range c.controlPlane {
		m.Run("systemctl disable --now keepalived")
	}
}

// BenchmarkLostNode is the table of docs/testing.md: a pair with twok, and stock Kubernetes with three
// control-plane nodes. The node with the leaders and the single pods loses its power.
func BenchmarkLostNode(b *testing.B) {
	report := func(b *testing.B, all []outage) {
		mean := func(unit string, of func(outage) float64) {
			sum := 0.0
			for _, o := range all {
				sum += of(o)
			}
			b.ReportMetric(sum/float64(len(all)), unit)
		}
		for _, kind := range []string{"spread", "dns", "single", "stateful"} {
			if all[0].services[kind].works {
				mean(kind+"-s", func(o outage) float64 { return o.services[kind].lastFailure.Seconds() })
			}
		}
		mean("api-s", func(o outage) float64 { return o.api.Seconds() })
		mean("operator-exits", func(o outage) float64 { return float64(o.operatorExits) })
	}
	b.Run("twok-two-nodes", func(b *testing.B) {
		c := newPair(b, currentRelease, false, false)
		c.prepare()
		c.startApplications(c.a)
		c.protectApplications()
		var all []outage
		for b.Loop() {
			m := c.controlPlane[len(all)%2]
			all = append(all, c.loseSite("loses its power", c.otherOfPair(m), c.lose, m))
		}
		report(b, all)
	})
	b.Run("twok-unlabelled", func(b *testing.B) {
		c := newPair(b, currentRelease, false, false)
		c.prepare()
		c.startApplications(c.a)
		c.protectApplications()
		c.kubectl("label namespace probe twok/failover-")
		var all []outage
		for b.Loop() {
			c.prepareLoss(c.a, c.a, c.b)
			all = append(all, c.measure(c.b, 10*time.Minute, func() { c.lose(c.a) }, "dns", "spread", "single"))
			b.Log(all[len(all)-1])
			c.heal()
			c.a.PowerOn()
			c.isTidyAgain("after the boot")
		}
		report(b, all)
	})
	// The other way to help pods that are connected to a dead node, in place of ending the connections.
	b.Run("published-proxy-port", func(b *testing.B) {
		c := newPair(b, currentRelease, false, false)
		c.prepare()
		c.startApplications(c.a)
		c.protectApplications()
		c.publishProxies()
		var all []outage
		for b.Loop() {
			c.prepareLoss(c.a, c.a, c.b)
			all = append(all, c.measure(c.b, 3*time.Minute, func() {
				c.lose(c.a)
				time.Sleep(30 * time.Second) // for the ping's timeout
			}, "dns", "spread", "single"))
			b.Log(all[len(all)-1])
			c.heal()
			c.a.PowerOn()
			c.recovers("after the boot")
		}
		report(b, all)
	})
	b.Run("stock-three-nodes", func(b *testing.B) {
		c := newPair(b, currentRelease, false, false)
		c.c = c.boot("c", currentRelease)
		c.join(c.c, true)
		c.installTools(c.b)
		c.startApplications(c.a)
		c.useOwnAPIServers()
		var all []outage
		for b.Loop() {
			c.prepareLoss(c.a, c.a, c.b)
			all = append(all, c.measure(c.b, 10*time.Minute, func() { c.lose(c.a) }, "dns", "spread", "single"))
			b.Log(all[len(all)-1])
			c.heal()
			c.a.PowerOn()
			c.untilWork(time.Now(), 5*time.Minute, "stateful")
		}
		report(b, all)
	})
}

// useOwnAPIServers stands for a load balancer that fails over at once, which is stock's best case.
func (c *cluster) useOwnAPIServers() {
	for _, m := range c.controlPlane {
		m.Run(fmt.Sprintf(`sed 's/.* api.example$/%s api.example/' /etc/hosts >hosts; cat hosts >/etc/hosts
			systemctl restart kubelet`, c.net.Host(m.Name)))
	}
	c.kubectl("delete pods -n kube-system -l k8s-app=kube-proxy")
	c.kubectl("rollout status -n kube-system daemonset/kube-proxy")
}

// publishProxies lets the Service lead to the proxies, in one zone, and keeps the watchers from
// steering and fencing.
func (c *cluster) publishProxies() {
	c.kubectl("label nodes --all topology.kubernetes.io/zone=one")
	for _, m := range c.controlPlane {
		m.Put("/etc/systemd/system/twok-kubeadm.service.d/test.conf",
			[]byte("[Service]\nRestrictAddressFamilies=\nRestrictAddressFamilies=~AF_NETLINK\n"), 0o644)
		m.Run("twok service install proxy --listen 0.0.0.0:7445; twok kubeadm install --endpoints --fence-command ''")
	}
	c.protected()
	for _, m := range c.controlPlane {
		m.Run("twok service install endpoints --port 7445")
	}
	c.kubectl("get endpointslices -o jsonpath='{.items[*].ports[*].port}' | grep '7445 7445'")
}
