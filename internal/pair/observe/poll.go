package observe

import (
	"context"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"twok/internal/daemon"
	etcdapi "twok/internal/etcd/api"
	"twok/internal/pair/failover"
	"twok/internal/pair/member"
	"twok/internal/pair/preflight"
	"twok/internal/pair/statefile"
	"twok/internal/pair/vitals"
)

// Poller polls the local etcd and probes the other member. Its latest observation is what the next
// tick shows the core.
type Poller struct {
	cfg       Config // see Reconfigure
	stateFile SiteStore
	log       *zap.Logger

	mu sync.Mutex // guards the fields down to other
	// obs is the latest observation. TakeObservation adds the fields below to it.
	obs failover.Obs
	// epoch grows when the agent itself changes the member ID, the token or the term. A poll that
	// began in an earlier epoch is dropped, because it would bring the old value back.
	epoch int
	// contact says that the other member has answered since the last tick. The core counts claim-after
	// from the last tick that had it.
	contact bool
	readNow bool // see RequestRecordRead

	forgotten atomic.Bool // see SetForgotten
	// binaryVersion is the minor version of the binary that the next start runs. It overrides the
	// version that etcd reports. Zero: not known.
	binaryVersion uint32
	// unsupported says that twok must not change the files of that binary.
	unsupported bool
	store       failover.StoreState // as the probe of the store has found it
	joins       bool                // as Obs.JoinsExisting
	// initialClusterURLs are the other members' peer URLs in etcd's --initial-cluster. The search for
	// the survivor tries them too.
	initialClusterURLs []string
	// flagsReadFor is the start of etcd whose flags and version were read last, as Obs.StartID. Any
	// other start is read at once.
	flagsReadFor uint32
	hasFlags     bool   // those of any start were read
	etcdErr      string // see EtcdError
	// reported is the minor version that etcd has reported last, and reportedBy that start of etcd.
	reported, reportedBy uint32
	// peerArmed, peerPreferred and peerWhy are as in Obs.
	peerArmed, peerPreferred bool
	peerWhy                  failover.Reason
	vitals                   vitalSigns
	other                    otherMember

	// olderToken is the last revision at which the token named an earlier term than etcd had.
	olderToken atomic.Int64

	history localHistory // only pollLocal uses this
	rival   rival

	processMu        sync.Mutex // one readProcess at a time
	warnedStaleReads bool       // so that readProcess logs this once

	// lastNudge is the last nudge that a command wrote, so that each causes one read of the record.
	// Only readNudge uses it.
	lastNudge string

	idle idleState

	blank func() bool // see NewPoller
	data  dataWatch
}

// NewPoller returns a Poller that has observed nothing. blank says whether the agent keeps etcd
// from starting on an empty data directory.
func NewPoller(cfg Config, state SiteStore, blank func() bool) *Poller {
	return &Poller{cfg: cfg, stateFile: state, log: cfg.Logger, blank: blank,
		idle: idleState{tick: make(chan struct{}, 1)}}
}

// Reconfigure replaces the configuration. Run must not be running.
func (p *Poller) Reconfigure(cfg Config) {
	if cfg.ArbiterName != p.cfg.ArbiterName {
		p.vitals.calls = vitals.Calls{}
	}
	p.vitals.answeredAt = time.Time{} // the reload is no pause
	p.cfg = cfg
	p.peerPreferred = false // until the report is compared with the new weight
}

// SetToken notes a token that the agent has just written. A poll that began earlier is dropped,
// because it would show the old token, and the token would be written again.
func (p *Poller) SetToken(t failover.Token) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.epoch++
	p.obs.SetToken(t)
}

// SetSteppedDown notes that etcd has just been made to forget its leader. A poll that began earlier
// is dropped, because it would name that leader again.
func (p *Poller) SetSteppedDown() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.epoch++
	if p.obs.Etcd == failover.EtcdHasLeader {
		p.obs.SetStatus(p.obs.Member, p.obs.Cluster, 0)
	}
}

