package agent

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"twok/internal/etcdapi"
	"twok/internal/etcdproc"
	"twok/internal/failover"
	"twok/internal/member"
	"twok/internal/preflight"
	"twok/walsurgery"
)

// watcher keeps looking at the local etcd and at the other member. Its latest
// observation is what the next tick shows the core.
type watcher struct {
	cfg    Config
	dialer *etcdapi.Dialer
	mem    *memory
	log    *zap.Logger
	local  *clientv3.Client

	mu          sync.Mutex
	obs         failover.Obs
	epoch       int    // grows when the agent changes something that makes a running look stale
	contact     bool   // the other member answered since the last take
	readNow     bool   // see readSoon
	warned      bool   // of a version with stale reads; only readProcess uses this
	binary      uint32 // minor version of the binary that the next start runs; zero: not known
	store       failover.StoreState
	unsupported bool   // twok must not change the files of that binary
	trouble     string // what the local etcd reports, or why it cannot be seen

	sight sight // only pollOwnEtcd uses this

	lastNudge string // the last nudge that a command wrote; only readNudge uses this

	resting chan struct{} // see rests
	looked  chan struct{} // of size one: a look at the other member has ended while the agent rests

	dirEmpty      atomic.Bool // etcd is kept from starting on an empty data directory
	mayStartEmpty atomic.Bool // etcd may start on an empty one, because no record was seen yet
	unjudged      atomic.Bool // etcd is kept from starting until the core has read the record
	lone          bool        // at the agent's start the database had this member as its only voter
}

func newWatcher(cfg Config, d *etcdapi.Dialer, mem *memory) (*watcher, error) {
	c, err := d.Client(cfg.ClientURL)
	if err != nil {
		return nil, err
	}
	w := &watcher{cfg: cfg, dialer: d, mem: mem, log: cfg.Logger, local: c,
		looked: make(chan struct{}, 1)}
	w.peek()
	return w, nil
}

// peek learns from the data directory what a silent etcd cannot be asked for.
func (w *watcher) peek() {
	p, err := member.PeekDir(w.cfg.DataDir, w.cfg.walDir())
	if err != nil && !errors.Is(err, member.ErrHeld) {
		w.log.Info("the data directory tells nothing yet", zap.Error(err))
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.obs.Member = w.mem.site().MemberID
	if p.Member != 0 {
		w.obs.Member, w.obs.Cluster = p.Member, p.Cluster
	}
	if p.TokenRead {
		w.obs.Holds(p.Token)
		w.obs.Corrupt, w.obs.Founded = p.Corrupt, p.Founded
		voters := failover.VotersOf(etcdapi.Configuration(p.Members))
		w.lone = voters.Count == 1 && voters.IDs[0] == p.Member
	}
	if len(p.Members) > 0 {
		w.learnAddresses(p.Members)
	}
	w.setOtherID()
}

// reread takes the member ID from the WAL, after it was rewritten.
func (w *watcher) reread() {
	md, err := walsurgery.ReadMetadata(w.cfg.walDir())
	w.mu.Lock()
	defer w.mu.Unlock()
	if err != nil {
		w.log.Warn("the WAL's metadata cannot be read", zap.Error(err))
		return
	}
	err = w.mem.setSite(func(s *siteInfo) bool {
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

// wrote notes a token that the agent has just written. A look that began earlier is dropped,
// because it would show the old token, and the token would be written again.
func (w *watcher) wrote(t failover.Token) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.epoch++
	w.obs.Holds(t)
}

// readSoon has the record read at the next tick.
func (w *watcher) readSoon() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.readNow = true
}

// take returns the latest observation, and whether the record is to be read now. That and Contact
// are told once.
func (w *watcher) take() (o failover.Obs, fresh bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	o, fresh = w.obs, w.readNow
	o.Contact, o.Store, o.Unjudged = w.contact, w.store, w.unjudged.Load()
	o.Unsupported = w.unsupported || o.Version != 0 && !preflight.SupportedLine(o.Version)
	if urls := w.mem.site().PeerURLs; len(urls) > 0 {
		o.PeerURL = publicURL(urls[0])
	}
	w.contact, w.readNow = false, false
	return o, fresh
}

// restTicks is how many ticks pass between two looks at the other member while the agent rests. The
// local etcd is asked in every restTicks-th of these looks.
const restTicks = 5

// rest is told after each tick whether the agent can rest: the pair is whole, the other member has
// just answered, and the local etcd is the one that was seen last. While it rests, each look at the
// other member ends in a tick, and there are no others. So the time since the last contact is as
// exact as ever, and a look without an answer ends the rest. rest says whether this is a change.
func (w *watcher) rest(is bool) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case is == (w.resting != nil):
		return false
	case is:
		w.resting = make(chan struct{})
	default:
		close(w.resting)
		w.resting = nil
	}
	return true
}

