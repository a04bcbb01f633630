package e2e

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"twok/arbiter"
	"twok/testing/lab"
)

// pids returns the process IDs of both etcds, to show that neither was restarted.
func (p *pair) pids() (a, b int) {
	p.Helper()
	return p.etcdPID("a"), p.etcdPID("b")
}

// TestBadRecordWhileWhole: a record that is gone or not understood is named, stops
// nothing, and arms the pair again when it is restored.
func TestBadRecordWhileWhole(t *testing.T) {
	long(t)
	p := start(t, "3.6", neverClaims, func(c *lab.Config) { c.AgentFlags = append(c.AgentFlags, "--record-interval", "200ms") })
	a, b := p.pids()
	good := p.raw([]byte(" "))
	change := func(f func(*arbiter.Record)) []byte {
		rec, err := arbiter.Decode(good)
		p.Must(err)
		f(&rec)
		out, err := arbiter.Encode(rec)
		p.Must(err)
		return out
	}
	future := bytes.Replace(good, fmt.Appendf(nil, `"version":%d`, arbiter.FormatVersion), []byte(`"version":999`), 1)
	if bytes.Equal(future, good) {
		t.Fatalf("no version in %s", good)
	}
	for _, c := range []struct {
		name, reason string
		value        []byte // nil: none
	}{
		{"space", "record-garbage", []byte(" \n")},
		{"no bytes", "record-garbage", []byte{}},
		{"cut off", "record-garbage", good[:len(good)/2]},
		{"something else", "record-foreign", []byte(`{"hello": "world"}`)},
		{"another cluster", "record-foreign", change(func(r *arbiter.Record) { r.ClusterID++ })},
		{"another record", "record-elsewhere", change(func(r *arbiter.Record) { r.ID = "other" })},
		{"a newer format", "twok-too-old", future},
		{"deleted", "record-absent", nil},
	} {
		p.step(c.name, func() {
			aside := filepath.Join(p.Config.Dir, "record")
			if c.value == nil {
				p.Must(os.Rename(p.recordFile(), aside))
			} else {
				p.raw(c.value)
			}
			for _, name := range lab.Sites {
				p.reason(name, c.reason)
			}
			p.WaitForWrite("a write beside a bad record")
			if c.value == nil {
				p.Must(os.Rename(aside, p.recordFile()))
			} else {
				p.raw(good)
			}
			p.WaitForWhole()
		})
	}
	p.wholeAndAudited()
	if a2, b2 := p.pids(); a2 != a || b2 != b {
		t.Errorf("the etcds were %d and %d, are %d and %d", a, b, a2, b2)
	}
}

