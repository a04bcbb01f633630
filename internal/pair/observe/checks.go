package observe

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"twok/internal/clock"
	"twok/internal/daemon/check"
	"twok/internal/pair/failover"
	"twok/internal/pair/preflight"
	"twok/internal/pair/probe"
	"twok/internal/pair/statefile"
	"twok/internal/pair/stores"
)

// Cheap checks run every checkInterval. While a check refuses, the wait starts at
// checkRetryInterval and doubles. Checks that write or dial (trials, certificates) run every
// deepCheckInterval, when the agent's own certificates have changed, while one of them could not
// see what it looks at, and while a check bars the member.
const (
	checkInterval           = time.Minute
	checkRetryInterval      = 2 * time.Second
	deepCheckInterval       = time.Hour
	certificatePollInterval = 5 * time.Second // for a rotation of the agent's own certificates
	minCheckInterval        = time.Second     // between two passes, whatever happens

	// The first pass waits this long for etcd to have a leader, because it would see little before.
	firstCheckTimeout = 5 * time.Second
)

// notCheckedYet stands for the check that bars, until the checks have run once.
const notCheckedYet = "not checked yet"

// Checks holds the results of the preflight checks, and those of their inputs that the probe of
// the store supplies from its own goroutine.
type Checks struct {
	mu sync.Mutex // guards the next five
	// probed says that a probe of the store has ended, with report and probeErr.
	probed   bool
	probeErr error
	report   probe.Report
	// circularChecked says that SetCircular was called, with circular.
	circularChecked bool
	circular        error

	// snapshot has the results of the last pass, which the loop reads at each step. It is nil before
	// the first pass.
	snapshot atomic.Pointer[Results]

	// facts are those of the last pass, or nil. They are never changed once they are stored.
	facts atomic.Pointer[preflight.Facts]

	// complete says that a pass with all checks has ended, and not only that of checkFiles.
	complete atomic.Bool
	// nextStartUnsafe says that etcd's next start would have a flag that breaks the rules.
	nextStartUnsafe atomic.Bool

	phaseChanged chan struct{} // of size one; see Wake

	// criticalSections grows at each phase of a critical section. A pass during which it has grown is
	// discarded, because it may have seen the agent's own locks and its stop of etcd.
	criticalSections atomic.Uint64
}

// Wake asks for another pass soon, because what was refused a moment ago may be right now.
func (c *Checks) Wake() {
	select {
	case c.phaseChanged <- struct{}{}:
	default:
	}
}

// DiscardPass keeps the pass that is under way from counting; see criticalSections.
func (c *Checks) DiscardPass() { c.criticalSections.Add(1) }

// Latest returns the results of the last pass, or nil before the first one.
func (c *Checks) Latest() *Results { return c.snapshot.Load() }

// Results are those of one pass of the checks. They are never changed once they are stored.
type Results struct {
	All     []check.Result
	Barring []check.Result
	// DiskFailure is the error of a disk that has failed, or nil.
	DiskFailure error
	// madeIn is the member's standing throughout the pass. It is zero if that has changed meanwhile.
	madeIn Standing
}

// Standing is the state of a member that the results of a preflight.OfPair check depend on.
type Standing struct {
	InPair     bool // it is one of two voters with a leader
	Generation uint64
	// departures counts how often it has left the pair. A restart of the other member's etcd changes
	// no generation, and can begin and end within one pass.
	departures uint64
}

// Next is the standing once the member is in this state.
func (was Standing) Next(s *failover.State) Standing {
	now := Standing{InPair: s.Phase.InPair(), Generation: s.Rec.Generation, departures: was.departures}
	if was.InPair && !now.InPair {
		now.departures++
	}
	return now
}

func (ins *Inspector) standing() Standing { return ins.agent.View().Standing }

// SetProbe stores the outcome of the agent's probe of the store.
func (c *Checks) SetProbe(rep probe.Report, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.probed = true
	c.report = rep
	c.probeErr = err
}

