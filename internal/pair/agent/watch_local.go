package agent

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	etcdapi "twok/internal/etcd/api"
	"twok/internal/pair/failover"
	"twok/internal/pair/member"
	pairtoken "twok/internal/pair/token"
)

// localHistory is what earlier looks at the local etcd tell about the next one.
type localHistory struct {
	served bool   // the process start has answered at its client port
	start  uint32 // as Obs.Start
	term   uint64 // in which this member leads and has committed an entry; zero: not known

	nextProbe time.Time    // for the next question to a silent port; zero: the port is not silent
	open      *atomic.Bool // the last answer: the port is in use, or etcd has a leader
	probes    sync.WaitGroup
}

// pollLocal looks at the local etcd: its client port, and where that does not
// answer, its peer port, which answers without a leader too.
func (w *poller) pollLocal(ctx context.Context, n int) {
	if w.idle.active() && n%idleTicks != 0 {
		return
	}
	w.mu.Lock()
	o := w.obs
	epoch := w.epoch
	w.mu.Unlock()
	o.Start = ProcessID(w.cfg.Etcd.Process())
	if o.Start != w.history.start {
		w.history.start = o.Start
		w.history.served = false
		w.history.nextProbe = time.Time{}
		w.history.term = 0
	}

	cctx, cancel := context.WithTimeout(ctx, w.cfg.callTimeout())
	st, err := etcdapi.Status(cctx, w.local)
	cancel()
	trouble := ""
	if err == nil {
		trouble, err = w.applyStatus(ctx, &o, st)
	}
	if err != nil {
		w.applyFailure(ctx, &o, n, err)
		if o.Etcd == failover.EtcdBlind {
			trouble = err.Error()
		}
	}
	if ctx.Err() != nil {
		return
	}
	o.Blank = w.dirEmpty.Load()
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.epoch != epoch {
		return // this look is stale
	}
	if w.obs.Member != 0 && st == nil {
		o.Member = w.obs.Member
		o.Cluster = w.obs.Cluster
	}
	o.Other = w.obs.Other
	o.OtherVersion = w.obs.OtherVersion
	o.Peer = w.obs.Peer
	o.Unsafe = w.obs.Unsafe
	o.Segment = w.obs.Segment
	if w.binaryVersion != 0 {
		o.Version = w.binaryVersion
	}
	w.obs = o
	w.etcdErr = trouble
}

// etcdError is what the local etcd reports, or why it cannot be seen; empty: nothing.
func (w *poller) etcdError() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.etcdErr
}

// applyStatus takes in etcd's status, and returns its alarms. The error is a refusal by etcd's
// authentication, which may show the status and nothing else.
func (w *poller) applyStatus(ctx context.Context, o *failover.Obs,
	st *pb.StatusResponse) (alarms string, err error) {
	w.history.served = true
	w.history.nextProbe = time.Time{}
	o.Answers(st.Header.MemberId, st.Header.ClusterId, st.Leader)
	o.Term = st.RaftTerm
	o.Commit = st.RaftIndex
	o.Learner = st.IsLearner
	o.Version = etcdapi.Minor(st.Version)
	noSpace, others := etcdapi.Alarms(st)
	o.Alarm = noSpace
	o.Corrupt = len(others) > 0
	if noSpace {
		others = append(others, "alarm:NOSPACE")
	}
	ctx, cancel := context.WithTimeout(ctx, w.quorumTimeout())
	defer cancel()
	if err := w.readMembers(ctx, o); etcdapi.Denied(err) {
		return "", err
	}
	w.hideCommitOfNewLeader(ctx, o)
	return strings.Join(others, "; "), nil
}

// hideCommitOfNewLeader hides the commit index of a pair's new leader until it has committed an entry of its
// own term, which a linearizable read waits for. A commit mark from before that would not tell the
// members from a copy of a disk that was taken before the election (P15).
func (w *poller) hideCommitOfNewLeader(ctx context.Context, o *failover.Obs) {
	if o.Leader != o.Member || o.Voters.Count != 2 {
		w.history.term = 0
		return
	}
	if w.history.term == o.Term {
		return
	}
	o.Commit = 0
	if _, err := w.local.MemberList(ctx); err != nil {
		return // the next look tries again
	}
	if st, err := etcdapi.Status(ctx, w.local); err == nil && st.Leader == o.Member {
		o.Term = st.RaftTerm
		o.Commit = st.RaftIndex
		w.history.term = st.RaftTerm
	}
}

