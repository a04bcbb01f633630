package agent

import (
	"context"
	"errors"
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
	"twok/walsurgery"
)

// poller polls the local etcd and probes the other member. Its latest observation is what the next
// tick shows the core.
type poller struct {
	cfg       Config // a reload replaces it, and local, while run does not run
	stateFile *stateFile
	log       *zap.Logger
	local     *clientv3.Client

	mu sync.Mutex // guards the fields down to other
	// obs is the latest observation. takeObservation adds the fields below to it.
	obs failover.Obs
	// epoch grows when the agent itself changes the member ID or the token. A poll that began in an
	// earlier epoch is dropped, because it would bring the old value back.
	epoch int
	// contact says that the other member has answered since the last tick. The core counts claim-after
	// from the last tick that had it.
	contact bool
	readNow bool // see requestRecordRead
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
	etcdErr      string // see etcdError
	// reported is the minor version that etcd has reported last, and reportedBy that start of etcd.
	reported, reportedBy uint32
	// peerArmed, peerPreferred and peerWhy are as in Obs.
	peerArmed, peerPreferred bool
	peerWhy                  failover.Reason
	other                    otherMember

	history localHistory // only pollLocal uses this
	quorum  quorumRead   // only probeOther uses this

	processMu        sync.Mutex // one readProcess at a time
	warnedStaleReads bool       // so that readProcess logs this once

	// lastNudge is the last nudge that a command wrote, so that each causes one read of the record.
	// Only readNudge uses it.
	lastNudge string

	idle idleState

	// These keep a supervised etcd from serving a wrong history; see gateStart.
	dirEmpty      atomic.Bool // etcd is kept from starting on an empty data directory
	mayStartEmpty atomic.Bool // etcd may start on an empty one, because no record was seen yet
	awaitsRecord  atomic.Bool // etcd is kept from starting until the core has read the record
	onlyVoter     bool        // at the agent's start the database had this member as its only voter
}

func newPoller(cfg Config, state *stateFile) (*poller, error) {
	c, err := cfg.Dialer.Client(cfg.ClientURL)
	if err != nil {
		return nil, err
	}
	p := &poller{cfg: cfg, stateFile: state, log: cfg.Logger, local: c,
		idle: idleState{tick: make(chan struct{}, 1)}}
	p.readDataDir()
	return p, nil
}

// readDataDir learns from the data directory what a silent etcd cannot be asked for.
func (p *poller) readDataDir() {
	peek, err := member.PeekDir(p.cfg.DataDir, p.cfg.walDir())
	if err != nil && !errors.Is(err, member.ErrHeld) {
		p.log.Info("the data directory cannot be read yet", zap.Error(err))
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.obs.Member = p.stateFile.site().MemberID
	p.obs.PeerVersion = p.stateFile.site().OtherVersion
	if peek.Member != 0 {
		p.obs.Member = peek.Member
		p.obs.Cluster = peek.Cluster
	}
	if peek.TokenRead {
		p.obs.SetToken(peek.Token)
		p.obs.OtherAlarm = peek.Corrupt
		p.obs.Founded = peek.Founded
		if peek.InUse && p.stateFile.site().FencedAsNew {
			_, peek.InUse = p.onlyEver(peek.Member)
		}
		p.obs.InUse = peek.InUse
		voters := failover.VotersOf(member.Configuration(peek.Members))
		p.onlyVoter = voters.Count == 1 && voters.IDs[0] == peek.Member
	}
	if len(peek.Members) > 0 {
		p.learnAddresses(peek.Members)
	}
	p.setOtherID()
}

// reloadMemberID takes the member ID from the WAL, after it was rewritten.
func (p *poller) reloadMemberID() {
	md, err := walsurgery.ReadMetadata(p.cfg.walDir())
	p.mu.Lock()
	defer p.mu.Unlock()
	if err != nil {
		p.log.Warn("the WAL's metadata cannot be read", zap.Error(err))
		return
	}
	err = p.stateFile.updateSite(func(s *siteInfo) bool {
		changed := s.MemberID != md.MemberID
		s.MemberID = md.MemberID
		return changed
	})
	if err != nil {
		p.log.Warn("the new member ID could not be stored", zap.Error(err))
	}
	p.epoch++
	p.obs = p.obs.WithNewID(md.MemberID, md.ClusterID)
}

// setToken notes a token that the agent has just written. A poll that began earlier is dropped,
// because it would show the old token, and the token would be written again.
func (p *poller) setToken(t failover.Token) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.epoch++
	p.obs.SetToken(t)
}

// takeObservation returns the latest observation, and whether the record is to be read now. That
// and Contact are reported once.
func (p *poller) takeObservation() (o failover.Obs, readNow bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	o = p.obs
	readNow = p.readNow
	o.Contact = p.contact
	o.Store = p.store
	o.AwaitsRecord = p.awaitsRecord.Load()
	o.JoinsExisting = p.joins
	o.PeerArmed = p.peerArmed
	o.PeerPreferred = p.peerPreferred
	o.PeerWhy = p.peerWhy
	o.Stalled = !o.PeerReachable && !p.quorum.confirmed.Load()
	o.Unsupported = p.unsupported || o.Version != 0 && !preflight.SupportedLine(o.Version)
	if urls := p.stateFile.site().PeerURLs; len(urls) > 0 {
		o.LocalPeerURL = publicURL(urls[0])
	}
	p.contact = false
	p.readNow = false
	return o, readNow
}