// forgetArbiter drops what is known of a store that is not used any more.
func (c *Checks) forgetArbiter() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.probed = false
	c.report = probe.Report{}
	c.probeErr = nil
	c.circularChecked = false
	c.circular = nil
}

// SetCircular stores the answer to whether the store depends on the pair.
func (c *Checks) SetCircular(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.circularChecked = true
	c.circular = err
}

// FillArbiterFacts copies what SetProbe and SetCircular have stored into the facts.
func (c *Checks) FillArbiterFacts(a *preflight.Arbiter) {
	c.mu.Lock()
	defer c.mu.Unlock()
	a.Probed = c.probed
	a.Report = c.report
	a.ProbeErr = c.probeErr
	a.CircularChecked = c.circularChecked
	a.Circular = c.circular
	a.IsCircular = errors.Is(c.circular, stores.ErrCircular)
}

// Shown returns the results and the warnings for a status, in which they are never null.
// What was wrong with the pair in another standing is outdated once the member is in the pair.
func (s *Results) Shown(now Standing) ([]check.Result, []string) {
	if s == nil {
		return []check.Result{}, []string{}
	}
	warnings := []string{}
	for _, r := range s.Barring {
		warnings = append(warnings, r.Name+": "+r.Detail)
	}
	if !now.InPair || s.madeIn == now {
		return s.All, warnings
	}
	results := slices.Clone(s.All)
	for i, r := range results {
		if preflight.Is(r.Name, preflight.OfPair) && r.State != check.OK && !r.Bars {
			results[i] = check.Result{Name: r.Name, State: check.NotChecked,
				Detail: "not checked since both members became available", Remedy: "wait a moment"}
		}
	}
	return results, warnings
}

// runChecks repeats the checks until ctx ends.
func (ins *Inspector) runChecks(ctx context.Context) {
	var f preflight.Facts
	var lastDeep time.Time
	var ownCerts [2][]byte
	wait := checkRetryInterval
	before := map[string]check.State{} // of the last pass
	logged := map[string]check.State{}
	if ins.Checks.snapshot.Load() == nil { // after a reload, what needs a leader must go on barring
		ins.checkFiles(ctx)
	}
	for end := time.Now().Add(firstCheckTimeout); time.Now().Before(end) && !ins.poller.hasLeader(); {
		if !clock.Sleep(ctx, 50*time.Millisecond) {
			return
		}
	}
	for {
		sections := ins.Checks.criticalSections.Load()
		began := ins.standing()
		wasBarred, diskFailed := ins.coreIsBarred(), ins.fencedOnFailingDisk()
		if ins.outsideCriticalSection() || ins.fencedAndBarred() || diskFailed {
			certs := [2][]byte{
				presentedCertificate(ins.cfg().Dialer.ClientTLS),
				presentedCertificate(ins.cfg().Dialer.PeerTLS),
			}
			rotated := !bytes.Equal(ownCerts[0], certs[0]) || !bytes.Equal(ownCerts[1], certs[1])
			outdated := rotated || f.HasGaps() || time.Since(lastDeep) >= deepCheckInterval
			deep := outdated || ins.Checks.bars() || diskFailed
			ownCerts = certs
			if deep {
				lastDeep = time.Now()
			}
			ins.refreshFacts(ctx, &f, deep)
			if ctx.Err() != nil {
				return
			}
			if ins.Checks.criticalSections.Load() != sections {
				lastDeep = time.Time{} // the agent's own locks and stops are among these facts
				continue
			}
			ins.agent.OnFacts(&f)
			ins.Checks.facts.Store(new(f))
			ins.Checks.nextStartUnsafe.Store(f.Process.Next.Unsafe)
			rs := preflight.Run(&f)
			madeIn := began
			if ins.standing() != began {
				madeIn = Standing{}
			}
			ins.Checks.setResults(rs, f.DiskFailure(), ins.awaitsRejoin(), madeIn)
			ins.Checks.complete.Store(true)
			changed := ins.logChanges(rs, before, logged)
			switch {
			case changed, ins.Checks.bars() && !ins.poller.hasLeader(): // a claim or a rejoin may be waiting
				wait = checkRetryInterval
			case len(check.Names(rs, check.Refused)) > 0:
				wait = min(2*wait, checkInterval)
			default:
				wait = checkInterval
			}
		}
		unchanged := func() bool {
			return ins.standing() == began && ins.coreIsBarred() == wasBarred &&
				ins.fencedOnFailingDisk() == diskFailed &&
				bytes.Equal(ownCerts[0], presentedCertificate(ins.cfg().Dialer.ClientTLS)) &&
				bytes.Equal(ownCerts[1], presentedCertificate(ins.cfg().Dialer.PeerTLS))
		}
		if !clock.Sleep(ctx, minCheckInterval) ||
			!ins.Checks.sleep(ctx, wait-minCheckInterval, unchanged) {
			return
		}
	}
}

