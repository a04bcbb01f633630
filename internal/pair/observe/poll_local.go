package observe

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

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	etcdapi "twok/internal/etcd/api"
	etcdprocess "twok/internal/etcd/process"
	"twok/internal/pair/failover"
	"twok/internal/pair/preflight"
	"twok/internal/pair/statefile"
	pairtoken "twok/internal/pair/token"
	"twok/walsurgery"
)

// localHistory is what earlier polls of the local etcd mean for the next one. pollLocal resets it
// for each new process.
type localHistory struct {
	start uint32 // the process that this is about, as Obs.StartID
	// served says that this process has answered at its client port. If that port falls silent, etcd
	// is then not one that waits for its first leader.
	served bool
	// term is the one in which this member leads and has committed an entry. Zero: not known. See
	// hideCommitOfNewLeader.
	term uint64

	// nextProbe is when portIsOpen probes a silent client port again. Zero: the port is not silent.
	nextProbe time.Time
	// open is the last result of that probe: the port is in use, or etcd has a leader. Each silence
	// gets a new one, so that a late probe of an earlier silence does not count.
	open   *atomic.Bool
	probes sync.WaitGroup
}

// pollLocal polls the local etcd: its client port, and where that does not
// answer, its peer port, which answers without a leader too.
func (p *Poller) pollLocal(ctx context.Context, n int) {
	if p.idle.active() && n%IdleTicks != 0 {
		return
	}
	p.mu.Lock()
	o := p.obs
	epoch := p.epoch
	p.mu.Unlock()
	o.StartID = ProcessID(p.cfg.Etcd.Process())
	if o.StartID != p.history.start {
		p.history.start = o.StartID
		p.history.served = false
		p.history.nextProbe = time.Time{}
		p.history.term = 0
	}

	timeout := p.cfg.callTimeout()
	if o.Etcd == failover.EtcdHasLeader && p.history.served {
		// From 3.6 on the status waits for a commit of the database, which has two syncs.
		timeout = max(timeout, 3*p.cfg.Election)
	}
	asked := time.Now()
	cctx, cancel := context.WithTimeout(ctx, timeout)
	st, err := p.cfg.Local.Status(cctx)
	cancel()
	etcdErr := ""
	if err == nil {
		etcdErr, err = p.applyStatus(ctx, &o, st)
	}
	if err != nil {
		p.applyFailure(ctx, &o, n, err)
		if o.Etcd == failover.EtcdUnobservable {
			etcdErr = err.Error()
		}
	}
	if ctx.Err() != nil {
		return
	}
	o.Blank = p.blank()
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.epoch != epoch {
		return // this poll is stale
	}
	if p.obs.Member != 0 && st == nil {
		o.Member = p.obs.Member
		o.Cluster = p.obs.Cluster
	}
	if st != nil {
		p.vitals.quorum.Polled(time.Now(), st.RaftIndex, st.RaftAppliedIndex)
	}
	if p.obs.Etcd == failover.EtcdHasLeader && o.Etcd == failover.EtcdNoLeader {
		p.vitals.elections.Lost(time.Now())
	}
	if time.Since(asked) > p.cfg.stall()/2 {
		p.vitals.troubledAt = time.Now()
	}
	o.PeerID = p.obs.PeerID
	o.PeerVersion = p.obs.PeerVersion
	o.PeerReachable = p.obs.PeerReachable
	o.Unsafe = p.obs.Unsafe
	o.Segment = p.obs.Segment
	if p.binaryVersion != 0 {
		o.Version = p.binaryVersion
	}
	p.obs = o
	p.etcdErr = etcdErr
	p.testQuorum(ctx)
}

// EtcdError is what the local etcd reports, or why it cannot be seen; empty: nothing.
func (p *Poller) EtcdError() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.etcdErr
}

// applyStatus puts etcd's status into o, and returns its alarms. The error comes from etcd's
// authentication, which may show the status and nothing else.
func (p *Poller) applyStatus(ctx context.Context, o *failover.Obs,
	st *pb.StatusResponse) (alarms string, err error) {
	p.history.served = true
	p.history.nextProbe = time.Time{}
	o.SetStatus(st.Header.MemberId, st.Header.ClusterId, st.Leader)
	o.Term = st.RaftTerm
	o.Commit = st.RaftIndex
	o.Learner = st.IsLearner
	o.Version = etcdapi.Minor(st.Version)
	p.setReported(o)
	o.LiveTested = preflight.LiveTested(st.Version)
	noSpace, others := etcdapi.Alarms(st)
	o.Alarm = noSpace
	o.OtherAlarm = len(others) > 0
	if noSpace {
		others = append(others, "alarm:NOSPACE")
	}
	ctx, cancel := context.WithTimeout(ctx, p.quorumTimeout())
	defer cancel()
	if err := p.readMembers(ctx, o); etcdapi.Denied(err) || etcdapi.Leaderless(err) {
		return "", err
	}
	p.hideCommitOfNewLeader(ctx, o)
	return strings.Join(others, "; "), nil
}

