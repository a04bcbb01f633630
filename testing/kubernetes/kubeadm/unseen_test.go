package kubeadm

import (
	"strings"
	"testing"
	"time"

	"twok/testing/lab"
)

// quietFault takes the applications of b away, and no probe of a sees that node fall silent.
type quietFault struct {
	name       string
	begin, end func(*cluster)
	says       string // the check lost-nodes
}

// The freezer stops processes as a disk does that hangs: their ports still take connections.
var freeze, thaw = freezerCommands()

func freezerCommands() (freeze, thaw string) {
	const stop, resume = "; kill -STOP $(pidof containerd)", "; kill -CONT $(pidof containerd)"
	if lab.HasCgroupV2() {
		const file = lab.CgroupRoot + "/kubepods.slice/cgroup.freeze"
		return "echo 1 >" + file + stop, "echo 0 >" + file + resume
	}
	const file = lab.CgroupRoot + "/freezer/kubepods/freezer.state"
	return "echo FROZEN >" + file + stop, "echo THAWED >" + file + resume
}

var quietFaults = []quietFault{
	{name: "b stalls", says: "stalled, although their ports respond: b",
		begin: func(c *cluster) { c.b.Run(freeze) },
		end:   func(c *cluster) { c.b.Run(thaw) }},
	{name: "both nodes lose power, and a returns", says: "lost: b",
		begin: func(c *cluster) { c.lose(c.b); c.a.PowerOff(); c.a.PowerOn() },
		end:   func(c *cluster) { c.heal(); c.b.PowerOn() }},
}

// quietFaultLasts is longer than a kubelet waits for its runtime, after which it reports its pods again.
const quietFaultLasts = 150 * time.Second

// Each fault is played in the mode off, which is the control, and then in the mode enforce. When b
// is back, each workload serves with its data.
func TestUnseenLosses(t *testing.T) {
	c := newPair(t, currentRelease, false, false)
	c.prepareQuietFaults()
	c.a.Says("twok kubeadm check", 0, "quota on b (its stand-in has not passed a dry run")
	for _, f := range quietFaults {
		c.playQuiet(f, "off")
		c.playQuiet(f, "enforce")
	}
}

func (c *cluster) prepareQuietFaults() {
	c.prepare()
	c.startApplications(c.b)
	c.protectApplications()
	c.startEverydayWorkloads()
	c.startClients(c.a)
}

func (c *cluster) playQuiet(f quietFault, mode string) {
	what := f.name + ", mode " + mode
	c.step(what)
	c.placeEverydayWorkloads()
	for _, m := range c.controlPlane {
		m.Run("twok kubeadm install --mode " + mode)
	}
	c.protected()
	c.untilAllWork(time.Now())
	data, pods, began := c.everydayData(), c.identities(false), time.Now()
	func() {
		f.begin(c)
		defer f.end(c) // a frozen process cannot be killed
		time.Sleep(time.Until(began.Add(quietFaultLasts)))
		s := c.services(began)
		c.Logf("FIGURE %s: API %v; Service %v; DNS %v; Deployment %v\n%s", what,
			longestGap(c.acks(c.a, "probe"), began), s["spread"], s["dns"], s["single"], c.acts(c.b, began))
		if mode == "enforce" {
			c.untilWork(began, quietFaultLasts+time.Minute, "spread", "dns", "single")
			c.a.Says("twok kubeadm check", 1, f.says)
		} else if s["single"].works {
			c.Errorf("%s: the Deployment works in the control, so nothing is shown", what)
		}
		// The fault lasts equally long in both modes, although only one of them runs the check.
		time.Sleep(time.Until(began.Add(quietFaultLasts + 7*time.Second)))
	}()
	served := c.awaitEverydayData(data, time.Now())
	c.Logf("FIGURE %s: after the return of b these serve: %v", what, served)
	c.isTidyAgain("after " + what)
	if changed := c.changedSince(pods, false); len(changed) > 0 || len(served) != len(data) {
		c.Errorf("%s: not all serve, or these have changed: %v", what, changed)
	}
	if c.timesSwitchedOff(c.b) > 0 || strings.Contains(c.acts(c.b, began), `"act":"fence"`) {
		c.Errorf("%s: b was fenced", what)
	}
}
