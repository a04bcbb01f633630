package machines

import (
	"context"
	"errors"
	"strings"
	"testing"

	"twok/internal/pair/agent"
	"twok/internal/release"
	"twok/testing/lab"
)

const (
	agentInstaller   = "twok service install agent"
	arbiterInstaller = "twok service install arbiter"
	newPackage       = "apt install -y ./twok_*.deb"
	// settingsShown has the values of the agent's settings, without comments.
	settingsShown = "grep ^TWOK_ /etc/twok/agent.env | sort"
)

func releaseTools(ctx context.Context) error {
	_, err := lab.ReleasedPackage(ctx, lastRelease)
	return errors.Join(err, installTools(ctx))
}

// newReleased is an installation whose three machines have the package of the last release.
func newReleased(t *testing.T) *installation {
	w := newInstallation(t, "3.7")
	deb, err := lab.ReleasedPackage(t.Context(), lastRelease)
	w.must(err)
	for _, m := range []*lab.Machine{w.third, w.a.Machine, w.b.Machine} {
		m.Put("/root/released.deb", w.read(deb), 0o644)
		m.Run("dpkg -i released.deb")
	}
	return w
}

// joinReleased follows the README of the last release, and then has b supervise its etcd.
func (w *installation) joinReleased() {
	join := lab.Pasting(w.third.Run(arbiterInstaller+" --host arbiter.example 2>&1 | tail -n 1"), agentInstaller+" --join")
	for _, m := range w.leaderLast() {
		m.Run(join)
	}
	w.armed()
	w.b.Run(w.installCommand(w.b))
	w.armed()
}

func (w *installation) installCommand(m member) string {
	if m.Name == w.b.Name {
		return agentInstaller + " -- " + m.command
	}
	return agentInstaller
}

// upgrade follows docs/tasks/upgrade-twok.md on one member.
func (w *installation) upgrade(m member) {
	w.step("the upgrade of " + m.Name)
	w.same(m.Machine, settingsShown, func() {
		m.Run(newPackage)
		m.Run(w.installCommand(m))
	})
	w.until(m.Name, "runs this release", func(st agent.Status) bool { return st.Version == release.Version })
	w.written()
}

// upgradeArbiter leaves the record as it is.
func (w *installation) upgradeArbiter() {
	w.step("the upgrade of the arbiter")
	w.same(w.a.Machine, `twok arbiter show --json | grep -E '"(id|generation|state)":'`, func() {
		w.third.Run(newPackage)
		w.third.Says(arbiterInstaller, 0, "systemctl restart twok-arbiter.service")
	})
}

// A pair and its arbiter are upgraded one machine at a time, and each mixture of releases fails
// over. Then come the changelog's optional steps, and its way back.
func TestPackageUpgrade(t *testing.T) {
	if !alone(t, releaseTools) {
		return
	}
	w := newReleased(t)
	w.joinReleased()
	w.failOver(w.b, w.a) // so that the record and the disks have a history
	w.upgradeArbiter()
	w.same(w.a.Machine, pid(w.a.unit), func() { w.upgrade(w.a) })
	w.failOver(w.a, w.b)
	w.failOver(w.b, w.a)
	w.upgrade(w.b)
	w.failOver(w.a, w.b)
	w.a.Eventually("twok status")
	if stored := w.third.Run(storedAtServer); stored != "" {
		t.Errorf("the server has %s", stored)
	}

	w.step("the new features")
	change := func(flags string) {
		for _, m := range w.members() {
			m.Run(strings.Replace(w.installCommand(m), agentInstaller, agentInstaller+" "+flags, 1))
			w.armed()
		}
	}
	change("--backup https://arbiter.example:7379/my-pair")
	backsUp(w.third, w.a.Machine, w.b.Machine)
	change("--takeover live --claim-after 3s")
	w.same(w.a.Machine, pid(w.a.unit), func() { w.failOver(w.a, w.b) })

	w.step("the way back")
	change("--backup ''")
	for _, m := range w.members() {
		m.Run("dpkg -i released.deb")
		m.Run(w.installCommand(m))
		w.armed()
	}
	w.third.Run("dpkg -i released.deb; " + arbiterInstaller)
	w.failOver(w.b, w.a)
}

// The arbiter and the survivor are upgraded while the other member is away. That one rejoins with
// the last release. The survivor is in signal mode, and then in supervise mode.
func TestPackageUpgradeAlone(t *testing.T) {
	if !alone(t, releaseTools) {
		return
	}
	w := newReleased(t)
	w.joinReleased()
	for _, survivor := range w.members() {
		w.isolate(lab.Other(survivor.Name))
		w.until(survivor.Name, "takes over", isAlone)
		if survivor.Name == w.a.Name {
			w.upgradeArbiter()
		}
		w.upgrade(survivor)
		w.until(survivor.Name, "is still alone", isAlone)
		w.heal()
		w.armed()
		w.audit()
	}
	w.a.Eventually("twok status")
}

// The installers refuse a set-up that the last release allowed before they change anything, and
// name the changelog's step.
func TestPackageUpgradeRefusals(t *testing.T) {
	if !alone(t, releaseTools) {
		return
	}
	w := newReleased(t)
	w.third.Run(arbiterInstaller + ` --host arbiter.example
		echo TWOK_CLIENT_CA=/etc/twok-arbiter/ca.pem >>/etc/twok-arbiter/arbiter.env
		systemctl restart twok-arbiter
		systemd-run --unit plain twok arbiter serve --listen :7378 --dir /var/lib/plain \
			--tokens-file /etc/twok-arbiter/token`)
	for _, m := range w.leaderLast() {
		m.Put("/root/token", []byte(w.third.Run("cat /etc/twok-arbiter/token")), 0o600)
		m.Eventually(agentInstaller + " --arbiter http://arbiter.example:7378/my-pair --arbiter-token-file token")
	}
	w.armed()

	w.third.Run(newPackage)
	w.same(w.third, files+"; "+pid("twok-arbiter"), func() {
		w.third.Says(arbiterInstaller, 2, "nothing was installed", "TWOK_SERVE_CLIENT_CA")
	})
	w.third.Run("sed -i s/TWOK_CLIENT_CA/TWOK_SERVE_CLIENT_CA/ /etc/twok-arbiter/arbiter.env; " + arbiterInstaller)

	for _, m := range w.members() {
		m.Run(newPackage)
		w.same(m.Machine, files+"; "+pid("twok-agent"), func() {
			m.Says(agentInstaller, 2, "nothing was installed", "--insecure")
		})
		m.Run(agentInstaller + " --insecure")
		w.armed()
	}
	w.failOver(w.a, w.b)
}