// TakeObservation returns the latest observation, and whether the record is to be read now. That
// and Contact are reported once.
func (p *Poller) TakeObservation() (o failover.Obs, readNow bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	o = p.obs
	readNow = p.readNow
	o.Contact = p.contact
	o.Store = p.store
	o.JoinsExisting = p.joins
	o.PeerArmed = p.peerArmed
	o.PeerPreferred = p.peerPreferred
	o.PeerWhy = p.peerWhy
	o.Outranked = isAbout(p.stateFile.Site().Outranked, &o)
	o.Stalled, o.StalledBefore = p.takeStall(time.Now())
	sick := p.sickness(time.Now())
	o.Impaired = sick.impaired
	o.LossyLink = sick.lossyLink
	o.Unsupported = p.unsupported || o.Version != 0 && !preflight.SupportedLine(o.Version)
	if urls := p.stateFile.Site().PeerURLs; len(urls) > 0 {
		o.LocalPeerURL = statefile.PublicURL(urls[0])
	}
	p.completeStart(&o)
	p.contact = false
	p.readNow = false
	return o, readNow
}

// Observation returns the latest one of the local etcd, and leaves it for the next tick too.
func (p *Poller) Observation() failover.Obs {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.obs
}

// Run polls until ctx ends, and then waits for its probes.
func (p *Poller) Run(ctx context.Context) {
	var g sync.WaitGroup
	g.Go(func() { p.Every(ctx, p.cfg.Tick, p.pollLocal) })
	g.Go(func() { p.Every(ctx, max(p.cfg.Tick, 20*time.Millisecond), p.probeOther) })
	slowInterval := max(2*time.Second, 10*p.cfg.Tick)
	g.Go(func() { p.Every(ctx, slowInterval, p.readProcess) })
	g.Go(func() { p.Every(ctx, slowInterval, p.readNudge) })
	g.Go(func() { p.Every(ctx, max(100*time.Millisecond, p.cfg.Tick), p.readNewProcess) })
	if p.cfg.Mode == daemon.Enforce {
		g.Go(func() { p.Every(ctx, weightInterval, p.readOtherReport) })
		g.Go(func() { p.Every(ctx, rivalInterval, p.lookForRival) })
	}
	if p.cfg.Mode != daemon.Off {
		g.Go(func() { p.Every(ctx, vitalsInterval, p.pollVitals) })
	}
	if p.cfg.ReachArbiter != nil && p.cfg.Mode != daemon.Off {
		var lastErr error
		g.Go(func() {
			p.Every(ctx, reachInterval, func(ctx context.Context, _ int) {
				lastErr = p.probeArbiter(ctx, p.cfg.ReachArbiter, lastErr)
			})
		})
	}
	g.Wait()
	p.history.probes.Wait()
	p.other.probes.Wait()
}

// PollOnce polls the local etcd, the other member and etcd's process once, instead of Run.
func (p *Poller) PollOnce(ctx context.Context) {
	p.mu.Lock()
	p.data.hasWAL = member.IdentifyWAL(p.cfg.DataDir) != member.WALIdentity{}
	p.mu.Unlock()
	p.pollLocal(ctx, 0)
	p.probeOther(ctx, 0)
	p.readProcess(ctx, 0)
}

// Every calls f at once, and then at each multiple of d by the wall clock. So the agents of both
// sites probe each other at the same moments, and count a loss from the same one. Where the clocks
// differ, the wrong member may claim first (P20). While the agent is idle, there are at least
// IdleTicks between two calls, and the end of the idle time brings one at once.
func (p *Poller) Every(ctx context.Context, d time.Duration, f func(context.Context, int)) {
	for n := 0; ; n++ {
		f(ctx, n)
		interval := d
		idleEnded := p.idle.done()
		if idleEnded != nil {
			interval = max(d, IdleTicks*p.cfg.Tick)
		}
		select {
		case <-ctx.Done():
			return
		case <-idleEnded:
		case <-time.After(interval - time.Duration(time.Now().UnixNano()%int64(interval))):
		}
	}
}

