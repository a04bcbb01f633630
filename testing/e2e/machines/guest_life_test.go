package machines

import (
	"fmt"
	"path"
	"regexp"
	"strings"
	"time"

	"twok/internal/pair/agent"
	"twok/testing/lab"
)

// etcdPID leaves out the etcd that the agent runs to learn its version.
const etcdPID = "pgrep --oldest --exact etcd"

// expectGroup checks that the guest's etcd is in the kind of control group that the test is about.
func (p *emulated) expectGroup(pattern string) {
	p.Helper()
	if group := p.group(); !regexp.MustCompile("^0::" + pattern + "$").MatchString(group) {
		p.Fatalf("etcd's control group is %s, want %s", group, pattern)
	}
}

func (p *emulated) group() string {
	return strings.TrimSpace(p.a.Run("cat /proc/$(" + etcdPID + ")/cgroup"))
}

func (p *emulated) installer() string {
	return lab.Pasting(p.joinToken, fmt.Sprintf(
		"twok service install agent --join --claim-after %v --hold-down 0 --health-listen :7380",
		claimAfter))
}

// install tells the agents nothing about etcd. restarter is what the guest's agent has to find.
func (p *emulated) install(restarter string) {
	p.step("installation")
	p.b.Run(p.installer())
	if out := p.a.Says(p.installer(), 0); strings.Contains(out, "twok cannot tell") {
		p.Fatal("the installer does not know what restarts etcd")
	}
	p.armed()
	p.until("a", "finds "+restarter, func(st agent.Status) bool {
		return strings.Contains(fmt.Sprint(st.Checks), restarter)
	})
}

// uptime reads the guest's clock, by which its agent and its kubelet wait.
func (p *emulated) uptime() time.Duration {
	seconds, _, _ := strings.Cut(p.a.Run("cat /proc/uptime"), " ")
	d, err := time.ParseDuration(seconds + "s")
	p.must(err)
	return d
}

// takeOver cuts b off until the guest has taken over, and returns for how long writes stopped.
func (p *emulated) takeOver(way string) time.Duration {
	p.step("takeover: " + way)
	p.a.Run("twok service install agent --takeover " + way)
	p.armed()
	before := p.a.Run(etcdPID)
	p.isolate("b")
	cut := p.uptime()
	p.until("a", "takes over", isAlone)
	p.written()
	downtime := p.uptime() - cut
	p.Logf("writes stopped for %v", downtime.Round(time.Second))
	if keptRunning := p.a.Run(etcdPID) == before; keptRunning != (way == "live") {
		p.Errorf("etcd has kept running: %t", keptRunning)
	}
	p.heal()
	p.armed()
	p.audit()
	return downtime
}

// expectScopeOutlivesAgent asks systemd, because a hand-over might also win a race with the stop.
func (p *emulated) expectScopeOutlivesAgent() {
	p.Helper()
	scope, _, _ := strings.Cut(p.group(), ".scope")
	p.a.Says("systemctl show --property Before "+path.Base(scope)+".scope", 0, "twok-agent.service")
}

func (p *emulated) reboot() {
	p.step("reboot")
	p.a.Reboot(p.expectHandOver)
	p.step("the guest has booted again")
	p.armed()
	p.audit()
	if log := p.a.Run("journalctl -o cat _PID=1"); strings.Contains(log, "ordering cycle") {
		p.Errorf("systemd has found an ordering cycle:\n%s", log)
	}
}

// expectHandOver shows that etcd still ran, because a hand-over needs the votes of both members.
func (p *emulated) expectHandOver() {
	if st := p.until("b", "is alone", isAlone); st.Reason != "handed-over" {
		p.Errorf("the guest has not handed over: the other member says %s", st.Reason)
	} else if st.Generation != p.generation+1 { // an ordinary claim has ended it
		p.Errorf("the hand-over was cut off: the generation was %d, and is %d", p.generation, st.Generation)
	}
	p.written()
}

func (p *emulated) remove() {
	p.step("removal")
	before := p.a.Run(etcdPID)
	p.a.Says("twok service remove agent --purge", 0)
	if left := p.a.Run("find /etc/systemd -path '*twok*' ! -type d"); left != "" {
		p.Errorf("the removal has left:\n%s", left)
	}
	if p.a.Run(etcdPID) != before {
		p.Error("the removal has restarted etcd")
	}
	p.audit()
}
