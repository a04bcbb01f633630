package main

import (
	"bytes"
	"context"
	"strings"
	"testing"
	"time"

	"twok/arbiter"
	"twok/internal/pair/failover"
	"twok/internal/ui"
	"twok/testing/lab"
)

// What twok drain refuses, and what it leaves in the record. No agent runs, so nothing is carried
// out.
func TestDrainRefuses(t *testing.T) {
	t.Parallel()
	p := lab.StartPair(t, "3.7", lab.WithoutAgents)
	a, b := p.Status("a").Header, p.ID("b")
	whole := claimable(time.Second, time.Now())
	whole.ClusterID, whole.Confirmed, whole.ConfirmedAt = a.ClusterId, arbiter.Position{}, 0
	whole.WholeGeneration, whole.WholeMembers = whole.Generation, [2]uint64{min(a.MemberId, b), max(a.MemberId, b)}
	with := func(edit func(r *arbiter.Record)) arbiter.Record {
		r := whole
		edit(&r)
		return r
	}
	drain := func(url string, args ...string) (string, int) {
		var out bytes.Buffer
		code := run(t.Context(), append([]string{"twok", "drain", "--arbiter", url, "--wait", "1s"}, args...), &out, &out)
		return out.String(), code
	}
	ends := []string{"--endpoints", p.Site("a").ClientURL}
	for _, c := range []struct {
		name string
		rec  arbiter.Record
		args []string
		code int
		says string
	}{
		{"no member", whole, ends, ui.ExitUsage, "needs one member"},
		{"an unknown member", whole, append(ends, "c"), exitMember, `is named "c"`},
		{"paused", with(func(r *arbiter.Record) { r.Pause = true }), append(ends, "b"), exitUndrained, "the pair is paused"},
		{"not whole", with(func(r *arbiter.Record) { r.WholeGeneration-- }), append(ends, "b"), exitUndrained, "not whole"},
		{"the other one is drained", with(func(r *arbiter.Record) { r.Drain, r.Leaving = true, a.MemberId }), append(ends, "b"), exitUndrained, "is drained; twok undrain"},
		{"the other one is to leave", with(func(r *arbiter.Record) { r.Leaving = a.MemberId }),
			append(ends, "b"), exitUndrained, "is being drained"},
		{"another member in the note", with(func(r *arbiter.Record) { r.WholeMembers = [2]uint64{1, a.MemberId} }), append(ends, "b"), exitUndrained, "is not a member of the pair"},
		{"no agent", whole, append(ends, "b"), exitPending, "no agent started the drain, so it was canceled"},
		{"claimed, and no agent", with(func(r *arbiter.Record) { r.Drain, r.Leaving = true, b }), append(ends, "b"), exitPending, "is not removed yet"},
	} {
		url, reg := claimStore(t, c.rec)
		out, code := drain(url, c.args...)
		if code != c.code || !strings.Contains(out, c.says) {
			t.Errorf("%s: exit %d, want %d:\n%s", c.name, code, c.code, out)
		}
		if r, _ := current(t, reg); r.Drain != c.rec.Drain || r.Leaving != c.rec.Leaving || r.Generation != c.rec.Generation {
			t.Errorf("%s: the record asks for %x, drain %t, generation %d", c.name, r.Leaving, r.Drain, r.Generation)
		}
	}

	// A removal that comes after an undrain would keep the member out for good (removed-by-hand).
	url, reg := claimStore(t, with(func(r *arbiter.Record) { r.Drain, r.Leaving = true, b }))
	out, errs, code := twok(t, "undrain", "--arbiter", url, "--timeout", "1s")
	if r, _ := current(t, reg); code != exitPending || !r.Drain || !strings.Contains(errs, "is being removed") {
		t.Errorf("undrain before the removal: exit %d, drain %t:\n%s%s", code, r.Drain, out, errs)
	}

	// The agent's own refusal, with the reason's remedy.
	url, reg = claimStore(t, whole)
	ctx, stop := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- refuseDrains(ctx, reg) }()
	out, code = drain(url, append(ends, "--wait", "1m", "b")...)
	stop()
	if err := <-done; err != nil || code != exitUndrained || !strings.Contains(out, "refuses: token-missing") || !strings.Contains(out, "hint: "+failover.TokenMissing.Remedy()) {
		t.Errorf("%v, exit %d:\n%s", err, code, out)
	}

	lab.Eventually(p, "add a learner", func(ctx context.Context) error { // etcd refuses it in its first seconds
		_, err := p.Client("a").MemberAddAsLearner(ctx, []string{"http://127.0.0.1:1"})
		return err
	})
	url, _ = claimStore(t, whole)
	if out, code := drain(url, append(ends, "b")...); code != exitUndrained || !strings.Contains(out, "has 3 members") {
		t.Errorf("with a third member: exit %d:\n%s", code, out)
	}
}

// refuseDrains answers each order as an agent without a token does, until ctx ends. The command
// orders again if the refusal comes before it has read its order back.
func refuseDrains(ctx context.Context, reg arbiter.Register) error {
	calls := context.WithoutCancel(ctx)
	for ; ctx.Err() == nil; time.Sleep(10 * time.Millisecond) {
		b, v, err := reg.Read(calls)
		if err != nil {
			return err
		}
		r, err := arbiter.Decode(b)
		if err != nil {
			return err
		}
		if r.Leaving == 0 {
			continue
		}
		st := failover.Stamp{Nonce: arbiter.NewNonce(), Now: 1}
		if b, err = arbiter.Encode(failover.NotDrained(r, failover.TokenMissing.String(), st)); err != nil {
			return err
		}
		if err := reg.CompareAndSwap(calls, v, b); err != nil {
			return err
		}
	}
	return nil
}
