package observe

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"twok/internal/daemon/check"
	etcdprocess "twok/internal/etcd/process"
	"twok/internal/pair/failover"
	"twok/internal/pair/vitals"
)

// This file measures whether this site, or the link to the other one, is sick (P12, P20).

const (
	vitalsInterval = 200 * time.Millisecond
	// troubleLasts is how long the agent looks closely after anything was late. Otherwise it only
	// reads the disk's counters, at the longer of these intervals.
	troubleLasts                       = 20 * time.Second
	diskInterval, troubledDiskInterval = 10 * time.Second, 2 * time.Second
	// slowSync is ten times what etcd asks of a disk.
	slowSync = 100 * time.Millisecond
)

// vitalSigns are the measurements. Poller.mu guards them.
type vitalSigns struct {
	link      vitals.Link
	calls     vitals.Calls
	disk      vitals.Disk
	pauses    vitals.Pauses
	quorum    vitals.Quorum
	elections vitals.Elections

	troubledAt, diskReadAt time.Time
	// workedAt is when the pair last had no outage. unevenAt is when it last had one in which the
	// other member still answered, over a link that may lose packets. That shows a lossy link sooner
	// than the few probes that it allows.
	workedAt, unevenAt time.Time
	pairedAt           time.Time // when etcd last showed two voters
	silentTicks        uint32    // the last observations that may yet turn out to be a stall
	// answeredAt is when the local etcd answered its last probe. Zero: it was not asked, or was down.
	answeredAt time.Time
	answeredBy etcdprocess.StartID

	linkBusy, callBusy, diskBusy, processBusy, quorumBusy atomic.Bool
}

// SlowCause is the word for what makes a member slow, in /health and in the metrics.
type SlowCause string

// The causes.
const (
	SlowDisk    SlowCause = "disk"
	SlowProcess SlowCause = "process"
	SlowNetwork SlowCause = "network"
	SlowLink    SlowCause = "link"
)

// SlowCauses lists them all.
func SlowCauses() []SlowCause { return []SlowCause{SlowDisk, SlowProcess, SlowNetwork, SlowLink} }

// Slow says why a member delays or stops the pair's writes. The zero value means that it does not.
type Slow struct {
	Cause  SlowCause `json:"cause"`
	Detail string    `json:"detail"`
}

// Warning is how the checks of a status show it, for a voter of this name.
func (s Slow) Warning(name string) check.Result {
	cure := "fix that, or give up the second copy with twok drain " + name
	if s.Cause == SlowLink {
		cure = "check whether the other member's status reports a cause, and otherwise repair the link"
	}
	return check.Result{Name: "slow-member", State: check.Warning, Detail: s.Detail,
		Remedy: "each write waits for both members: " + cure +
			"; docs/operations.md#a-member-is-slow"}
}

// sickness is what follows from the vital signs.
type sickness struct {
	Slow
	impaired, lossyLink bool // as in failover.Obs
}

// sickness evaluates the vital signs. p.mu is held.
func (p *Poller) sickness(now time.Time) sickness {
	v := &p.vitals
	diskStalls := v.disk.Sync() >= p.cfg.stall()
	s := sickness{lossyLink: v.link.Lossy(now)}
	lossySite := (s.lossyLink || p.isUneven(now)) && v.calls.Lossy()
	s.impaired = lossySite || diskStalls || v.pauses.Repeated()
	switch {
	case v.pauses.Repeated():
		s.Slow = Slow{SlowProcess, "etcd or its agent pauses repeatedly, as if starved of CPU or memory"}
	case lossySite:
		s.Slow = Slow{SlowNetwork, "this site loses packets to the other member and to the arbiter"}
	case s.lossyLink && !diskStalls:
		s.Slow = Slow{SlowLink, "the link to the other member loses packets"}
	case v.disk.Sync() >= slowSync:
		took := v.disk.Sync().Round(10 * time.Millisecond)
		s.Slow = Slow{SlowDisk, fmt.Sprintf("the disk takes %v for each sync of etcd's WAL", took)}
	}
	// Few probes complete on a link that stalls, so a learner may catch up before the link counts as
	// lossy. Promoting it then would cost another takeover.
	s.lossyLink = s.lossyLink || p.obs.Learner && v.link.MayBeLossy(now)
	return s
}

// Slow says what makes this member slow now.
func (p *Poller) Slow(now time.Time) Slow {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.sickness(now).Slow
}

// alone runs a probe beside the polls, unless the last one of its kind still runs.
func (p *Poller) alone(busy *atomic.Bool, probe func()) {
	if !busy.Swap(true) {
		p.other.probes.Go(func() {
			defer busy.Store(false)
			probe()
		})
	}
}

