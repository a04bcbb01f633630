package machines

import (
	"strings"
	"testing"

	"twok/testing/lab"
)

const (
	saveTheKey     = "twok backup key > FILE"
	storedAtServer = "find /var/lib/twok-arbiter -type f -path '*/backups/*'"
)

// backsUp finds a snapshot on the server, and at each member the key for it, without any flag.
func backsUp(third *lab.Machine, members ...*lab.Machine) {
	third.Helper()
	third.Eventually(storedAtServer + " | grep /snapshots/")
	keys := map[string]bool{}
	for _, m := range members {
		m.Eventually("twok backup now")
		m.Says("twok backup list", 0, " ok")
		keys[m.Run("twok backup key | grep ^AGE-SECRET-KEY")] = true
	}
	if len(keys) != 1 {
		third.Errorf("the members have %d different keys", len(keys))
	}
}

// A pair that began beside the last release exports nothing until it is told to.
func TestPackageUpgradeExportsNothing(t *testing.T) {
	if !alone(t, releaseTools) {
		return
	}
	w := newInstallation(t, "3.7")
	atThird, atMembers := w.readmeSteps()
	w.installPackage(atThird[1], atMembers[1])
	deb, err := lab.ReleasedPackage(t.Context(), lastRelease)
	w.must(err)
	for _, m := range []*lab.Machine{w.third, w.b.Machine} {
		m.Put("/root/released.deb", w.read(deb), 0o644)
		m.Run("dpkg -i released.deb")
	}
	const install = "twok service install agent"
	join := lab.Pasting(w.third.Run(strings.TrimSpace(atThird[2])+" 2>&1 | tail -n 1"), install+" --join")
	anew := func(m member, says ...string) {
		w.armed()
		m.Run("twok service remove agent --purge")
		m.Says(join, 0, says...)
	}
	w.a.Says(join, 0, "backups stay off", "upgrade twok on the arbiter's machine")
	w.b.Run(join)
	w.third.Run("dpkg -i twok_*.deb; twok service install arbiter")
	anew(w.a, "the other member makes none")
	w.b.Run("dpkg -i twok_*.deb; " + install)
	w.b.Run(join)
	w.armed()
	for _, m := range w.members() {
		m.Says("twok backup now", 1, "makes no backups")
	}
	if stored := w.third.Run(storedAtServer); stored != "" {
		t.Errorf("the server has %s", stored)
	}

	// The sandbox would hide this directory. A new member takes it from the other one.
	const dir = "/home/backups"
	w.same(w.a.Machine, files, func() { w.a.Says(install+" --backup "+dir, 1, "nothing was installed", "install -d") })
	for _, m := range w.members() {
		m.Run("install -d -m 700 -o " + m.user + " " + dir)
	}
	w.a.Says(install+" --backup "+dir+" --backup-keep 3", 0, "go to "+dir, saveTheKey)
	w.b.Eventually("twok status | grep 'the other member makes backups'")
	anew(w.b, "go to "+dir, saveTheKey)
	w.b.Says("cat /etc/twok/agent.env", 0, "TWOK_BACKUP_KEEP=3")
	w.b.Eventually("twok backup now")
	w.same(w.b.Machine, files+"; "+pid("twok-agent"), func() { w.b.Run(install) })

	w.b.Run("rm -r " + dir + "; systemctl restart twok-agent")
	w.armed()
	w.b.Says("twok agent --check", 0, "WARNING", dir+" does not exist")
	for _, m := range w.members() {
		if out := m.Run(install + " --backup ''; cat /etc/twok/agent.env"); strings.Contains(out, dir) {
			t.Errorf("the backups are still on: %s", out)
		}
		m.Says("systemctl show --property ProtectSystem twok-agent", 0, "=strict")
	}
	w.armed()
	w.audit()
}