// checkFiles is the first pass, which asks neither etcd nor the arbiter. It is quick, because no
// claim is made before it, and it shows only what bars.
func (ins *Inspector) checkFiles(ctx context.Context) {
	f := preflight.Facts{Running: true, Etcd: preflight.Etcd{Err: errNotAsked}}
	ins.inspectLocal(ctx, &f, true)
	f.Client.Own = preflight.InspectOwnCertificate(ins.cfg().Dialer.ClientTLS, "--client-cert")
	f.Peer.Own = preflight.InspectOwnCertificate(ins.cfg().Dialer.PeerTLS, "--peer-cert")
	ins.Checks.nextStartUnsafe.Store(f.Process.Next.Unsafe)
	barring := preflight.Barring(preflight.Run(&f), nil, false)
	ins.Checks.setResults(barring, f.DiskFailure(), false, Standing{})
}

// sleep waits for d, or until the phase changes or keepWaiting returns false. It returns false if
// ctx has ended.
func (c *Checks) sleep(ctx context.Context, d time.Duration, keepWaiting func() bool) bool {
	for end := time.Now().Add(d); time.Now().Before(end) && keepWaiting(); {
		select {
		case <-ctx.Done():
			return false
		case <-c.phaseChanged:
			return true
		case <-time.After(min(certificatePollInterval, time.Until(end))):
		}
	}
	return ctx.Err() == nil
}

// outsideCriticalSection says whether the agent neither works on etcd or its files, nor keeps etcd
// down.
func (ins *Inspector) outsideCriticalSection() bool {
	v := ins.agent.View()
	return !v.Phase.WorksOnData() && v.Phase != failover.Fenced && !v.Locked
}

// fencedAndBarred says whether the agent keeps etcd down, and a check keeps it from rejoining.
func (ins *Inspector) fencedAndBarred() bool {
	return ins.agent.View().Phase == failover.Fenced && ins.Checks.bars()
}

// fencedOnFailingDisk is the one check that goes on while the agent keeps etcd down.
func (ins *Inspector) fencedOnFailingDisk() bool {
	if ins.agent.View().Phase != failover.Fenced {
		return false
	}
	f := preflight.Facts{Dir: preflight.InspectDir(ins.cfg().DataDir, statefile.Name)}
	return f.DiskFailure() != nil
}

// awaitsRejoin says whether this member waits to rejoin the survivor.
func (ins *Inspector) awaitsRejoin() bool {
	phase := ins.agent.View().Phase
	return phase == failover.Lost || phase == failover.Fenced
}

// coreIsBarred can become true between two passes, because the poller reads etcd's version too.
// Only a pass has the remedy.
func (ins *Inspector) coreIsBarred() bool { return ins.agent.View().Record.Why == failover.Barred }

func (c *Checks) bars() bool {
	s := c.snapshot.Load()
	return s != nil && len(s.Barring) > 0
}

