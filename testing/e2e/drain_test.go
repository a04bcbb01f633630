package e2e

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"twok/testing/lab"
)

var errStill = errors.New("it is still so")

// maintain runs a command of planned maintenance.
func (p *pair) maintain(want int, command string, args ...string) (stdout, stderr string) {
	p.Helper()
	code, stdout, stderr := p.run(append([]string{command, "--arbiter", p.Arbiter}, args...)...)
	if code != want {
		p.Fatalf("twok %s %q: status %d, want %d; %s%s", command, args, code, want, stdout, stderr)
	}
	return stdout, stderr
}

// drain takes a site's member out of service.
func (p *pair) drain(site string) {
	p.Helper()
	_, stderr := p.maintain(0, "drain", "--endpoints", p.Site("a").ClientURL, fmt.Sprintf("%016x", p.ID(site)))
	p.Logf("drain %s:\n%s", site, stderr)
}

// TestDrain: the leader's site is taken out of service while clients write, is switched off, comes
// back and stays out, and rejoins after undrain. Then the other one, by its name.
func TestDrain(t *testing.T) {
	long(t)
	on(t, "3.6", func(t *testing.T, minor string) {
		p := start(t, minor, external) // systemd would start it again and again
		leader := p.LeaderSite()
		other := lab.Other(leader)
		p.drain(leader)
		p.role(other, "alone")
		if h := p.health(other, "drained", func(h lab.Health) bool { return h.Reason == "drained" }); h.Unprotected {
			t.Errorf("the member that goes on by decision counts as unprotected: %s", h)
		}
		p.health(leader, "stays down", func(h lab.Health) bool { return h.Role == "fenced" && h.Reason == "drained" && !h.Unprotected })
		p.Must(p.Site(leader).Kill())
		p.WaitForWrite("a write while the site is off")
		p.Must(p.Site(leader).Start())
		p.health(leader, "stays down", func(h lab.Health) bool { return h.Role == "fenced" && h.Reason == "drained" })
		p.staysAlone(other)
		p.maintain(44, "drain", "--endpoints", p.Site(other).ClientURL, other)
		p.maintain(0, "undrain")
		p.wholeAndAudited()
		p.keptLog(leader)

		p.maintain(0, "drain", "--endpoints", p.Site("a").ClientURL, "--json", other)
		p.maintain(0, "drain", "--endpoints", p.Site(leader).ClientURL, other) // it is done already
		p.Must(p.Site(other).Kill())
		p.Must(os.RemoveAll(p.Site(other).DataDir)) // the site gets a new disk
		p.Must(p.Site(other).Start())
		p.health(other, "stays out", func(h lab.Health) bool { return h.Reason == "drained" })
		p.maintain(0, "undrain")
		if rec := p.wholeAndAudited(); rec.Generation != 3 || rec.Survivor.Name != leader {
			t.Errorf("generation %d, survivor %q", rec.Generation, rec.Survivor.Name)
		}
	})
}

