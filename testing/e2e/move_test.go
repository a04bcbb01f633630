package e2e

import (
	"context"
	"fmt"
	"strconv"
	"testing"
	"time"

	"twok/testing/lab"
)

// TestMoveUnderSupervise: etcd runs under a parent that restarts it, and twok beside it in signal
// mode. One member after the other, the follower first, is moved under its agent: exactly one
// restart of each, writes stop for that restart alone, none is lost, nobody claims, and the parent
// has no part in it any more. The other member's etcd goes on.
func TestMoveUnderSupervise(t *testing.T) {
	long(t)
	on(t, "", func(t *testing.T, minor string) {
		p := prepare(t, minor, external, slowElections, neverClaims)
		p.Must(p.StartArbiter(p.WaitContext()))
		parents := p.parents()
		p.Must(p.WaitServing(p.WaitContext()))
		p.on()
		first := p.WaitForWhole()
		for i := range lab.Sites {
			p.Write()
			leader := p.LeaderSite()
			moved := p.Site(lab.Other(leader))
			if i == 1 { // the guide: give the leadership to the member that was moved
				moved = p.Site(leader)
				to := p.etcdState(lab.Other(leader)).id
				cl := p.Client(leader)
				_, err := cl.MoveLeader(p.WaitContext(), to)
				p.Must(err)
				p.WaitForWhole()
				leader = p.LeaderSite()
			}
			if moved.Name == leader {
				t.Fatalf("%s is to be moved and leads", leader)
			}
			was, stays := p.etcdState(moved.Name), p.etcdState(leader)
			moved.StopAgent()
			parents[moved.Name].Stop()
			if pid := p.etcdPID(moved.Name); pid != 0 {
				t.Fatalf("etcd runs on as %d", pid)
			}
			moved.UseMode(lab.Supervise)
			p.Must(moved.StartAgent())
			p.WaitForWrite("a write after the restart")
			if rec := p.WaitForWhole(); rec.Generation != first.Generation || rec.Survivor != first.Survivor || rec.WholeMembers != first.WholeMembers {
				t.Errorf("%s moved: the record was %+v, is %+v", moved.Name, first, rec)
			}
			now := p.etcdState(moved.Name)
			if now.id != was.id || now.pid == was.pid {
				t.Errorf("%s was %+v, is %+v", moved.Name, was, now)
			}
			if other := p.etcdState(leader); other.pid != stays.pid || other.started != stays.started || other.id != stays.id {
				t.Errorf("%s was %+v, is %+v", leader, stays, other)
			}
			p.Log(p.Audit())
			p.load() // what begins now is answered, and nobody restarts it any more
			p.consistently("it runs on under its agent", 2*time.Second, func(context.Context) error {
				if pid := p.etcdPID(moved.Name); pid != now.pid {
					return fmt.Errorf("etcd was %d, is %d", now.pid, pid)
				}
				return nil
			})
			if n := p.Writer.Unknown(); n != 0 {
				t.Errorf("%d writes failed after the move", n)
			}
			starts, err := parents[moved.Name].Starts()
			if err != nil || len(starts) != 1 || starts[0] != strconv.Itoa(was.pid) {
				t.Errorf("the parent of %s started %q, %v", moved.Name, starts, err)
			}
			if n := p.logLines(moved.AgentLog, `"msg":"started etcd"`); len(n) != 1 {
				t.Errorf("the agent of %s started etcd %d times: %q", moved.Name, len(n), n)
			}
		}
		p.claimAfter(11 * time.Second)
		p.failover(lab.CutKillLeader)
	})
}

// parents start the etcds, as systemd does.
func (p *pair) parents() map[string]*lab.Parent {
	p.Helper()
	all := map[string]*lab.Parent{}
	for _, name := range lab.Sites {
		var err error
		all[name], err = lab.StartParent(p.Site(name))
		p.Must(err)
	}
	return all
}