// barringCheck names the first check that forbids the core to touch etcd, or is empty. Without a
// leader those are left out that the core measures itself, because it then gives its own reason.
func (c *Checks) barringCheck(etcd failover.EtcdState) string {
	s := c.snapshot.Load()
	led := etcd == failover.EtcdHasLeader
	if s == nil {
		if led {
			return ""
		}
		return notCheckedYet
	}
	for _, r := range s.Barring {
		if led || !preflight.Is(r.Name, preflight.CoreMeasures) {
			return r.Name
		}
	}
	return ""
}

// nextStartUntried says whether etcd's next start would run a program or settings that have not run
// yet.
func (c *Checks) nextStartUntried() bool {
	s := c.snapshot.Load()
	return s != nil && preflight.Any(s.All, preflight.WarnsOfNewStart, check.Warning)
}

// setResults publishes the results of a pass. rejoining is as in preflight.Barring.
func (c *Checks) setResults(rs []check.Result, diskFailure error, rejoining bool, madeIn Standing) {
	var before []check.Result
	if s := c.snapshot.Load(); s != nil {
		before = s.Barring
	}
	c.snapshot.Store(&Results{All: append([]check.Result{}, rs...),
		Barring: preflight.Barring(rs, before, rejoining), DiskFailure: diskFailure, madeIn: madeIn})
}

// logChanges logs the results that changed, and says whether any differs from the last pass. A
// refusal that bars a member with a leader is logged at once. Anything else is logged only when
// seen twice, because a starting etcd and every failover cause short-lived results.
func (ins *Inspector) logChanges(rs []check.Result, before, logged map[string]check.State) bool {
	changed := false
	bars := map[string]bool{}
	hasLeader := ins.agent.View().Phase.HasLeader()
	if hasLeader {
		for _, r := range preflight.Barring(rs, nil, false) {
			bars[r.Name] = true
		}
	}
	for _, r := range rs {
		last, known := before[r.Name]
		before[r.Name] = r.State
		changed = changed || !known || last != r.State
		if r.State == check.NotChecked && !hasLeader {
			continue // its remedy, such as to start etcd, is wrong while the agent keeps etcd stopped
		}
		was, everLogged := logged[r.Name]
		if !everLogged {
			was = check.OK
		}
		if was == r.State || !(bars[r.Name] || (known && last == r.State)) {
			continue
		}
		logged[r.Name] = r.State
		log := ins.log.Info
		if bars[r.Name] || r.State == check.Warning {
			log = ins.log.Warn
		}
		log("check", zap.String("action", r.Name), zap.Stringer("state", r.State),
			zap.String("detail", r.Detail), zap.String("remedy", r.Remedy))
	}
	return changed
}

// refreshFacts collects the facts of a running agent. Without deep it reuses the expensive ones.
func (ins *Inspector) refreshFacts(ctx context.Context, f *preflight.Facts, deep bool) {
	f.Running = true
	ins.Inspect(ctx, f, deep)
	arb := &f.Arbiter
	ins.Checks.FillArbiterFacts(arb)
	st := ins.agent.View()
	f.Now = time.Now() // the record may have been written during the inspection
	if st.Phase == failover.Fenced {
		f.Locks.WALHeld = false // by this agent
	}
	rec := st.Record
	arb.SharedHost = ins.agent.SharedHost(ctx)
	arb.Status = rec.Status
	arb.Record = rec.ID
	arb.Cluster = rec.Cluster
	arb.Generation = st.Generation
	arb.Written = time.Time{}
	if rec.Written != 0 {
		arb.Written = time.UnixMilli(rec.Written)
	}
	arb.Armed = rec.Armed
	arb.Reason = rec.Why
	arb.Evaluated = st.Phase != failover.Starting
	arb.Alone = st.Phase == failover.Alone
	f.Health = preflight.Health{Own: true}
}
