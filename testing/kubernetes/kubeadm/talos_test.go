package kubeadm

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"twok/testing/lab"
	"twok/testing/lab/audit"
)

// docs/watcher.md#talos on two control-plane nodes that are arranged as Talos arranges them, and an
// idle worker.
func TestLikeTalos(t *testing.T) {
	c := newLikeTalos(t)
	selected, err := regexp.Compile(*plays)
	c.must(err)
	c.third.Eventually("twok check | grep 'no watcher responds on a, b, w'")
	c.step("helm install")
	c.third.Run(strings.TrimSpace(lab.ManualCommands(c, "watcher.md", "helm install")) +
		" --wait --set image=" + twokImage + ",etcd.directory=" + talosSecrets)
	c.third.Says("twok check", 1, "stay broken everywhere while a is lost")
	c.applyTranslator("localhost", "7445")
	c.passesCheck()
	c.third.Says("twok check --may-stop a", 1, "agents of both members of etcd are armed",
		"on a, b, w: the watcher can move", "until it has moved: Deployment probe/single", "may NOT go down")
	c.third.Says("twok watch --remove --kubeconfig .kube/config", 1, "still running")

	for _, mode := range []string{"off", "enforce"} {
		c.third.Run(c.helmUpgrade("mode=" + mode))
		for _, fault := range []string{"power", "partition", "reboot"} {
			if selected.MatchString(mode + "/" + fault) {
				c.playLikeTalos(mode, fault)
			}
		}
	}
	c.upgradeDuringLoss()
	c.watcherIsDown()
	c.uninstallDuringLoss()
}

func (c *cluster) helmUpgrade(values string) string {
	printed := strings.TrimSpace(lab.ManualCommands(c, "watcher.md", "mode=observe"))
	return strings.Replace(printed, "mode=observe", values, 1)
}

// upgradeDuringLoss leaves the publishers of the chart running.
func (c *cluster) upgradeDuringLoss() {
	c.step("helm upgrade while a is lost")
	c.third.Run(c.helmUpgrade("endpoints.enabled=true,endpoints.mode=enforce"))
	isPublished := func(node string, ready bool) {
		c.third.Eventually(fmt.Sprintf(
			"kubectl get endpointslice kubernetes-%s -o jsonpath={.endpoints[0].conditions.ready} | grep %t", node, ready))
	}
	isPublished("a", true)
	isPublished("b", true)
	began := time.Now()
	c.lose(c.a)
	isPublished("a", false)
	c.third.Eventually("kubectl get node a | grep NotReady")
	c.third.Run(strings.Replace(c.helmUpgrade("mode=observe"), " --wait", "", 1))
	c.third.Eventually(`kubectl get node b -o jsonpath={.metadata.annotations.twok/heartbeat} | grep observe | grep -v stopped`)
	c.heal()
	c.a.PowerOn()
	c.untilAllWork(time.Now())
	c.nodesAreReady(began)
	isPublished("a", true)
	c.third.Run(c.helmUpgrade("mode=enforce"))
	c.third.Eventually("kubectl get pods -A --show-labels >pods; ! grep -E 'twok/|Pending' pods")
	c.passesCheck()
}

// passesCheck follows the remedy for CoreDNS, which only kubeadm's watcher spreads.
func (c *cluster) passesCheck() {
	c.Helper()
	if remedy, code := c.third.Try("twok check 2>&1 | grep -o 'kubectl -n kube-system delete pod.*'"); code == 0 {
		c.third.Run(remedy)
	}
	c.third.Timeout = 6 * time.Minute
	c.third.Run(lab.ManualCommands(c, "watcher.md", "twok check --wait"))
}

