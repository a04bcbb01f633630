package observe

import (
	"context"
	"os"
	"testing"
	"testing/synctest"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"twok/arbiter"
	"twok/internal/pair/failover"
	"twok/internal/pair/statefile"
)

// slowArbiter answers no read in time.
type slowArbiter struct{}

func (slowArbiter) Read(ctx context.Context) ([]byte, arbiter.Version, error) {
	<-ctx.Done()
	return nil, arbiter.Version{}, ctx.Err()
}

// socketTimeout is an arbiter whose client gives up at the deadline by a timer of its own, which
// may fire before the context's.
type socketTimeout struct{}

func (socketTimeout) Read(ctx context.Context) ([]byte, arbiter.Version, error) {
	deadline, _ := ctx.Deadline()
	time.Sleep(time.Until(deadline))
	return nil, arbiter.Version{}, os.ErrDeadlineExceeded
}

// refusingArbiter fails each read at once.
type refusingArbiter struct{}

func (refusingArbiter) Read(context.Context) ([]byte, arbiter.Version, error) {
	return nil, arbiter.Version{}, arbiter.ErrUnavailable
}

// pollerInOutage has no leader beside a member that answers. Its last probe was late.
func pollerInOutage(cfg Config, linkLoses bool) *Poller {
	p := NewPoller(cfg, &statefile.File{}, notBlank)
	p.obs.Etcd = failover.EtcdNoLeader
	p.obs.Voters.Count = 2
	p.OnUsualRead(time.Millisecond)
	p.vitals.link.Answered(time.Now(), time.Millisecond, cfg.stall(), false)
	p.vitals.link.Answered(time.Now(), 300*time.Millisecond, cfg.stall(), linkLoses)
	return p
}

// impairedAfter lets the poller test the arbiter so many times, and returns its verdict.
func impairedAfter(t *testing.T, p *Poller, polls int) bool {
	for range polls {
		time.Sleep(vitalsInterval)
		p.other.lastContact = time.Now()
		p.mu.Lock()
		p.testCalls(t.Context(), time.Now())
		p.mu.Unlock()
		p.other.probes.Wait()
	}
	o, _ := p.TakeObservation()
	return o.Impaired
}

// In an outage beside a member that answers, late calls to the arbiter show a bad network only if
// the link to that member loses packets too.
func TestLateCallsAloneDoNotImpair(t *testing.T) {
	for _, linkLoses := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			cfg := testConfig(t, silentEtcd{})
			cfg.Arbiter = slowArbiter{}
			if impaired := impairedAfter(t, pollerInOutage(cfg, linkLoses), 10); impaired != linkLoses {
				t.Errorf("the link loses packets: %t, and impaired is %t", linkLoses, impaired)
			}
		})
	}
}

// A call is late by the time that it took, whichever timer has ended it.
func TestEveryTimeoutIsLate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := testConfig(t, silentEtcd{})
		cfg.Arbiter = socketTimeout{}
		for range 100 { // the two timers are due at the same moment, and fire in either order
			if !impairedAfter(t, pollerInOutage(cfg, true), 3) {
				t.Fatal("three calls have timed out beside a link that loses packets, and the site is sound")
			}
		}
		cfg.Arbiter = refusingArbiter{}
		if impairedAfter(t, pollerInOutage(cfg, true), 10) {
			t.Error("refusals that came in time count as lost packets")
		}
	})
}

// An etcd that was restarted in an outage shows no members until it has a leader. Its site is as
// sick as before, and can still be found so. A learner shows none either, but races with nobody.
func TestRestartOfEtcdKeepsTheVerdict(t *testing.T) {
	for _, testsBefore := range []int{1, 10} {
		synctest.Test(t, func(t *testing.T) {
			cfg := testConfig(t, silentEtcd{})
			cfg.Arbiter = slowArbiter{}
			p := pollerInOutage(cfg, true)
			found := impairedAfter(t, p, testsBefore)
			p.obs.SetSilent(failover.EtcdUnreachable)
			if impairedAfter(t, p, 1) != found {
				t.Errorf("impaired was %t, and the restart has changed that", found)
			}
			p.obs.SetSilent(failover.EtcdNoLeader)
			if !impairedAfter(t, p, 10) {
				t.Errorf("with %d tests before the restart, the site is sound after it", testsBefore)
			}
			p.obs.Etcd = failover.EtcdHasLeader
			p.obs.Learner = true
			if impairedAfter(t, p, 1) {
				t.Error("the outage before its rejoin holds the learner back")
			}
		})
	}
}

// An impaired member waits for twice claim-after, however long that is.
func TestVerdictOutlastsTheWaitForAClaim(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := testConfig(t, silentEtcd{})
		cfg.Arbiter = slowArbiter{}
		cfg.ClaimAfter = 30 * time.Second
		p := pollerInOutage(cfg, true)
		impairedAfter(t, p, 10)
		p.obs.SetSilent(failover.EtcdNoLeader)
		for began := time.Now(); time.Since(began) < 3*cfg.ClaimAfter; {
			if !impairedAfter(t, p, 1) {
				t.Fatalf("the site is sound %v after the restart of its etcd", time.Since(began))
			}
		}
	})
}

// countingArbiter counts its reads.
type countingArbiter struct{ reads *int }

func (a countingArbiter) Read(context.Context) ([]byte, arbiter.Version, error) {
	*a.reads++
	return nil, arbiter.Version{}, nil
}

