package agent

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"twok/internal/daemon"
	"twok/internal/daemon/check"
	"twok/internal/pair/failover"
	"twok/internal/pair/preflight"
	"twok/internal/pair/probe"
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

// checkState holds the results of the preflight checks, and those of their inputs that the probe of
// the store supplies from its own goroutine.
type checkState struct {
	mu sync.Mutex // guards the next five
	// probed says that a probe of the store has ended, with report and probeErr.
	probed   bool
	probeErr error
	report   probe.Report
	// circularChecked says that checkCircular has run, with the result circular.
	circularChecked bool
	circular        error

	// snapshot has the results of the last pass, which the loop reads at each step. It is nil before
	// the first pass.
	snapshot atomic.Pointer[checkSnapshot]

	// complete says that a pass with all checks has ended, and not only that of checkFiles.
	complete atomic.Bool
	// nextStartUnsafe says that etcd's next start would have a flag that breaks the rules.
	nextStartUnsafe atomic.Bool

	phaseChanged chan struct{} // of size one; see wake

	// criticalSections grows at each phase of a critical section. A pass during which it has grown is
	// discarded, because it may have seen the agent's own locks and its stop of etcd.
	criticalSections atomic.Uint64
}

// wake asks for another pass soon, because what was refused a moment ago may be right now.
func (c *checkState) wake() {
	select {
	case c.phaseChanged <- struct{}{}:
	default:
	}
}

// checkSnapshot is the result of one pass of the checks. It is never changed once it is stored.
type checkSnapshot struct {
	results  []check.Result
	barring  []check.Result
	warnings []string
	// diskFailure is the error of a disk that has failed, or nil.
	diskFailure error
}

func (c *checkState) setProbe(rep probe.Report, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.probed = true
	c.report = rep
	c.probeErr = err
}

// forgetArbiter drops what is known of a store that is not used any more.
func (c *checkState) forgetArbiter() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.probed = false
	c.report = probe.Report{}
	c.probeErr = nil
	c.circularChecked = false
	c.circular = nil
}

// setCircular stores the answer to whether the store depends on the pair.
func (c *checkState) setCircular(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.circularChecked = true
	c.circular = err
}

// fillArbiterFacts copies the results of the probe and of checkCircular into the facts.
func (c *checkState) fillArbiterFacts(a *preflight.Arbiter) {
	c.mu.Lock()
	defer c.mu.Unlock()
	a.Probed = c.probed
	a.Report = c.report
	a.ProbeErr = c.probeErr
	a.CircularChecked = c.circularChecked
	a.Circular = c.circular
	a.IsCircular = errors.Is(c.circular, stores.ErrCircular)
}

// shown returns the results and the warnings for a status, in which they are never null.
func (s *checkSnapshot) shown() ([]check.Result, []string) {
	if s == nil {
		return []check.Result{}, []string{}
	}
	return s.results, s.warnings
}

// runChecks repeats the checks until ctx ends.
func (a *Agent) runChecks(ctx context.Context) {
	var f preflight.Facts
	var lastDeep time.Time
	var ownCerts [2][]byte
	wait := checkRetryInterval
	before := map[string]check.State{} // of the last pass
	logged := map[string]check.State{}
	if a.checks.snapshot.Load() == nil { // after a reload, what needs a leader must go on barring
		a.checkFiles(ctx)
	}
	for end := time.Now().Add(firstCheckTimeout); time.Now().Before(end) && !a.poller.hasLeader(); {
		if !daemon.Sleep(ctx, 50*time.Millisecond) {
			return
		}
	}
	for {
		sections := a.checks.criticalSections.Load()
		if a.outsideCriticalSection() || a.fencedAndBarred() {
			certs := [2][]byte{
				presentedCertificate(a.cfg().Dialer.ClientTLS),
				presentedCertificate(a.cfg().Dialer.PeerTLS),
			}
			rotated := !bytes.Equal(ownCerts[0], certs[0]) || !bytes.Equal(ownCerts[1], certs[1])
			outdated := rotated || f.HasGaps() || time.Since(lastDeep) >= deepCheckInterval
			deep := outdated || a.checks.bars()
			ownCerts = certs
			if deep {
				lastDeep = time.Now()
			}
			a.refreshFacts(ctx, &f, deep)
			if ctx.Err() != nil {
				return
			}
			if a.checks.criticalSections.Load() != sections {
				lastDeep = time.Time{} // the agent's own locks and stops are among these facts
				continue
			}
			a.updateFactMetrics(&f)
			a.checks.nextStartUnsafe.Store(f.Process.Next.Unsafe)
			rs := preflight.Run(&f)
			a.checks.setResults(rs, f.DiskFailure(), a.awaitsRejoin())
			a.checks.complete.Store(true)
			changed := a.logChanges(rs, before, logged)
			switch {
			case changed, a.checks.bars() && !a.poller.hasLeader(): // a claim or a rejoin may be waiting
				wait = checkRetryInterval
			case len(check.Names(rs, check.Refused)) > 0:
				wait = min(2*wait, checkInterval)
			default:
				wait = checkInterval
			}
		}
		sameCerts := func() bool {
			return bytes.Equal(ownCerts[0], presentedCertificate(a.cfg().Dialer.ClientTLS)) &&
				bytes.Equal(ownCerts[1], presentedCertificate(a.cfg().Dialer.PeerTLS))
		}
		if !daemon.Sleep(ctx, minCheckInterval) ||
			!a.checks.sleep(ctx, wait-minCheckInterval, sameCerts) {
			return
		}
	}
}