// pollVitals begins the probes that are due.
func (p *Poller) pollVitals(ctx context.Context, _ int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	v, now := &p.vitals, time.Now()
	survivor := p.obs.Voters.Count == 1 && !p.obs.Learner
	if !p.idle.active() && !survivor || v.pauses.Repeated() {
		v.troubledAt = now
	}
	interval := diskInterval
	if now.Sub(v.troubledAt) < troubleLasts {
		interval = troubledDiskInterval
		p.alone(&v.processBusy, func() { p.probeProcess(ctx) })
	} else {
		v.answeredAt = time.Time{}
	}
	if now.Sub(v.diskReadAt) >= interval && p.obs.Etcd != failover.EtcdUnknown {
		v.diskReadAt = now
		p.alone(&v.diskBusy, func() { p.readSyncs(ctx) })
	}
	p.testCalls(ctx, now)
}

// inPair says whether this member may race with another voter. An etcd that is restarted in an
// outage shows no members until it has a leader. Nor does that of a member that has lost, so the
// last list counts only for longer than an impaired member waits with its claim. p.mu is held.
func (p *Poller) inPair(now time.Time) bool {
	if p.obs.Voters.Count == 0 && !p.obs.Learner {
		return now.Sub(p.vitals.pairedAt) < max(troubleLasts, 4*p.cfg.ClaimAfter)
	}
	return p.obs.Voters.Count == 2
}

// isUneven says whether the pair has recently had an outage that was no clean break. p.mu is held.
func (p *Poller) isUneven(now time.Time) bool {
	return p.inPair(now) && now.Sub(p.vitals.unevenAt) < troubleLasts
}

// testCalls reads the record, to find out which end of a bad link is the cause. p.mu is held.
func (p *Poller) testCalls(ctx context.Context, now time.Time) {
	v := &p.vitals
	if p.obs.Voters.Count == 2 {
		v.pairedAt = now
	}
	if p.obs.Etcd != failover.EtcdNoLeader && !p.stalled(now) || !p.inPair(now) {
		v.workedAt = now
	}
	urgent := p.other.lastContact.After(v.workedAt) && v.link.MayLose()
	if urgent {
		v.unevenAt = now
	}
	// A store may charge for each read. So these end when there may be no claim left to order.
	recent := max(now.Sub(v.pairedAt), now.Sub(p.other.lastContact)) < troubleLasts
	rivals := p.inPair(now) && recent
	limit, known := v.calls.LateAfter()
	switch {
	case !v.link.Suspect() && !p.isUneven(now):
		v.calls.EndTest()
	case !v.link.Suspect() && !urgent:
	case rivals && known && !v.callBusy.Load() && v.calls.Spend(now, urgent):
		p.alone(&v.callBusy, func() { p.testArbiter(ctx, limit) })
	}
}

// InDoubt says whether the agent has to look closely, although the pair is whole.
func (p *Poller) InDoubt() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.hasTrouble()
}

// OnUsualRead notes the time of a read of the record that has opened its own connection.
func (p *Poller) OnUsualRead(took time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.vitals.calls.Usual(took)
}

func (p *Poller) testArbiter(ctx context.Context, limit time.Duration) {
	deadline := time.Now().Add(limit)
	call, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	_, _, err := p.cfg.Arbiter.Read(call)
	// The clock decides, because a store's client may time out a moment before its context does. A
	// refusal in time is no loss.
	late := err != nil && !time.Now().Before(deadline)
	p.mu.Lock()
	defer p.mu.Unlock()
	if ctx.Err() == nil {
		p.vitals.calls.Tested(late)
	}
}

// probeProcess finds a pause of the local etcd, or of the whole machine between two probes.
func (p *Poller) probeProcess(ctx context.Context) {
	call, cancel := context.WithTimeout(ctx, troubleLasts)
	defer cancel()
	asked := time.Now()
	err := p.cfg.Dialer.Probe(call, p.cfg.PeerURL)
	now := time.Now()
	start := p.cfg.Etcd.Process().StartID
	p.mu.Lock()
	defer p.mu.Unlock()
	v := &p.vitals
	last := v.answeredAt
	v.answeredAt = time.Time{}
	if err != nil {
		return
	}
	pause := max(now.Sub(asked), now.Sub(last)-max(vitalsInterval, IdleTicks*p.cfg.Tick))
	switch {
	case last.IsZero(), start != v.answeredBy: // a new etcd binds its port long before it answers
	case pause >= p.cfg.stall():
		v.pauses.Paused()
		v.troubledAt = now
	default:
		v.pauses.Ran(now.Sub(last))
	}
	v.answeredAt = now
	v.answeredBy = start
}

func (p *Poller) readSyncs(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, diskInterval)
	defer cancel()
	syncs, err := p.cfg.Dialer.Syncs(ctx, p.cfg.ClientURL)
	if err != nil {
		p.log.Debug("the speed of the disk is not known", zap.Error(err))
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.vitals.disk.Add(time.Now(), syncs.Count, syncs.Total)
}