// TestDrainInterrupted: the command is killed, the agent of the member that stays is killed or cut
// off, in the middle of a drain. Whoever is left finishes it; running the command again says so.
func TestDrainInterrupted(t *testing.T) {
	long(t)
	on(t, "3.5", func(t *testing.T, minor string) {
		p := start(t, minor)
		// begin drains the leader, and returns the one that stays, and the command, which runs on.
		begin := func(failpoints string) (stays, leaves string, cmd *exec.Cmd, says *bufio.Reader) {
			p.WaitForWhole()
			leaves = p.LeaderSite()
			stays = lab.Other(leaves)
			if failpoints != "" {
				p.restart(stays, failpoints)
				p.WaitForWhole()
			}
			cmd = exec.CommandContext(p.WaitContext(), lab.Twok(p), "drain", "--arbiter", p.Arbiter, "--endpoints", p.Site(stays).ClientURL, leaves)
			out, err := cmd.StderrPipe()
			p.Must(err)
			p.Must(cmd.Start())
			return stays, leaves, cmd, bufio.NewReader(out)
		}
		finished := func(stays, leaves string) {
			p.maintain(0, "drain", "--endpoints", p.Site(stays).ClientURL, leaves)
			p.health(leaves, "drained", func(h lab.Health) bool { return h.Role == "fenced" && h.Reason == "drained" })
			p.WaitForWrite("a write by the member that stays")
			p.maintain(0, "undrain")
			p.wholeAndAudited()
		}
		for _, words := range []string{"is leaving", "takes over"} {
			p.step("the command killed after: "+words, func() {
				stays, leaves, cmd, says := begin("")
				for line := ""; !strings.Contains(line, words); {
					var err error
					line, err = says.ReadString('\n')
					p.Must(err)
				}
				p.Must(cmd.Process.Kill())
				_ = cmd.Wait() // it was killed
				finished(stays, leaves)
			})
		}
		for _, point := range beforeAndAfter("take-lead*", "*remove-voter") {
			p.step("the agent killed at "+point, func() {
				stays, leaves, cmd, _ := begin(kill(point))
				p.died(stays)
				p.restart(stays, "")
				p.Must(cmd.Wait())
				finished(stays, leaves)
			})
		}
		p.step("cut before the removal", func() {
			gate := filepath.Join(p.Config.Dir, "gate")
			stays, leaves, cmd, _ := begin("agent/remove-voter/before=pause:" + gate)
			lab.Until(p, "the removal begins", func() bool { _, err := os.Stat(gate + ".reached"); return err == nil })
			p.WaitForWrite("a write of the pair after the claim")
			p.WaitForWrite("one more, so that both know the first to be committed")
			p.CutLink()
			p.Must(os.WriteFile(gate, nil, 0o600))
			p.WaitForWrite("a write by the member that stays")
			p.Must(cmd.Wait())
			if rec := p.record(); rec.Survivor.Name != stays || !rec.Drain {
				p.Errorf("%s survives, drain %t", rec.Survivor.Name, rec.Drain)
			}
			p.HealLink()
			finished(stays, leaves)
			// The pair wrote on after the drain's claim, and then a second claim appended to the log.
			p.setAside(leaves, "drained")
			lab.Until(p, "the metrics leave that directory out", func() bool {
				m := p.metrics(leaves)
				return m["twok_set_aside_bytes"] != "0" &&
					m["twok_set_aside_drained_bytes"] == m["twok_set_aside_bytes"]
			})
		})
	})
}

// awaitIdleLog returns when the site's log has got no entry for two seconds.
func (p *pair) awaitIdleLog(site string) {
	p.Helper()
	index := func() uint64 {
		status, err := p.Client(site).Status(p.WaitContext(), p.Site(site).ClientURL)
		p.Must(err)
		return status.RaftIndex
	}
	lab.Until(p, "nobody writes", func() bool {
		before := index()
		time.Sleep(2 * time.Second)
		return index() == before
	})
}

// TestPowerLostInDrain: both sites are killed right after the removal, and no client has written
// since. etcd syncs a commit only with the next entry, so the log of the member that stays does not
// say that the removal is committed, although its database has it. etcd 3.5 and 3.6 then wait for
// ever for the drained member's vote. The agent has to claim once more, and to keep the drain.
func TestPowerLostInDrain(t *testing.T) {
	long(t)
	on(t, "3.6", func(t *testing.T, minor string) {
		p := start(t, minor, external) // etcd outlives its agent
		p.Writer.Stop()
		stays, leaves := "a", "b"
		gate := filepath.Join(p.Config.Dir, "gate")
		p.restart(stays, "agent/remove-voter/before=pause:"+gate+";"+kill("agent/remove-voter/after"))
		p.WaitForWhole()
		cmd := exec.CommandContext(p.WaitContext(), lab.Twok(p), "drain", "--arbiter", p.Arbiter,
			"--endpoints", p.Site(stays).ClientURL, leaves)
		p.Must(cmd.Start())
		lab.Until(p, "the removal begins", func() bool {
			_, err := os.Stat(gate + ".reached")
			return err == nil
		})
		// The agents report the drain in etcd. Behind the removal that entry would sync its commit.
		p.awaitIdleLog(stays)
		p.Must(os.WriteFile(gate, nil, 0o600))
		p.died(stays)
		// This writes the database out, and adds no entry to the log.
		_, err := p.Client(stays).Defragment(p.WaitContext(), p.Site(stays).ClientURL)
		p.Must(err)
		p.Must(errors.Join(p.Site(stays).Kill(), p.Site(leaves).Kill()))
		before := p.record()

		p.failpoints(stays, "")
		p.Must(p.Site(stays).Start())
		p.Must(p.Site(stays).WaitServing(p.WaitContext()))
		p.Must(cmd.Wait())
		if rec := p.record(); minor != "3.7" && rec.Generation == before.Generation {
			t.Errorf("etcd led again without a claim, so this showed nothing")
		}
		p.Must(p.Site(leaves).Start())
		p.health(leaves, "stays down", func(h lab.Health) bool { return h.Role == "fenced" && h.Reason == "drained" })
		p.maintain(0, "undrain")
		p.WaitForWhole()
		p.Log(p.Audit())
	})
}
