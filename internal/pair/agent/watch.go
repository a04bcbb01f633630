package agent

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"twok/internal/daemon"
	"twok/internal/pair/failover"
	"twok/internal/pair/member"
	"twok/internal/pair/preflight"
	"twok/walsurgery"
)

// poller keeps looking at the local etcd and at the other member. Its latest
// observation is what the next tick shows the core.
type poller struct {
	cfg       Config // a reload replaces it, and local, while run does not run
	stateFile *stateFile
	log       *zap.Logger
	local     *clientv3.Client

	mu                 sync.Mutex
	obs                failover.Obs
	epoch              int    // grows when the agent changes something that makes a running look stale
	contact            bool   // the other member answered since the last take
	readNow            bool   // see readSoon
	warnedStaleReads   bool   // of a version with stale reads; only readProcess uses this
	binaryVersion      uint32 // minor version of the binary that the next start runs; zero: not known
	store              failover.StoreState
	unsupported        bool     // twok must not change the files of that binary
	joins              bool     // as Obs.Joins
	initialClusterURLs []string // the peer URLs in etcd's --initial-cluster
	flagsReadFor       uint32   // the start of etcd whose flags and version were read last, as Obs.Start
	etcdErr            string   // what the local etcd reports, or why it cannot be seen
	other              otherMember

	history localHistory // only pollOwnEtcd uses this
	quorum  quorumRead   // only probeOther uses this

	processMu sync.Mutex // one readProcess at a time

	lastNudge string // the last nudge that a command wrote; only readNudge uses this

	idle idleState

	dirEmpty      atomic.Bool // etcd is kept from starting on an empty data directory
	mayStartEmpty atomic.Bool // etcd may start on an empty one, because no record was seen yet
	awaitsRecord  atomic.Bool // etcd is kept from starting until the core has read the record
	onlyVoter     bool        // at the agent's start the database had this member as its only voter
}

func newPoller(cfg Config, mem *stateFile) (*poller, error) {
	c, err := cfg.Dialer.Client(cfg.ClientURL)
	if err != nil {
		return nil, err
	}
	w := &poller{cfg: cfg, stateFile: mem, log: cfg.Logger, local: c,
		idle: idleState{tick: make(chan struct{}, 1)}}
	w.readDataDir()
	return w, nil
}

// readDataDir learns from the data directory what a silent etcd cannot be asked for.
func (w *poller) readDataDir() {
	p, err := member.PeekDir(w.cfg.DataDir, w.cfg.walDir())
	if err != nil && !errors.Is(err, member.ErrHeld) {
		w.log.Info("the data directory tells nothing yet", zap.Error(err))
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.obs.Member = w.stateFile.site().MemberID
	if p.Member != 0 {
		w.obs.Member = p.Member
		w.obs.Cluster = p.Cluster
	}
	if p.TokenRead {
		w.obs.Holds(p.Token)
		w.obs.Corrupt = p.Corrupt
		w.obs.Founded = p.Founded
		if p.InUse && w.stateFile.site().FencedAsNew {
			_, p.InUse = w.onlyEver(p.Member)
		}
		w.obs.InUse = p.InUse
		voters := failover.VotersOf(member.Configuration(p.Members))
		w.onlyVoter = voters.Count == 1 && voters.IDs[0] == p.Member
	}
	if len(p.Members) > 0 {
		w.learnAddresses(p.Members)
	}
	w.setOtherID()
}

// reloadMemberID takes the member ID from the WAL, after it was rewritten.
func (w *poller) reloadMemberID() {
	md, err := walsurgery.ReadMetadata(w.cfg.walDir())
	w.mu.Lock()
	defer w.mu.Unlock()
	if err != nil {
		w.log.Warn("the WAL's metadata cannot be read", zap.Error(err))
		return
	}
	err = w.stateFile.updateSite(func(s *siteInfo) bool {
		changed := s.MemberID != md.MemberID
		s.MemberID = md.MemberID
		return changed
	})
	if err != nil {
		w.log.Warn("the new member ID could not be stored", zap.Error(err))
	}
	w.epoch++
	w.obs = w.obs.Renamed(md.MemberID, md.ClusterID)
}

// setToken notes a token that the agent has just written. A look that began earlier is dropped,
// because it would show the old token, and the token would be written again.
func (w *poller) setToken(t failover.Token) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.epoch++
	w.obs.Holds(t)
}

// takeObservation returns the latest observation, and whether the record is to be read now. That and Contact
// are told once.
func (w *poller) takeObservation() (o failover.Obs, fresh bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	o = w.obs
	fresh = w.readNow
	o.Contact = w.contact
	o.Store = w.store
	o.Unjudged = w.awaitsRecord.Load()
	o.Joins = w.joins
	o.Stalled = !o.Peer && !w.quorum.confirmed.Load()
	o.Unsupported = w.unsupported || o.Version != 0 && !preflight.SupportedLine(o.Version)
	if urls := w.stateFile.site().PeerURLs; len(urls) > 0 {
		o.PeerURL = publicURL(urls[0])
	}
	w.contact = false
	w.readNow = false
	return o, fresh
}

func (w *poller) run(ctx context.Context) {
	var g sync.WaitGroup
	g.Go(func() { w.every(ctx, w.cfg.Tick, w.pollLocal) })
	g.Go(func() { w.every(ctx, max(w.cfg.Tick, 20*time.Millisecond), w.probeOther) })
	rarely := max(2*time.Second, 10*w.cfg.Tick)
	g.Go(func() { w.every(ctx, rarely, w.readProcess) })
	g.Go(func() { w.every(ctx, rarely, w.readNudge) })
	g.Go(func() { w.every(ctx, max(100*time.Millisecond, w.cfg.Tick), w.readNewProcess) })
	if r, ok := w.cfg.Arbiter.(interface{ Reach(context.Context) error }); ok && w.cfg.Mode != daemon.Off {
		var reached error
		g.Go(func() {
			w.every(ctx, reachInterval, func(ctx context.Context, _ int) {
				reached = w.probeArbiter(ctx, r.Reach, reached)
			})
		})
	}
	g.Wait()
	w.history.probes.Wait()
	w.other.probes.Wait()
	w.quorum.reads.Wait()
	if err := w.local.Close(); err != nil && ctx.Err() == nil {
		w.log.Debug("closing the local client", zap.Error(err))
	}
}

// every calls f at once, and then at each multiple of d by the wall clock. So the agents of both
// sites look at each other at the same moments, and count a loss from the same one. Where the
// clocks differ, the wrong member may claim first (P20). While the agent rests, there are at least
// restTicks between two calls, and the end of the rest brings one at once.
func (w *poller) every(ctx context.Context, d time.Duration, f func(context.Context, int)) {
	for n := 0; ; n++ {
		f(ctx, n)
		pause := d
		over := w.idle.done()
		if over != nil {
			pause = max(d, idleTicks*w.cfg.Tick)
		}
		select {
		case <-ctx.Done():
			return
		case <-over:
		case <-time.After(pause - time.Duration(time.Now().UnixNano()%int64(pause))):
		}
	}
}