// setReported keeps the version that the running etcd has reported. The program of its next start
// may be another one.
func (p *Poller) setReported(o *failover.Obs) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.reported = o.Version
	p.reportedBy = o.StartID
}

// RunningVersion is the minor version that this process has reported, or zero.
func (p *Poller) RunningVersion(etcd etcdprocess.Process) uint32 {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.reportedBy != ProcessID(etcd) {
		return 0
	}
	return p.reported
}

// hideCommitOfNewLeader hides the commit index of a pair's new leader until it has committed an
// entry of its own term, which a linearizable read waits for. A commit mark from before that would
// not distinguish the members from a copy of a disk that was taken before the election (P15).
func (p *Poller) hideCommitOfNewLeader(ctx context.Context, o *failover.Obs) {
	if o.Leader != o.Member || o.Voters.Count != 2 {
		p.history.term = 0
		return
	}
	if p.history.term == o.Term {
		return
	}
	o.Commit = 0
	if _, err := p.cfg.Local.MemberList(ctx); err != nil {
		return // the next poll tries again
	}
	if st, err := p.cfg.Local.Status(ctx); err == nil && st.Leader == o.Member {
		o.Term = st.RaftTerm
		o.Commit = st.RaftIndex
		p.history.term = st.RaftTerm
	}
}

// applyFailure puts into o the state of an etcd whose client port gave an error. It is known to
// have no leader only if it has not opened that port yet, or has refused a login for that reason.
// Every other error hides whether it has one (P22).
func (p *Poller) applyFailure(ctx context.Context, o *failover.Obs, n int, cause error) {
	if etcdapi.Denied(cause) {
		o.SetSilent(failover.EtcdUnobservable)
		o.Denied = true
		return
	}
	// A login needs a leader, so in an outage nothing could show that a new password is right.
	o.Denied = o.Denied && !p.cfg.Dialer.LoginIsUntried()
	cctx, cancel := context.WithTimeout(ctx, p.cfg.probeTimeout())
	defer cancel()
	v, _, err := p.cfg.Dialer.PeerVersion(cctx, p.cfg.PeerURL)
	if err != nil {
		o.SetSilent(failover.EtcdUnreachable)
		if !errors.Is(err, context.DeadlineExceeded) { // a wrapper may be starting another etcd
			p.history.served = false
			p.history.nextProbe = time.Time{}
		}
		return
	}
	if m := etcdapi.Minor(v); m != 0 {
		o.Version = m
		p.setReported(o)
	}
	if n%10 == 0 {
		if ms, err := p.cfg.Dialer.PeerMembers(cctx, p.cfg.PeerURL); err == nil {
			p.learnFromOwnList(ms)
		}
	}
	o.SetSilent(failover.EtcdNoLeader)
	if etcdapi.Leaderless(cause) {
		p.history.served = true
	} else if p.history.served || p.portIsOpen(ctx) {
		o.Etcd = failover.EtcdUnobservable
	}
}

// portIsOpen is for an etcd that this agent has never heard at its client port. It says whether the
// silence has another cause than that etcd waits for its first leader: the port answers or refuses
// a connection, or the peer port shows a quorum. Those probes wait for their timeout, so they run
// beside the polls. The first result is there after half of claim-after at most.
func (p *Poller) portIsOpen(ctx context.Context) bool {
	s := &p.history
	now := time.Now()
	wait := p.quorumTimeout()
	if s.nextProbe.IsZero() { // an ordinary start is over before the first probe
		s.nextProbe = now.Add(wait / 2)
		s.open = new(atomic.Bool)
	}
	if open := s.open; now.After(s.nextProbe) {
		s.nextProbe = now.Add(wait)
		s.probes.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, wait)
			defer cancel()
			quorum := make(chan bool, 1)
			s.probes.Go(func() { quorum <- p.cfg.Dialer.HasQuorum(ctx, p.cfg.PeerURL) })
			open.Store(!p.cfg.Dialer.Unresponsive(ctx, p.cfg.ClientURL) || <-quorum)
		})
	}
	return s.open.Load()
}

