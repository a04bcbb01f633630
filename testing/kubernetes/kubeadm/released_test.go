package kubeadm

import (
	"os"
	"testing"
	"time"

	"twok/testing/lab"
)

// lastTwok is the commit of 0.5.0.
const lastTwok = "7f37167"

// One node is left with the released services. Each of the two watchers goes on from the other one's
// notes.
func TestBesideLastRelease(t *testing.T) {
	c := newPair(t, currentRelease, false, true)
	c.installTools(c.a)
	c.installTools(c.b)
	c.startApplications(c.a)
	c.installRelease(lastTwok)
	c.b.Run("dpkg -i twok_*.deb; systemctl restart twok-kubeadm")
	c.b.Says("twok kubeadm check --wait 1m", 0)
	for _, m := range c.controlPlane {
		c.step(m.Name + " loses its power")
		survivor := c.otherOfPair(m)
		label := "=stand-in"
		if survivor == c.a {
			label = "-" // 0.5.0 needs no label, and takes that one for never
		}
		c.kubectl("label --overwrite namespace probe twok/failover" + label)
		c.prepareLoss(m, m, survivor)
		c.Logf("FIGURE with the watcher of %s: %v", survivor.Name,
			c.measure(survivor, 3*time.Minute, func() { c.lose(m) }, "dns", "spread", "single"))
		c.heal()
		m.PowerOn()
		c.isTidyAgain("after the boot of " + m.Name)
	}
	c.a.Run("dpkg -i twok_*.deb; twok kubeadm install")
	c.protected()
	c.b.Says("twok kubeadm check", 0, "no node is lost")
}

// A pair that the last release has installed is upgraded by the manual, one node at a time.
func TestFromLastRelease(t *testing.T) {
	c := newPair(t, currentRelease, false, true)
	c.installTools(c.b)
	c.startApplications(c.a)
	c.installRelease(lastTwok)
	for _, m := range c.controlPlane {
		m.Run("twok kubeadm install --endpoints")
	}
	c.apiByZone = true
	c.protected()
	for _, m := range []*lab.Machine{c.third, c.a, c.b} {
		m.Run("dpkg -i twok_*.deb")
	}
	c.third.Says("twok service install arbiter", 0)

	c.step("twok kubeadm install")
	etcds := c.a.Run("pidof etcd") + c.b.Run("pidof etcd")
	c.observe("the upgrade of twok", c.members, 0, func() {
		for _, m := range c.controlPlane {
			m.Says("twok kubeadm install", 0)
		}
		c.protected()
	})
	if now := c.a.Run("pidof etcd") + c.b.Run("pidof etcd"); now != etcds {
		c.Errorf("etcd was the processes %q, and is %q", etcds, now)
	}
	c.a.Says("twok kubeadm check", 0, "CoreDNS is on more than one node", "new connections go to the apiserver of their zone")

	c.step("a loses its power")
	c.prepareLoss(c.a, c.a, c.b)
	// Kubernetes alone would take more than five minutes.
	c.Logf("FIGURE after the upgrade: %v",
		c.measure(c.b, 3*time.Minute, func() { c.lose(c.a) }, "dns", "spread", "single"))
	c.heal()
	c.a.PowerOn()
	c.isTidyAgain("after the boot of a")
	c.remove("", c.a, c.b)
}

func (c *cluster) installRelease(commit string) {
	c.step("twok kubeadm install, of " + commit)
	c.ranRelease = true
	path, err := lab.ReleasedPackage(c.Context(), commit)
	c.must(err)
	deb, err := os.ReadFile(path)
	c.must(err)
	for _, m := range []*lab.Machine{c.third, c.a, c.b} {
		m.Put("/root/released.deb", deb, 0o644)
		m.Run("dpkg -i released.deb")
	}
	c.third.Run("twok service install arbiter --host arbiter.example")
	for _, m := range c.controlPlane {
		c.copyArbiterFiles(m, "arbiter-ca.crt", "arbiter-token")
		m.Run("twok kubeadm install --arbiter https://arbiter.example:7379/my-cluster")
	}
	c.protected()
}