// checkFiles is the first pass, which asks neither etcd nor the arbiter. It is quick, because no
// claim is made before it, and it shows only what bars.
func (a *Agent) checkFiles(ctx context.Context) {
	f := preflight.Facts{Running: true, Etcd: preflight.Etcd{Err: errNotAsked}}
	a.inspectLocal(ctx, &f, true)
	f.Client.Own = preflight.InspectOwnCertificate(a.cfg().Dialer.ClientTLS, "--client-cert")
	f.Peer.Own = preflight.InspectOwnCertificate(a.cfg().Dialer.PeerTLS, "--peer-cert")
	a.checks.nextStartUnsafe.Store(f.Process.Next.Unsafe)
	a.checks.setResults(preflight.Barring(preflight.Run(&f), nil, false), f.DiskFailure(), false)
}

// sleep waits for d, or until the phase changes or keepWaiting returns false. It returns false if
// ctx has ended.
func (c *checkState) sleep(ctx context.Context, d time.Duration, keepWaiting func() bool) bool {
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

// hasLeader says whether the local etcd was seen with a leader.
func (p *poller) hasLeader() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.obs.Etcd == failover.EtcdHasLeader
}

// outsideCriticalSection says whether the agent neither works on etcd or its files, nor keeps etcd
// down.
func (a *Agent) outsideCriticalSection() bool {
	phase := a.status.Load().facts.phase
	return !phase.WorksOnData() && phase != failover.Fenced && !a.locked.Load()
}

// fencedAndBarred says whether the agent keeps etcd down, and a check keeps it from rejoining.
func (a *Agent) fencedAndBarred() bool {
	return a.status.Load().facts.phase == failover.Fenced && a.checks.bars()
}

// awaitsRejoin says whether this member waits to rejoin the survivor.
func (a *Agent) awaitsRejoin() bool {
	phase := a.status.Load().facts.phase
	return phase == failover.Lost || phase == failover.Fenced
}

func (c *checkState) bars() bool {
	s := c.snapshot.Load()
	return s != nil && len(s.barring) > 0
}

// barringCheck names the first check that forbids the core to touch etcd, or is empty. Without a
// leader free-space is left out, because the core measures the space itself, right before it needs
// it, and then gives the reason disk-full.
func (c *checkState) barringCheck(etcd failover.EtcdState) string {
	s := c.snapshot.Load()
	led := etcd == failover.EtcdHasLeader
	if s == nil {
		if led {
			return ""
		}
		return notCheckedYet
	}
	for _, r := range s.barring {
		if led || r.Name != "free-space" {
			return r.Name
		}
	}
	return ""
}

// nextStartUntried says whether etcd's next start would run a program or settings that have not run
// yet.
func (c *checkState) nextStartUntried() bool {
	s := c.snapshot.Load()
	return s != nil && slices.Contains(check.Names(s.results, check.Warning), "next-start")
}

// setResults publishes the results of a pass. rejoining is as in preflight.Barring.
func (c *checkState) setResults(rs []check.Result, diskFailure error, rejoining bool) {
	var before []check.Result
	if s := c.snapshot.Load(); s != nil {
		before = s.barring
	}
	s := &checkSnapshot{results: append([]check.Result{}, rs...), warnings: []string{},
		barring: preflight.Barring(rs, before, rejoining), diskFailure: diskFailure}
	for _, r := range s.barring {
		s.warnings = append(s.warnings, r.Name+": "+r.Detail)
	}
	c.snapshot.Store(s)
}

// logChanges logs the results that changed, and says whether any differs from the last pass. A
// refusal that bars a member with a leader is logged at once. Anything else is logged only when
// seen twice, because a starting etcd and every failover cause short-lived results.
func (a *Agent) logChanges(rs []check.Result, before, logged map[string]check.State) bool {
	changed := false
	bars := map[string]bool{}
	if a.status.Load().facts.phase.HasLeader() {
		for _, r := range preflight.Barring(rs, nil, false) {
			bars[r.Name] = true
		}
	}
	for _, r := range rs {
		last, known := before[r.Name]
		before[r.Name] = r.State
		changed = changed || !known || last != r.State
		was, everLogged := logged[r.Name]
		if !everLogged {
			was = check.OK
		}
		if was == r.State || !(bars[r.Name] || (known && last == r.State)) {
			continue
		}
		logged[r.Name] = r.State
		log := a.log.Info
		if bars[r.Name] || r.State == check.Warning {
			log = a.log.Warn
		}
		log("check", zap.String("action", r.Name), zap.Stringer("state", r.State),
			zap.String("detail", r.Detail), zap.String("remedy", r.Remedy))
	}
	return changed
}

// refreshFacts collects the facts of a running agent. Without deep it reuses the expensive ones.
func (a *Agent) refreshFacts(ctx context.Context, f *preflight.Facts, deep bool) {
	f.Running = true
	a.inspect(ctx, f, deep)
	arb := &f.Arbiter
	a.checks.fillArbiterFacts(arb)
	st := a.status.Load()
	f.Now = time.Now() // the record may have been written during the inspection
	if st.facts.phase == failover.Fenced {
		f.Locks.WALHeld = false // by this agent
	}
	rec := st.record
	arb.SharedHost = a.sharedHost(ctx)
	arb.Status = rec.status
	arb.Record = rec.id
	arb.Cluster = rec.cluster
	arb.Generation = st.Generation
	arb.Written = time.Time{}
	if rec.written != 0 {
		arb.Written = time.UnixMilli(rec.written)
	}
	arb.Armed = rec.armed
	arb.Reason = rec.why
	arb.Evaluated = st.facts.phase != failover.Starting
	arb.Alone = st.facts.phase == failover.Alone
	f.Health = preflight.Health{Own: true}
}
