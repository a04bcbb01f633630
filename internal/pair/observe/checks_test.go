package observe

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
	"go.uber.org/zap/zaptest/observer"

	"twok/internal/daemon/check"
	"twok/internal/pair/failover"
	"twok/internal/pair/preflight"
	"twok/internal/pair/probe"
	"twok/internal/pair/stores"
)

// results are those of an agent that saw nothing wrong, but for some.
func results(t *testing.T, other map[string]check.State) []check.Result {
	t.Helper()
	var rs []check.Result
	for _, c := range preflight.Checks() {
		r := check.Result{Name: c.Name, State: check.OK, Detail: "fine"}
		if s, ok := other[c.Name]; ok {
			r = check.Result{Name: c.Name, State: s, Detail: "seen", Remedy: "do", Bars: c.Bars && s == check.Refused}
			delete(other, c.Name)
		}
		rs = append(rs, r)
	}
	if len(other) != 0 {
		t.Fatalf("no such checks: %v", other)
	}
	return rs
}

func agentIn(p failover.Phase) Agent {
	return Agent{View: func() View { return View{Phase: p} }}
}

// The log has each change once: a refusal that bars at once, everything else when it was so twice.
func TestChecksInTheLog(t *testing.T) {
	core, logs := observer.New(zapcore.DebugLevel)
	ins := &Inspector{log: zap.New(core), agent: agentIn(failover.Leading)}
	before, logged := map[string]check.State{}, map[string]check.State{}
	pass := func(other map[string]check.State) {
		rs := results(t, other)
		ins.logChanges(rs, before, logged)
	}
	expect := func(what string, want ...string) {
		t.Helper()
		var got []string
		for _, l := range logs.TakeAll() {
			m := l.ContextMap()
			got = append(got, l.Level.String()+" "+m["action"].(string)+" "+m["state"].(string))
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s: %q, want %q", what, got, want)
		}
	}
	pass(map[string]check.State{"voters": check.Refused, "exchange": check.Refused, "mixed-versions": check.Warning})
	expect("first", "warn exchange refused")
	pass(map[string]check.State{"voters": check.Refused, "exchange": check.Refused, "mixed-versions": check.Warning})
	expect("again", "info voters refused", "warn mixed-versions warning")
	pass(map[string]check.State{"voters": check.Refused, "exchange": check.Refused, "mixed-versions": check.Warning})
	expect("and again")
	pass(nil)
	expect("well")
	pass(map[string]check.State{"voters": check.Refused}) // a failover passes by
	expect("a flap", "info exchange ok", "info mixed-versions ok")
	pass(nil)
	pass(nil)
	expect("well again", "info voters ok")
	ins.agent = agentIn(failover.Starting) // a new member: nothing is there yet
	pass(map[string]check.State{"locks": check.Refused})
	expect("a new member")
	pass(map[string]check.State{"locks": check.Refused})
	expect("still new", "info locks refused")
	unchecked := func() {
		pass(map[string]check.State{"locks": check.Refused, "rejoin": check.NotChecked})
	}
	ins.agent = agentIn(failover.Leaderless)
	unchecked()
	unchecked()
	expect("not checked without a leader")
	ins.agent = agentIn(failover.Leading)
	unchecked()
	expect("not checked with a leader", "info rejoin not-checked")
}

// What a running agent's probe and its question about circles found is what its checks evaluate.
func TestChecksTakeInTheProbe(t *testing.T) {
	var c Checks
	var a preflight.Arbiter
	if c.FillArbiterFacts(&a); a.Probed || a.CircularChecked || a.IsCircular {
		t.Errorf("%+v", a)
	}
	c.SetCircular(nil)
	c.SetProbe(probe.Report{Rounds: 3}, nil)
	if c.FillArbiterFacts(&a); !a.Probed || !a.CircularChecked || a.Report.Rounds != 3 || a.IsCircular || a.Circular != nil {
		t.Errorf("%+v", a)
	}
	c.SetCircular(errors.Join(errors.New("x"), stores.ErrCircular))
	c.SetProbe(probe.Report{}, probe.ErrBusy)
	if c.FillArbiterFacts(&a); !a.IsCircular || !errors.Is(a.ProbeErr, probe.ErrBusy) {
		t.Errorf("%+v", a)
	}
}

