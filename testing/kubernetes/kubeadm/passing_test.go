package kubeadm

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"twok/testing/lab"
)

// passingFault takes the node b away for a while.
type passingFault struct {
	name string
	// movable says that b has a StatefulSet's pod whose volume a can use too.
	movable bool
	fenced  bool // in the mode enforce
	// restartAt is when the watcher of a is killed.
	restartAt time.Duration
	// bmcDelay is how long the BMC takes to switch b off. The link heals when it gets the command.
	bmcDelay time.Duration
	begin    func(*cluster, *lab.Machine)
	lasts    time.Duration
	boots    bool
}

func (c *cluster) cutOff(m *lab.Machine) { c.cut(m.Name, allSites) }

var passingFaults = []passingFault{
	{name: "a partition of 60 s", begin: (*cluster).cutOff, lasts: time.Minute,
		movable: true, fenced: true, restartAt: 22 * time.Second},
	{name: "a link that heals during the fence", begin: (*cluster).cutOff, lasts: 20 * time.Second,
		movable: true, fenced: true, restartAt: 25 * time.Second, bmcDelay: 20 * time.Second},
	{name: "a graceful reboot", begin: (*cluster).shutDown, lasts: 40 * time.Second, boots: true,
		movable: true, restartAt: 10 * time.Second},
	{name: "a partition of 10 s", begin: (*cluster).cutOff, lasts: 10 * time.Second,
		movable: true, restartAt: 10 * time.Second},
	{name: "a partition of 35 s", begin: (*cluster).cutOff, lasts: 35 * time.Second,
		restartAt: 17 * time.Second},
	{name: "a crash", begin: (*cluster).lose, lasts: 30 * time.Second, boots: true,
		restartAt: 12 * time.Second},
}

// Each fault passes by itself. It is played in the mode off, which is the control, and then in the
// mode enforce. Afterwards each workload serves, with its data, if it does so in the control.
func TestPassingFaults(t *testing.T) {
	c := newPair(t, currentRelease, false, false)
	c.prepare()
	c.startApplications(c.b)
	c.protectApplications()
	c.startEverydayWorkloads()
	c.a.Says("twok kubeadm check", 0, "local on b (its volume is local)", "hostpath on b (it has data in a hostPath)",
		"image on b (its image is not from a registry", "fencing would leave these pods down", "apps/bare", "apps/local-0")
	c.a.Says(strings.ReplaceAll(lab.ManualCommands(c, "tasks/reboot.md", "--may-stop"), "NODE", "b"), 1,
		"may NOT go down", "StatefulSet apps/local")
	c.a.Says("twok kubeadm check --may-stop a", 0, "may go down now")
	c.a.Says("kubectl --kubeconfig /run/twok-kubeadm/node-loss.conf get secrets -A", 1, "forbidden")
	for _, m := range c.controlPlane {
		m.Says(lab.ManualCommands(c, "tasks/fencing.md", "--power-on-command"), 0)
	}
	for _, f := range passingFaults {
		control := c.play(f, "off")
		got := c.play(f, "enforce")
		for _, name := range everydayServices {
			_, serves := got[name]
			if _, servesInControl := control[name]; !servesInControl {
				c.Errorf("%s: %s does not serve in the control, so nothing is shown", f.name, name)
			} else if !serves {
				c.Fatalf("%s: %s does not serve with its data, and does in the control", f.name, name)
			}
		}
	}
	c.auditStatefulSet()
}

// play returns how long after the end of the fault each workload served again, with its data.
func (c *cluster) play(f passingFault, mode string) map[string]time.Duration {
	what := f.name + ", mode " + mode
	c.step(what)
	c.placeEverydayWorkloads(f.movable)
	for _, m := range c.controlPlane {
		m.Run("twok kubeadm install --mode " + mode)
	}
	c.protected()
	data := c.everydayData()
	pods := c.everydayPods("app in (hostpath, image, local, bare, operated)")
	commands := c.timesSwitchedOff(c.b)
	stopBMC := c.runBMC(c.b, func() {
		if f.bmcDelay > 0 {
			c.heal()
			time.Sleep(f.bmcDelay)
			c.b.Says("curl -s 127.0.0.1:7380/health | head", 0, `"armed": false`)
		}
	})
	defer stopBMC()

	f.begin(c, c.b)
	began := time.Now()
	var restart sync.WaitGroup
	defer restart.Wait()
	restart.Go(func() {
		time.Sleep(f.restartAt)
		c.a.Run("kill -9 $(systemctl show -P MainPID twok-kubeadm)")
	})
	isFenced := f.fenced && mode == "enforce"
	time.Sleep(min(f.lasts, 30*time.Second))
	if !isFenced { // Kubernetes itself needs 40 s at least
		c.a.Says("kubectl --kubeconfig /run/twok-kubeadm/admin.conf wait --for condition=Ready --timeout 0 -n apps node/b pod/operated-b", 0)
	}
	time.Sleep(time.Until(began.Add(f.lasts)))
	if f.bmcDelay == 0 || !isFenced {
		c.heal()
	}
	if f.boots {
		c.b.PowerOn()
	}
	ended := time.Now()
	if isFenced {
		c.a.Run(fmt.Sprintf(`timeout 300 sh -c 'until journalctl -u twok-kubeadm --since @%d | grep -q powered-on; do sleep 1; done'`, began.Unix()))
	}
	served := c.awaitEverydayData(data, ended)
	stopBMC()
	c.isTidyAgain("after " + what)
	still := c.awaitEverydayData(data, time.Now())
	maps.DeleteFunc(served, func(name string, _ time.Duration) bool { _, has := still[name]; return !has })

	acts := c.acts(c.b, began)
	c.Logf("FIGURE %s: all serve after %v: %v\n%s", what,
		slices.Max(append(slices.Collect(maps.Values(served)), 0)), served, acts)
	if wasFenced := c.timesSwitchedOff(c.b) > commands; wasFenced != isFenced || mode == "off" && acts != "" {
		c.Errorf("%s: fenced %t, want %t, and no act in the mode off", what, wasFenced, isFenced)
	}
	if after := c.everydayPods("app in (hostpath, image, local, bare, operated)"); after != pods {
		c.Errorf("%s: the pods that cannot move were %s, and are %s", what, pods, after)
	}
	if moved := strings.Contains(c.podsOf("stateful"), " on a;"); f.movable && moved != isFenced {
		c.Errorf("%s: the StatefulSet's pod has moved: %t", what, moved)
	}
	return served
}