// applyFailure says what an etcd is whose client port gave an error. Only an etcd that has not opened
// that port yet is known to have no leader. Every other error hides whether it has one (P22).
func (w *poller) applyFailure(ctx context.Context, o *failover.Obs, n int, cause error) {
	if etcdapi.Denied(cause) {
		o.Silent(failover.EtcdBlind)
		o.Denied = true
		return
	}
	cctx, cancel := context.WithTimeout(ctx, w.cfg.probeTimeout())
	defer cancel()
	v, _, err := w.cfg.Dialer.PeerVersion(cctx, w.cfg.PeerURL)
	if err != nil {
		o.Silent(failover.EtcdAway)
		if !errors.Is(err, context.DeadlineExceeded) { // a wrapper may be starting another etcd
			w.history.served = false
			w.history.nextProbe = time.Time{}
		}
		return
	}
	if m := etcdapi.Minor(v); m != 0 {
		o.Version = m
	}
	if n%10 == 0 {
		if ms, err := w.cfg.Dialer.PeerMembers(cctx, w.cfg.PeerURL); err == nil {
			w.mu.Lock()
			w.learnAddresses(ms)
			w.mu.Unlock()
		}
	}
	o.Silent(failover.EtcdNoLeader)
	if w.history.served || w.portIsOpen(ctx) {
		o.Etcd = failover.EtcdBlind
	}
}

// portIsOpen is for an etcd that this agent has never heard at its client port. It says whether the
// silence has another cause than that etcd waits for its first leader: the port answers or refuses
// a connection, or the peer port shows a quorum. Those questions wait for their deadline, so they
// run beside the looks. The first answer is there after half of claim-after at most.
func (w *poller) portIsOpen(ctx context.Context) bool {
	s := &w.history
	now := time.Now()
	wait := w.quorumTimeout()
	if s.nextProbe.IsZero() { // an ordinary start is over before the first question
		s.nextProbe = now.Add(wait / 2)
		s.open = new(atomic.Bool)
	}
	if open := s.open; now.After(s.nextProbe) {
		s.nextProbe = now.Add(wait)
		s.probes.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, wait)
			defer cancel()
			quorum := make(chan bool, 1)
			go func() { quorum <- w.cfg.Dialer.HasQuorum(ctx, w.cfg.PeerURL) }()
			open.Store(!w.cfg.Dialer.Unresponsive(ctx, w.cfg.ClientURL) || <-quorum)
		})
	}
	return s.open.Load()
}

// readMembers reads the member's own list and its own token, serializably: what
// this member has applied, however old.
func (w *poller) readMembers(ctx context.Context, o *failover.Obs) error {
	resp, err := w.local.MemberList(ctx, clientv3.WithSerializable())
	if err != nil || resp.Header.MemberId != o.Member {
		o.Voters = failover.Voters{}
		return err
	}
	ms := etcdapi.Listed(resp.Members)
	if !o.Lists(member.Configuration(ms)) {
		return nil
	}
	w.mu.Lock()
	w.learnAddresses(ms)
	w.mu.Unlock()
	o.Moved = slices.ContainsFunc(ms, func(m etcdapi.Member) bool {
		return m.ID == o.Member && w.stateFile.site().isFormer(m.PeerURLs)
	})
	get, err := w.local.Get(ctx, pairtoken.Key, clientv3.WithSerializable())
	if err != nil || get.Header.MemberId != o.Member {
		return wrapKey(err)
	}
	t := pairtoken.Stored(get)
	o.Denied = false
	o.Founded = false
	if len(ms) == 1 && !t.Present {
		o.Founded, o.InUse = w.onlyEver(o.Member)
	}
	// The two differ if the data were restored, or if etcd has not read all of its log yet.
	if o.Leader == o.Member && pairtoken.OfThisCluster(get) != t {
		get, err = w.local.Get(ctx, pairtoken.Key)
		if err == nil {
			t = pairtoken.OfThisCluster(get)
		}
	}
	o.Holds(t)
	return nil
}

func wrapKey(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("read %s: %w", pairtoken.Key, err)
}

// onlyEver says whether the database is known never to have had another member than this one,
// and whether that cluster is in use.
func (w *poller) onlyEver(id uint64) (only, inUse bool) {
	servedUntil := time.Now()
	if w.stateFile.site().FencedAsNew {
		servedUntil = time.Time{}
	}
	only, inUse, err := member.OnlyEver(w.cfg.DataDir, id, servedUntil)
	if err != nil {
		w.log.Debug("the members in the database", zap.Error(err)) // the check stored-members tells
	}
	return only, inUse
}