// In a critical section nothing is tried beside etcd's files.
func TestChecksWaitForSections(t *testing.T) {
	for _, p := range failover.Phases() {
		ins := &Inspector{agent: agentIn(p)}
		if ins.outsideCriticalSection() == (p.WorksOnData() || p == failover.Fenced) {
			t.Errorf("%s: steady %t", p, ins.outsideCriticalSection())
		}
	}
}

// A running agent checks again when its phase changes, when its certificates have changed, and at
// the latest after the wait.
func TestChecksSleep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := Checks{phaseChanged: make(chan struct{}, 1)}
		unchanged := func() bool { return true }
		took := func(f func()) time.Duration {
			began := time.Now()
			f()
			return time.Since(began)
		}
		if d := took(func() { c.sleep(t.Context(), time.Minute, unchanged) }); d != time.Minute {
			t.Errorf("undisturbed: %v", d)
		}
		c.Wake()
		c.Wake()
		if d := took(func() { c.sleep(t.Context(), time.Minute, unchanged) }); d != 0 {
			t.Errorf("after a change: %v", d)
		}
		go func() {
			time.Sleep(7 * time.Second)
			c.Wake()
		}()
		if d := took(func() { c.sleep(t.Context(), time.Minute, unchanged) }); d != 7*time.Second {
			t.Errorf("a change meanwhile: %v", d)
		}
		n := 0
		if d := took(func() { c.sleep(t.Context(), time.Minute, func() bool { n++; return n < 4 }) }); d != 3*certificatePollInterval {
			t.Errorf("a new certificate: %v", d)
		}
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if c.sleep(ctx, time.Minute, unchanged) {
			t.Error("it goes on although the agent ends")
		}
		(&Checks{}).Wake() // of an agent that makes no checks
	})
}

// One rule hides what a pass in another standing has found wrong with the pair.
func TestOutdatedResultsAreNotShown(t *testing.T) {
	out := Standing{Generation: 2}
	in := Standing{InPair: true, Generation: 2}
	after := func(phases ...failover.Phase) Standing {
		standing := in
		for _, phase := range phases {
			s := failover.State{Phase: phase}
			s.Rec.Generation = 2
			standing = standing.Next(&s)
		}
		return standing
	}
	for name, c := range map[string]struct {
		madeIn, now Standing
		want        check.State
	}{
		"after a rejoin":            {out, in, check.NotChecked},
		"after a whole failover":    {Standing{InPair: true, Generation: 1}, in, check.NotChecked},
		"after a lost quorum":       {in, after(failover.Leaderless, failover.Leading), check.NotChecked},
		"after a leader's transfer": {in, after(failover.Following, failover.Leading), check.Refused},
		"made in this pair":         {in, in, check.Refused},
		"while the member is out":   {out, out, check.Refused},
		"as the member has to stop": {in, out, check.Refused},
	} {
		s := Results{madeIn: c.madeIn, All: []check.Result{
			{Name: "other-member"}, {Name: "etcd-process"}, {Name: "etcd-answers"}, {Name: "voters"},
			{Name: "stored-members", Bars: true}, {Name: "health-listen"}}}
		shown, _ := s.Shown(c.now)
		var got []check.State
		for _, r := range shown {
			got = append(got, r.State)
		}
		want := []check.State{c.want, c.want, c.want, c.want, check.Refused, check.Refused}
		if !slices.Equal(got, want) {
			t.Errorf("%s: %v, want %v", name, got, want)
		}
	}
}
