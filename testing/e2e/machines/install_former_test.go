package machines

import (
	"strings"
	"testing"

	"twok/internal/pair/agent"
	"twok/testing/lab"
)

// A lone survivor leaves an arbiter that is down, and retires the record when that arbiter returns.
// The new arbiter runs beside the survivor, because there is no fourth machine.
func TestFormerArbiter(t *testing.T) {
	if !alone(t, installTools) {
		return
	}
	p := installOn(newInstallation(t, "3.7"), signal)
	const join = "twok service install agent --join"
	oldToken := strings.TrimSpace(p.third.Run("cat /etc/twok-arbiter/token"))
	joinOld := p.pasting(join + " --yes")

	p.isolate("b")
	p.until(p.a.Name, "takes over", isAlone)
	p.written()
	p.third.Run("systemctl stop twok-arbiter")
	joinNew := lab.Pasting(p.a.Run("twok service install arbiter --host "+p.host(p.a)+" 2>&1 | tail -n 1"), join)
	var said string
	p.same(p.a.Machine, files, func() {
		said = p.a.Says(strings.Replace(joinNew, join, join+" --print", 1), 0,
			"TWOK_FORMER_ARBITER=https://arbiter.example:7379/my-pair")
	})
	said += p.a.Says(joinNew, 0, "leads alone", "the store is on the host of this member")
	p.a.Says("stat -c '%n %a %U' /etc/twok/*", 0, "former-arbiter-token 600 etcd", "former-arbiter-ca.crt 644 root")
	said += p.a.Says(joinNew, 0, "nothing had to be changed")

	p.third.Run("systemctl start twok-arbiter")
	p.a.Eventually("journalctl -u twok-agent | grep -a 'the former record is retired'")
	if strings.Contains(said+p.a.Run("journalctl -u twok-agent"), oldToken) {
		t.Error("the former token was printed")
	}
	p.partition()
	p.b.Says("twok status", 1, "the record is retired")
	p.b.Says(joinOld, 1, "the pair has moved away from this arbiter")
	p.heal()
	p.until(p.b.Name, "waits as a learner", func(st agent.Status) bool {
		return st.Role == "catching-up" && st.Reason == "record-elsewhere"
	})
	p.b.Says(joinNew, 0, "the backups follow the record")
	p.armed()
	backsUp(p.a.Machine, p.a.Machine, p.b.Machine)

	p.b.Says("rm /etc/twok/former-arbiter-token; twok service install agent", 0, "runs: armed")
	p.b.Says("twok service install agent --former-arbiter '' && ! grep -ri former /etc/twok && ! ls /etc/twok/former*", 0)

	for _, m := range p.members() { // back to the retired key
		m.Says(joinOld, 0)
		m.Says("grep FORMER /etc/twok/agent.env", 0, "TWOK_FORMER_ARBITER="+p.url(p.a, "7379"))
	}
	p.armed()
	p.audit()
	p.a.Says("twok service remove agent --purge && ! ls /etc/twok/former*", 0)
}