// readMembers reads the member's own list and its own token, serializably: what
// this member has applied, however old.
func (p *Poller) readMembers(ctx context.Context, o *failover.Obs) error {
	resp, err := p.cfg.Local.MemberList(ctx, clientv3.WithSerializable())
	if err != nil || resp.Header.MemberId != o.Member {
		o.Voters = failover.Voters{}
		return err
	}
	ms := etcdapi.Listed(resp.Members)
	if !o.SetMembers(etcdapi.Configuration(ms)) {
		return nil
	}
	o.Founded, o.InUse = p.learnFromOwnList(ms)
	o.Lone = o.Voters.Count == 1 && !o.Learner
	o.PeerURLsChanged = slices.ContainsFunc(ms, func(m etcdapi.Member) bool {
		return m.ID == o.Member && p.stateFile.Site().IsFormer(m.PeerURLs)
	})
	get, err := p.cfg.Local.Get(ctx, pairtoken.Key, clientv3.WithSerializable())
	if err != nil || get.Header.MemberId != o.Member {
		return wrapKey(err)
	}
	t := pairtoken.Stored(get)
	o.Denied = false
	// The two differ if the data were restored, or if etcd has not read all of its log yet.
	if o.Leader == o.Member && pairtoken.OfThisCluster(get) != t {
		get, err = p.cfg.Local.Get(ctx, pairtoken.Key)
		if err == nil {
			t = pairtoken.OfThisCluster(get)
		}
	}
	if err == nil && len(get.Kvs) > 0 && t.Term < o.Term {
		p.olderToken.Store(get.Kvs[0].ModRevision)
	}
	o.SetToken(t)
	return nil
}

func wrapKey(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("read %s: %w", pairtoken.Key, err)
}

// readProcess learns the version and the dangerous flags of the etcd that runs here, and how far
// its WAL has come. It does not wait for etcd's ports, because a rejoin needs the version (P12).
func (p *Poller) readProcess(ctx context.Context, n int) {
	if seg, err := walsurgery.NewestSegment(p.cfg.walDir()); err == nil {
		p.mu.Lock()
		p.obs.Segment = seg
		p.mu.Unlock()
	} else if !errors.Is(err, walsurgery.ErrNoWAL) {
		p.log.Debug("failed to list the WAL segments", zap.Error(err))
	}
	if p.idle.active() && n%IdleTicks != 0 {
		return
	}
	p.processMu.Lock()
	defer p.processMu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	start := ProcessID(p.cfg.Etcd.Process())
	f, ferr := p.cfg.Etcd.Flags(ctx) // first, because the version takes a run of etcd's program
	v, verr := p.cfg.Etcd.Version(ctx)
	minor := etcdapi.Minor(v)
	if verr == nil && preflight.StaleReads(v) && !p.warnedStaleReads {
		p.warnedStaleReads = true
		p.log.Warn("this etcd can serve stale reads when a paused leader resumes (etcd issue 20418): "+
			"upgrade to 3.5.28, 3.6.9 or later", zap.String("version", v))
	}
	if verr == nil && minor != 0 {
		err := p.stateFile.UpdateSite(func(s *statefile.Site) bool {
			changed := s.Version != minor
			s.Version = minor
			return changed
		})
		if err != nil {
			p.log.Warn("the etcd version could not be stored", zap.Error(err))
		}
	} else {
		minor = p.stateFile.Site().Version
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.binaryVersion = minor
	p.flagsReadFor = start
	if verr == nil {
		p.unsupported = !preflight.Supported(v)
	}
	if minor != 0 {
		p.obs.Version = minor
	}
	if ferr == nil {
		p.learnFromFlags(f)
		p.hasFlags = true
		p.data.setFlags(f)
		p.joins = f.Joins
		p.obs.Unsafe = f.Unsafe()
	}
}

// readNewProcess reads each start of etcd at once, because it may have another version or other
// URLs. While this member's identity is unknown it also searches for a process each time: in signal
// mode an etcd on a replaced disk takes an ID that was removed, and ends within 0.1 s.
func (p *Poller) readNewProcess(ctx context.Context, _ int) {
	if len(p.stateFile.Site().PeerURLs) == 0 { // an ID is not enough: its log may list no member
		if f, err := p.cfg.Etcd.Flags(ctx); err == nil { // otherwise no etcd runs
			p.mu.Lock()
			p.learnFromFlags(f)
			p.mu.Unlock()
		}
	}
	if proc := p.cfg.Etcd.Process(); proc.Running && !p.HasRead(proc) {
		p.readProcess(ctx, 0)
	}
}

// HasRead says whether the flags and the version of this start of etcd were read.
func (p *Poller) HasRead(proc etcdprocess.Process) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.flagsReadFor == ProcessID(proc)
}

// ProcessID folds a process's start into the number that the core compares (P7).
func ProcessID(p etcdprocess.Process) uint32 {
	h := fnv.New32a()
	fmt.Fprintln(h, p.PID, p.Ticks)
	return h.Sum32()
}