// observation returns the latest one of the local etcd, and leaves it for the next tick too.
func (p *poller) observation() failover.Obs {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.obs
}

func (p *poller) run(ctx context.Context) {
	var g sync.WaitGroup
	g.Go(func() { p.every(ctx, p.cfg.Tick, p.pollLocal) })
	g.Go(func() { p.every(ctx, max(p.cfg.Tick, 20*time.Millisecond), p.probeOther) })
	slowInterval := max(2*time.Second, 10*p.cfg.Tick)
	g.Go(func() { p.every(ctx, slowInterval, p.readProcess) })
	g.Go(func() { p.every(ctx, slowInterval, p.readNudge) })
	g.Go(func() { p.every(ctx, max(100*time.Millisecond, p.cfg.Tick), p.readNewProcess) })
	if p.cfg.Mode == daemon.Enforce {
		g.Go(func() { p.every(ctx, weightInterval, p.readOtherReport) })
	}
	r, ok := p.cfg.Arbiter.(interface{ Reach(context.Context) error })
	if ok && p.cfg.Mode != daemon.Off {
		var lastErr error
		g.Go(func() {
			p.every(ctx, reachInterval, func(ctx context.Context, _ int) {
				lastErr = p.probeArbiter(ctx, r.Reach, lastErr)
			})
		})
	}
	g.Wait()
	p.history.probes.Wait()
	p.other.probes.Wait()
	p.quorum.reads.Wait()
	if err := p.local.Close(); err != nil && ctx.Err() == nil {
		p.log.Debug("closing the local client", zap.Error(err))
	}
}

// every calls f at once, and then at each multiple of d by the wall clock. So the agents of both
// sites probe each other at the same moments, and count a loss from the same one. Where the clocks
// differ, the wrong member may claim first (P20). While the agent is idle, there are at least
// idleTicks between two calls, and the end of the idle time brings one at once.
func (p *poller) every(ctx context.Context, d time.Duration, f func(context.Context, int)) {
	for n := 0; ; n++ {
		f(ctx, n)
		interval := d
		idleEnded := p.idle.done()
		if idleEnded != nil {
			interval = max(d, idleTicks*p.cfg.Tick)
		}
		select {
		case <-ctx.Done():
			return
		case <-idleEnded:
		case <-time.After(interval - time.Duration(time.Now().UnixNano()%int64(interval))):
		}
	}
}

// idleTicks is how many ticks pass between two probes of the other member while the agent is idle.
// The local etcd is polled at one in idleTicks of these probes.
const idleTicks = 5

// idleState saves CPU time while the pair is whole, the other member has just answered, and the
// local etcd is the one that was seen last. Then each probe of the other member ends in a tick, and
// there are no other ticks. So the time since the last contact is as exact as ever, and a probe
// without an answer ends the idle time.
type idleState struct {
	tick chan struct{} // of size one; see requestTick

	mu sync.Mutex
	// ended is closed when the idle time ends, which wakes the pollers. Nil: the agent is not idle.
	ended chan struct{}
}

// set begins or ends the idle time, and says whether that is a change.
func (i *idleState) set(idle bool) (changed bool) {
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

// requestTick gives the loop a tick if the agent is idle. Otherwise its timer does.
func (i *idleState) requestTick() {
	if i.active() {
		i.tickNow()
	}
}

// tickNow gives the loop a tick without waiting for its timer.
func (i *idleState) tickNow() {
	select {
	case i.tick <- struct{}{}:
	default:
	}
}

// requestRecordRead has the record read at the next tick.
func (p *poller) requestRecordRead() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.readNow = true
}

// reachInterval is how often the agent connects to the arbiter's store between two reads of the
// record.
const reachInterval = 3 * time.Second

// probeArbiter connects to the arbiter's store. When that fails for the first time, or works again,
// the record is read at once, and that read decides what the core sees.
func (p *poller) probeArbiter(ctx context.Context, dial func(context.Context) error,
	before error) error {
	one, cancel := context.WithTimeout(ctx, reachInterval)
	defer cancel()
	now := dial(one)
	if (now == nil) != (before == nil) && ctx.Err() == nil {
		p.requestRecordRead()
	}
	return now
}

// readNudge has the record read soon if a command says in etcd that it changed the record.
func (p *poller) readNudge(ctx context.Context, _ int) {
	ctx, cancel := context.WithTimeout(ctx, p.cfg.callTimeout())
	defer cancel()
	get, err := p.local.Get(ctx, etcdapi.NudgeKey, clientv3.WithSerializable())
	if err != nil || len(get.Kvs) == 0 {
		return // the record is read all the same, only later
	}
	if v := string(get.Kvs[0].Value); v != p.lastNudge && strings.HasPrefix(v, etcdapi.RecordChanged) {
		p.lastNudge = v
		p.requestRecordRead()
	}
}