// IdleTicks is how many ticks pass between two probes of the other member while the agent is idle.
// The local etcd is polled at one in IdleTicks of these probes.
const IdleTicks = 5

// idleState saves CPU time while the pair is whole, no outages are adding up, the other member has
// just answered, and the local etcd is the one that was seen last. Then each probe of the other
// member ends in a tick, and there are no other ticks. So the time since the last contact is as
// exact as ever, and a probe without an answer ends the idle time.
type idleState struct {
	tick chan struct{} // of size one; see RequestTick

	mu sync.Mutex
	// ended is closed when the idle time ends, which wakes the pollers. Nil: the agent is not idle.
	ended chan struct{}
}

// SetIdle begins or ends the idle time, and says whether that is a change.
func (p *Poller) SetIdle(idle bool) (changed bool) {
	i := &p.idle
	i.mu.Lock()
	defer i.mu.Unlock()
	switch {
	case idle == (i.ended != nil):
		return false
	case idle:
		i.ended = make(chan struct{})
	default:
		close(i.ended)
		i.ended = nil
	}
	return true
}

// done returns a channel that is closed when the idle time ends, or nil if the agent is not idle.
func (i *idleState) done() <-chan struct{} {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.ended
}

func (i *idleState) active() bool { return i.done() != nil }

// Ticks delivers the ticks that do not come from the loop's timer.
func (p *Poller) Ticks() <-chan struct{} { return p.idle.tick }

// RequestTick gives the loop a tick if the agent is idle. Otherwise its timer does.
func (p *Poller) RequestTick() {
	if p.idle.active() {
		p.TickNow()
	}
}

// TickNow gives the loop a tick without waiting for its timer.
func (p *Poller) TickNow() {
	select {
	case p.idle.tick <- struct{}{}:
	default:
	}
}

// RequestRecordRead has the record read at the next tick.
func (p *Poller) RequestRecordRead() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.readNow = true
}

// reachInterval is how often the agent connects to the arbiter's store between two reads of the
// record.
const reachInterval = 3 * time.Second

// probeArbiter connects to the arbiter's store. When that fails for the first time, or works again,
// the record is read at once, and that read decides what the core sees.
func (p *Poller) probeArbiter(ctx context.Context, dial func(context.Context) error,
	before error) error {
	one, cancel := context.WithTimeout(ctx, reachInterval)
	defer cancel()
	now := dial(one)
	if (now == nil) != (before == nil) && ctx.Err() == nil {
		p.RequestRecordRead()
	}
	return now
}

// readNudge has the record read soon if a command says in etcd that it changed the record.
func (p *Poller) readNudge(ctx context.Context, _ int) {
	ctx, cancel := context.WithTimeout(ctx, p.cfg.callTimeout())
	defer cancel()
	get, err := p.cfg.Local.Get(ctx, etcdapi.NudgeKey, clientv3.WithSerializable())
	if err != nil || len(get.Kvs) == 0 {
		return // the record is read all the same, only later
	}
	if v := string(get.Kvs[0].Value); v != p.lastNudge && strings.HasPrefix(v, etcdapi.RecordChanged) {
		p.lastNudge = v
		p.RequestRecordRead()
	}
}

// SetStoreState sets what the next observation says of the store.
func (p *Poller) SetStoreState(s failover.StoreState) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.store = s
}

// Identity is this member's ID and its cluster's, zero while they are not known.
func (p *Poller) Identity() (member, cluster uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.obs.Member, p.obs.Cluster
}

// hasLeader says whether the local etcd was seen with a leader.
func (p *Poller) hasLeader() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.obs.Etcd == failover.EtcdHasLeader
}