// playLikeTalos keeps a away for 40 s. In that time only the watchers can bring its Deployment back.
func (c *cluster) playLikeTalos(mode, fault string) {
	c.step(mode + "/" + fault)
	c.restartKubelets()
	c.prepareLoss(c.a, c.a, c.b)
	pods := func() string { return c.podsOf("single") + c.podsOf("stateful") + c.podsOf("spread") }
	before, began := pods(), time.Now()
	o := c.measure(c.b, time.Minute, func() {
		if fault == "reboot" { // Talos ends the pods before etcd, and etcd does not hand over
			c.a.Run(`systemctl stop kubelet; pkill -f '^/bin/twok watch'
				while pgrep -f '^/bin/twok watch'; do sleep 0.1; done; pkill -x twok`)
		}
		c.cut("a", allSites)
		if fault != "partition" {
			c.a.PowerOff()
		}
		time.Sleep(40*time.Second - outageWindow)
	})
	acts := mode == "enforce"
	if s := o.services; s["single"].works != (acts && fault != "reboot") || acts && !(s["dns"].works && s["spread"].works) {
		c.Errorf("while a is away: %v", s)
	}
	if acts {
		c.expectSteered(o)
	} else if o.operatorExits == 0 {
		c.Error("the operator keeps its Lease without a watcher, so this play shows nothing")
	}
	c.heal()
	if !c.a.IsOn() {
		c.a.PowerOn()
	}
	back := time.Now()
	c.untilAllWork(back)
	c.Logf("FIGURE %s/%s: %v; all serve %v after the return", mode, fault, o, time.Since(back).Round(time.Second))
	c.nodesAreReady(began)
	c.kubectl("get pods -A --show-labels >pods; ! grep -E 'twok/|Pending' pods")
	c.third.Run("twok check --wait 5m")
	c.audit()
	if after := pods(); after != before {
		c.Errorf("the pods were %s, and are %s", before, after)
	}
}

// watcherIsDown has the real stall as its control.
func (c *cluster) watcherIsDown() {
	c.step("a has neither an apiserver nor a watcher")
	const notes = "kubectl get node a -o jsonpath={.metadata.annotations}"
	c.placeSinglePods(c.a)
	c.startClients(c.b)
	c.a.Run("pkill -STOP -f '^(/bin/twok watch|kube-apiserver)'")
	c.third.Eventually(notes + " | grep twok/challenge")
	time.Sleep(outageWindow)
	c.third.Run(notes + " >notes; ! grep twok/lost notes")
	c.third.Says("twok check", 1, "no watcher responds on a")
	c.a.Run("pkill -STOP -x containerd; pkill -CONT -f '^/bin/twok watch'")
	c.third.Eventually(notes + " | grep stalled")
}

func (c *cluster) uninstallDuringLoss() {
	c.step("helm uninstall while a is lost")
	c.third.Eventually("kubectl get pods -A -l twok/stand-in-for | grep single")
	c.lose(c.a)
	c.third.Eventually("kubectl --request-timeout 2s annotate --overwrite namespace probe takeover=over")
	// The Job's first pod goes to a, which is still ready.
	c.third.Says("kubectl cordon b\n"+strings.TrimSpace(lab.ManualCommands(c, "watcher.md", "helm uninstall"))+` &
		until kubectl get pods -A -l app.kubernetes.io/name=twok-remove -o wide | grep -w a; do sleep 1; done
		kubectl uncordon b; wait $!`, 0)
	c.heal()
	c.a.PowerOn()
	c.untilAllWork(time.Now())
	c.third.Eventually(`kubectl get -A nodes,pods,jobs,endpointslices,priorityclasses,clusterroles,roles,serviceaccounts -o yaml >all
		! grep -E '^ *(- key: )?twok/|TwokNodeLost|twok-(watch|stand-in|node-loss|remove|endpoints)' all`)
	for _, m := range c.members {
		m.Run("! nft list tables | grep twok")
	}
	logs := c.a.Run("cat /var/lib/audit/log") + c.b.Run("cat /var/lib/audit/log")
	if writes, err := audit.Check(logs, ""); err != nil || writes == 0 {
		c.Errorf("the audit of %d writes: %v", writes, err)
	}
}