// A store may charge for each read, and a member that has lost may stay without a leader for days.
func TestLostMemberStopsTestingTheArbiter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := testConfig(t, silentEtcd{})
		reads := 0
		cfg.Arbiter = countingArbiter{&reads}
		p := pollerInOutage(cfg, true)
		impairedAfter(t, p, 1)
		p.obs.SetSilent(failover.EtcdNoLeader)
		impairedAfter(t, p, 3000)
		if reads < 2 || reads > 101 {
			t.Errorf("%d reads in ten minutes without a member list, want 2 to 101", reads)
		}
	})
}

// slowReads is an etcd whose linearizable reads take so long.
type slowReads struct {
	silentClient
	took time.Duration
}

func (c slowReads) MemberList(ctx context.Context,
	_ ...clientv3.OpOption) (*clientv3.MemberListResponse, error) {
	select {
	case <-time.After(c.took):
		return &clientv3.MemberListResponse{}, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// A read of two seconds is a stall, unless the link delays every packet by one.
func TestQueueIsNoStall(t *testing.T) {
	for delay, want := range map[time.Duration]bool{time.Millisecond: true, time.Second: false} {
		synctest.Test(t, func(t *testing.T) {
			cfg := testConfig(t, silentEtcd{})
			cfg.Local = slowReads{took: 2 * time.Second}
			p := NewPoller(cfg, &statefile.File{}, notBlank)
			defer p.other.probes.Wait()
			p.obs.Etcd = failover.EtcdHasLeader
			p.obs.Voters.Count = 2
			p.other.lastContact = time.Now()
			p.vitals.link.Answered(time.Now(), delay, cfg.stall(), false)
			p.vitals.link.Answered(time.Now(), delay, cfg.stall(), false)
			stalled := false
			for range 200 {
				p.mu.Lock()
				p.testQuorum(t.Context())
				stalled = stalled || p.stalled(time.Now())
				p.mu.Unlock()
				time.Sleep(50 * time.Millisecond)
			}
			if stalled != want {
				t.Errorf("with a delay of %v stalled is %t", delay, stalled)
			}
		})
	}
}

// A stall reaches back to its read, once, and only beside a member that has fallen silent.
func TestStallReachesBack(t *testing.T) {
	nothing := func(*Poller, int) {}
	for name, c := range map[string]struct {
		beforeTick func(p *Poller, n int)
		want       uint32
	}{
		"the other member is silent": {nothing, 4},
		"it answers":                 {func(p *Poller, _ int) { p.obs.PeerReachable = true }, 0},
		"it falls silent later":      {func(p *Poller, n int) { p.obs.PeerReachable = n < 3 }, 1},
		"only its port is silent":    {func(p *Poller, _ int) { p.other.readsWork = true }, 0},
		"the agent is suspended": {func(_ *Poller, n int) {
			if n == 2 {
				time.Sleep(time.Minute)
			}
		}, 2},
		"an earlier read was answered": {func(p *Poller, n int) {
			if n == 3 {
				p.vitals.quorum.Answered()
				p.vitals.quorum.Asked(time.Now())
			}
		}, 5},
	} {
		synctest.Test(t, func(t *testing.T) {
			cfg := testConfig(t, silentEtcd{})
			cfg.Tick = 20 * time.Millisecond // a fifth of the time that a read is given
			p := NewPoller(cfg, &statefile.File{}, notBlank)
			p.vitals.quorum.Asked(time.Now())
			var before uint32
			var o failover.Obs
			for n := range 100 {
				time.Sleep(cfg.Tick)
				c.beforeTick(p, n)
				o, _ = p.TakeObservation()
				before += o.StalledBefore
			}
			if !o.Stalled || before != c.want {
				t.Errorf("%s: stalled %t, and %d ticks before, want %d", name, o.Stalled, before, c.want)
			}
		})
	}
}

// One lost packet is no verdict on a voter's link, and no warning. It keeps a learner waiting until
// clean probes have outweighed it.
func TestLearnersLinkHasToProveItself(t *testing.T) {
	cfg := testConfig(t, silentEtcd{})
	p := pollerInOutage(cfg, true)
	lossy := func() bool {
		o, _ := p.TakeObservation()
		return o.LossyLink
	}
	if lossy() {
		t.Error("one lost packet makes a voter's link lossy")
	}
	p.obs.Learner = true
	for clean := range 8 {
		if slow := p.Slow(time.Now()); !lossy() || slow != (Slow{}) {
			t.Fatalf("after %d clean probes lossy is %t, and the warning is %+v", clean, lossy(), slow)
		}
		p.vitals.link.Answered(time.Now(), time.Millisecond, cfg.stall(), false)
	}
	if lossy() {
		t.Error("eight clean probes have not cleared the link")
	}
}

func TestLearnersLinkIsClearedByAMinuteWithoutAStall(t *testing.T) {
	cfg := testConfig(t, silentEtcd{})
	p := pollerInOutage(cfg, true)
	p.obs.Learner = true
	began := time.Now()
	lossyAfter := func(from, to int) bool {
		var now time.Time
		for second := from; second < to; second++ {
			now = began.Add(time.Duration(second) * time.Second)
			p.vitals.link.Answered(now, 300*time.Millisecond, cfg.stall(), true)
			p.vitals.link.Answered(now, time.Millisecond, cfg.stall(), false)
		}
		return p.sickness(now).lossyLink
	}
	if early, late := lossyAfter(0, 50), lossyAfter(50, 70); !early || late {
		t.Errorf("lossy after 50 s: %t, and after 70 s: %t", early, late)
	}
}