// rests is closed when the agent's rest ends. It is nil if the agent does not rest.
func (w *watcher) rests() <-chan struct{} {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.resting
}

func (w *watcher) run(ctx context.Context) {
	var g sync.WaitGroup
	g.Go(func() { w.every(ctx, w.cfg.Tick, w.pollOwnEtcd) })
	g.Go(func() { w.every(ctx, max(w.cfg.Tick, 20*time.Millisecond), w.probeOther) })
	rarely := max(2*time.Second, 10*w.cfg.Tick)
	g.Go(func() { w.every(ctx, rarely, w.readProcess) })
	g.Go(func() { w.every(ctx, rarely, w.readNudge) })
	g.Go(func() { w.every(ctx, max(100*time.Millisecond, w.cfg.Tick), w.lookForFlags) })
	if r, ok := w.cfg.Arbiter.(interface{ Reach(context.Context) error }); ok && w.cfg.Mode != Off {
		var reached error
		g.Go(func() {
			w.every(ctx, reachEach, func(ctx context.Context, _ int) {
				reached = w.reach(ctx, r.Reach, reached)
			})
		})
	}
	g.Wait()
	w.sight.asking.Wait()
	if err := w.local.Close(); err != nil && ctx.Err() == nil {
		w.log.Debug("closing the local client", zap.Error(err))
	}
}

// reachEach is how often the agent connects to the arbiter's store between two reads of the record.
const reachEach = 3 * time.Second

// reach connects to the arbiter's store. When that fails for the first time, or works again, the
// record is read at once, and the read says what is the case.
func (w *watcher) reach(ctx context.Context, dial func(context.Context) error, before error) error {
	one, cancel := context.WithTimeout(ctx, reachEach)
	defer cancel()
	now := dial(one)
	if (now == nil) != (before == nil) && ctx.Err() == nil {
		w.readSoon()
	}
	return now
}

// every calls f at once, and then at each multiple of d by the wall clock. So the agents of both
// sites look at each other at the same moments, and count a loss from the same one. Where the
// clocks differ, the wrong member may claim first (P20). While the agent rests, there are at least
// restTicks between two calls, and the end of the rest brings one at once.
func (w *watcher) every(ctx context.Context, d time.Duration, f func(context.Context, int)) {
	for n := 0; ; n++ {
		f(ctx, n)
		pause, over := d, w.rests()
		if over != nil {
			pause = max(d, restTicks*w.cfg.Tick)
		}
		select {
		case <-ctx.Done():
			return
		case <-over:
		case <-time.After(pause - time.Duration(time.Now().UnixNano()%int64(pause))):
		}
	}
}

// learnAddresses takes addresses from a list. A list without another member leaves the known
// addresses alone, because a survivor has to notice when the other member is back. w.mu is held.
func (w *watcher) learnAddresses(ms []etcdapi.Member) {
	self := w.obs.Member
	var other []etcdapi.Member
	var me *etcdapi.Member
	for i := range ms {
		if ms[i].ID == self {
			me = &ms[i]
		} else {
			other = append(other, ms[i])
		}
	}
	err := w.mem.setSite(func(s *siteInfo) bool {
		changed := false
		if me != nil && s.MemberID != self {
			s.MemberID, changed = self, true
		}
		if me != nil && len(me.PeerURLs) > 0 && !slices.Equal(me.PeerURLs, s.PeerURLs) {
			s.PeerURLs, changed = me.PeerURLs, true
		}
		if me != nil && me.Name != "" && me.Name != s.Name {
			s.Name, changed = me.Name, true
		}
		// After a return under a new ID the old one may still stand in the own list.
		isSelf := func(m etcdapi.Member) bool { return slices.Equal(m.PeerURLs, s.PeerURLs) }
		other = slices.DeleteFunc(other, isSelf)
		for i := range other {
			if len(other[i].ClientURLs) == 0 { // not published yet: keep what was known
				for _, old := range s.Other {
					if slices.Equal(old.PeerURLs, other[i].PeerURLs) {
						other[i].ClientURLs = old.ClientURLs
					}
				}
			}
		}
		if len(other) > 0 && !slices.EqualFunc(other, s.Other, sameMember) {
			s.Other, changed = other, true
		}
		return changed
	})
	if err != nil {
		w.log.Warn("addresses could not be stored", zap.Error(err))
	}
	w.setOtherID()
}