// TestRecordNamesOther: a survivor that is alone finds the record naming the other member. Its
// etcd stops and stays down, nothing on it may claim, and it rejoins, its directory
// set aside, when the other one leads.
func TestRecordNamesOther(t *testing.T) {
	long(t)
	p := start(t, "3.7")
	p.Writer.Stop() // whatever is acknowledged now is on both
	first := p.LeaderSite()
	other := lab.Other(first)
	id := p.ID(other)
	p.Must(p.Site(other).Kill())
	p.role(first, "alone")
	p.confirmed()
	p.swap(func(r *arbiter.Record) {
		r.Generation++
		r.Survivor = arbiter.Member{ID: id, Name: other}
		r.ClaimNonce, r.Reason = arbiter.NewNonce(), "a test"
		r.ClaimEnd, r.Confirmed, r.ConfirmedAt = arbiter.Position{}, arbiter.Position{}, 0
		r.Fork = arbiter.Position{Index: 1, Term: 1} // one without a fork would be an order (P18)
		n := 0
		for r.History[n].First != 0 {
			n++
		}
		r.History[n] = arbiter.HistoryEntry{First: r.Generation, Last: r.Generation, Survivor: id}
	})
	p.role(first, "fenced")
	p.reason(first, "overridden")
	p.ended(first)
	p.consistently("etcd of the overridden survivor stays down", claimTime, func(context.Context) error {
		if pid := p.etcdPID(first); pid != 0 {
			return fmt.Errorf("etcd runs as %d", pid)
		}
		return nil
	})
	survive := []string{"wal", "survive", "--arbiter", p.Arbiter, p.Site(first).DataDir}
	if code, _, stderr := p.run(survive...); code != 33 {
		t.Errorf("a claim by hand beside the agent: status %d, %s", code, stderr)
	}
	before := digest(t, filepath.Join(p.Site(first).DataDir, "member"))
	p.Site(first).StopAgent()
	if code, _, stderr := p.run(survive...); code != 32 {
		t.Errorf("a claim by hand of the overridden one: status %d, %s", code, stderr)
	}
	unchanged(t, "a refused claim", filepath.Join(p.Site(first).DataDir, "member"), before)

	// The other one, by hand: the record names it.
	code, _, stderr := p.run("wal", "survive", "--arbiter", p.Arbiter, p.Site(other).DataDir)
	if code != 0 {
		t.Fatalf("a claim by hand of the one that is named: status %d, %s", code, stderr)
	}
	generation := p.record().Generation
	p.Must(p.Site(other).Start())
	p.role(other, "alone")
	p.Must(p.Site(first).StartAgent())
	rec := p.WaitForWhole()
	if rec.Survivor.Name != other {
		t.Errorf("%s survives", rec.Survivor.Name)
	}
	p.Log(p.Audit())
	// Once, as overridden; where the survivor had to claim again (a busy machine), a rejoin that
	// this cut short once more.
	all, err := filepath.Glob(filepath.Join(p.Site(first).DataDir, "member.set-aside-*"))
	p.Must(err)
	aside, err := filepath.Glob(filepath.Join(p.Site(first).DataDir, fmt.Sprintf("member.set-aside-overridden-g%d-*", generation)))
	if err != nil || len(aside) != 1 || len(all) > 1+int(rec.Generation-generation) {
		t.Errorf("set aside: %q, of them as overridden %q, %v; generation %d", all, aside, err, rec.Generation)
	}
}

// TestRecordRolledBackWhileAlone: the store loses the survivor's claim. The survivor goes on and
// says so in the store.
func TestRecordRolledBackWhileAlone(t *testing.T) {
	long(t)
	p := start(t, "3.5")
	lab.Eventually(p, "the whole note and the first mark", func(ctx context.Context) error {
		if rec, err := p.Record(ctx); err != nil || rec.MarkGeneration == 0 {
			return errors.Join(err, errors.New("no mark"))
		}
		return nil
	})
	b, _, err := p.reg.Read(p.WaitContext())
	p.Must(err)
	survivor := p.LeaderSite()
	other := p.Site(lab.Other(survivor))
	p.Must(other.Kill())
	p.WaitForWrite("a write by the survivor")
	p.confirmed()
	claimed := p.record()
	pid := p.etcdPID(survivor)
	p.raw(b)
	lab.Eventually(p, "the survivor asserts itself", func(ctx context.Context) error {
		rec, err := p.Record(ctx)
		if err == nil && (rec.Generation <= claimed.Generation || rec.Survivor.ID != claimed.Survivor.ID) {
			err = fmt.Errorf("generation %d, survivor %q", rec.Generation, rec.Survivor.Name)
		}
		return err
	})
	p.WaitForWrite("a write after the rollback")
	p.confirmed()
	if now := p.etcdPID(survivor); now != pid {
		t.Errorf("the survivor's etcd was %d, is %d", pid, now)
	}
	p.Must(other.Start())
	if rec := p.wholeAndAudited(); rec.Survivor != claimed.Survivor {
		t.Errorf("the survivor was %+v, is %+v", claimed.Survivor, rec.Survivor)
	}
}

// TestArbiterDies: that the arbiter's store ended, or is back, is noticed at once, and not when the
// record is read the next time, which is in ten minutes here.
func TestArbiterDies(t *testing.T) {
	long(t)
	p := start(t, "3.7", func(c *lab.Config) {
		c.CutArbiter = false // its proxy lives on
		c.AgentFlags = append(c.AgentFlags, "--record-interval", "10m")
	})
	p.Must(p.KillArbiter())
	for _, site := range lab.Sites {
		p.reason(site, "arbiter-unavailable")
	}
	p.WaitForWrite("a write without the arbiter")
	p.Must(p.StartArbiter(p.WaitContext()))
	for _, site := range lab.Sites {
		p.health(site, "armed", func(h lab.Health) bool { return h.Armed })
	}
	p.Audit()
}