func sameMember(a, b etcdapi.Member) bool {
	return a.ID == b.ID && a.Name == b.Name && a.Learner == b.Learner &&
		slices.Equal(a.PeerURLs, b.PeerURLs) && slices.Equal(a.ClientURLs, b.ClientURLs)
}

// setOtherID sets the other member's ID. Among several it prefers a voter. w.mu is held.
func (w *watcher) setOtherID() {
	w.obs.Other = 0
	for _, m := range w.mem.site().Other {
		if w.obs.Other == 0 || !m.Learner {
			w.obs.Other = m.ID
		}
	}
}

// probeOther asks the other members' peer ports, and learns the version of the etcd there. While no
// port answers, the last known version counts.
func (w *watcher) probeOther(ctx context.Context, _ int) {
	deadline := w.cfg.probeDeadline()
	if w.rests() != nil {
		deadline = min(deadline, restTicks*w.cfg.Tick) // then the next look is due
	}
	ctx, cancel := context.WithTimeout(ctx, deadline)
	defer cancel()
	var g sync.WaitGroup
	var answers atomic.Bool
	var version atomic.Uint32
	for _, m := range w.mem.site().Other {
		for _, u := range m.PeerURLs {
			g.Go(func() { // in parallel, because a URL that does not answer uses up the deadline
				if v, _, err := w.dialer.PeerVersion(ctx, u); err == nil {
					answers.Store(true)
					version.Store(etcdapi.Minor(v))
				}
			})
		}
	}
	g.Wait()
	answered := answers.Load()
	w.mu.Lock()
	defer w.mu.Unlock()
	w.obs.Peer = answered
	w.contact = w.contact || answered
	if w.resting != nil {
		select {
		case w.looked <- struct{}{}:
		default:
		}
	}
	if v := version.Load(); v != 0 {
		w.obs.OtherVersion = v
	}
}

// readProcess learns the version and the dangerous flags of the etcd that runs here, and how far
// its WAL has come. It does not wait for etcd's ports, because a return needs the version (P12).
func (w *watcher) readProcess(ctx context.Context, n int) {
	if seg, err := walsurgery.NewestSegment(w.cfg.walDir()); err == nil {
		w.mu.Lock()
		w.obs.Segment = seg
		w.mu.Unlock()
	} else if !errors.Is(err, walsurgery.ErrNoWAL) {
		w.log.Debug("the WAL's segments", zap.Error(err))
	}
	if w.rests() != nil && n%restTicks != 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	v, verr := w.cfg.Etcd.Version(ctx)
	f, ferr := w.cfg.Etcd.Flags(ctx)
	minor := etcdapi.Minor(v)
	if verr == nil && preflight.StaleReads(v) && !w.warned {
		w.warned = true
		w.log.Warn("this etcd can serve stale reads as a leader that was paused and woke up "+
			"(etcd issue 20418): upgrade to 3.5.28, 3.6.9 or later", zap.String("version", v))
	}
	if verr == nil && minor != 0 {
		err := w.mem.setSite(func(s *siteInfo) bool {
			changed := s.Version != minor
			s.Version = minor
			return changed
		})
		if err != nil {
			w.log.Warn("the etcd version could not be stored", zap.Error(err))
		}
	} else {
		minor = w.mem.site().Version
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.binary = minor
	if verr == nil {
		w.unsupported = !preflight.Supported(v)
	}
	if minor != 0 {
		w.obs.Version = minor
	}
	if ferr == nil {
		w.fromFlags(f)
		w.obs.Unsafe = f.ForceNewCluster || f.UnsafeNoFsync || !f.PreVote
	}
}

// readNudge has the record read soon if a command says in etcd that it changed the record.
func (w *watcher) readNudge(ctx context.Context, _ int) {
	ctx, cancel := context.WithTimeout(ctx, w.cfg.callDeadline())
	defer cancel()
	get, err := w.local.Get(ctx, etcdapi.NudgeKey, clientv3.WithSerializable())
	if err != nil || len(get.Kvs) == 0 {
		return // the record is read all the same, only later
	}
	if v := string(get.Kvs[0].Value); v != w.lastNudge && strings.HasPrefix(v, etcdapi.RecordChanged) {
		w.lastNudge = v
		w.readSoon()
	}
}

// ProcessID folds a process's start into the number that the core compares (P7).
func ProcessID(p etcdproc.Process) uint32 {
	h := fnv.New32a()
	fmt.Fprintln(h, p.PID, p.Ticks)
	return h.Sum32()
}
