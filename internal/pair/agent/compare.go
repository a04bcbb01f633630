package agent

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"golang.org/x/sync/errgroup"

	"twok/arbiter"
	"twok/internal/clock"
	etcdapi "twok/internal/etcd/api"
	"twok/internal/pair/digest"
	"twok/internal/pair/failover"
	"twok/internal/pair/member"
	pairtoken "twok/internal/pair/token"
	"twok/rejoin"
)

const (
	// compareTimeout is long, because etcd goes on with a hash that was cut off, and the next
	// comparison would hold the survivor's writes up once more.
	compareTimeout = 5 * time.Minute
	// catchUpTimeout ends the wait for the learner, so that the core reads the member list again.
	catchUpTimeout = memberTimeout
	// smallDatabase is one that etcd hashes so quickly that no writer notices.
	smallDatabase = 16 << 20
)

// compare waits until the learner has caught up, and compares both key spaces (P12). etcd's own
// hash stops the survivor's writes, so for a large database the agents' digests come first. They
// can only show that the two are equal. Without that, etcd's hash decides.
func (a *Agent) compare(ctx context.Context, act failover.Action, e *failover.Event) error {
	s, site, err := a.survivor()
	if err != nil {
		return setOutcome(e, err)
	}
	if site.ID != act.ID {
		return setOutcome(e, fmt.Errorf("the WAL carries the ID %s, not %s",
			arbiter.KnownID(site.ID), arbiter.KnownID(act.ID)))
	}
	site.Client = a.local
	ctx, stop := a.whileBothReachable(ctx, s.PeerURLs)
	defer stop()
	connecting, cancel := context.WithTimeout(ctx, memberTimeout)
	defer cancel()
	err = a.kept.use(connecting, s, func() error {
		reading, cancel := context.WithTimeout(ctx, memberTimeout)
		defer cancel()
		get, err := s.Connection.Get(reading, pairtoken.Key)
		if err != nil {
			return fmt.Errorf("read the survivor's pair token: %w", err)
		}
		e.Token = pairtoken.OfThisCluster(get)
		if e.Token.IsElsewhere(act.RecordID) { // no promotion follows, so spare the survivor its hash
			return errors.New("the survivor is bound to another record")
		}
		e.Equal, err = a.compareWith(ctx, s, site)
		return err
	})
	if cause := context.Cause(ctx); err != nil && cause != nil && cause != context.DeadlineExceeded {
		err = cause
	}
	return setOutcome(e, err)
}

func (a *Agent) compareWith(ctx context.Context, s *rejoin.Survivor,
	site rejoin.Site) (equal bool, err error) {
	catchUpCtx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	c := s.Connection
	// Compare would repeat a hash that fails until its time is over.
	_, cluster := a.poller.Identity()
	survivorHashes := make(chan error, 1)
	go func() { survivorHashes <- a.tryHash(ctx, "the other member", cluster, s.PeerURLs...) }()
	size, err := a.catchUp(catchUpCtx, c, s.PeerURLs, site.ID)
	if err != nil {
		return false, err
	}
	err = errors.Join(a.tryHash(ctx, "this member", cluster, a.cfg().PeerURL), <-survivorHashes)
	if err != nil {
		return false, err
	}
	a.stall.comparing.Store(true)
	defer a.stall.comparing.Store(false)
	if size > smallDatabase {
		switch equal, err := a.compareDigests(ctx, c); {
		case equal:
			return true, nil
		case err == nil && a.hashMismatchID == site.ID:
			return false, nil // no need to stop the survivor's writes again
		case errors.Is(err, digest.ErrUnanswered), errors.Is(err, digest.ErrUnreadable), err == nil:
			a.log.Warn("comparing with etcd's own hash, which delays the survivor's writes",
				zap.Bool("digests_differ", err == nil), zap.Error(err))
		default:
			return false, err
		}
	}
	equal, err = s.Compare(ctx, site)
	if err == nil && !equal {
		a.hashMismatchID = site.ID
	}
	return equal, err
}

// digestAttempts bounds the comparisons that a compaction spoils.
const digestAttempts = 3

func (a *Agent) compareDigests(ctx context.Context,
	survivor *clientv3.Client) (equal bool, err error) {
	for range digestAttempts {
		equal, err = digest.Compare(ctx, survivor, a.digestOwn)
		if !errors.Is(err, member.ErrCompacted) {
			return equal, err
		}
	}
	return false, fmt.Errorf("%w: %w", digest.ErrUnreadable, err)
}

func (a *Agent) digestOwn(ctx context.Context, revision int64) (member.Digest, error) {
	return member.DigestAt(ctx, a.cfg().DataDir, revision)
}

// serveDigests answers the learner's agent while this member leads alone.
func (a *Agent) serveDigests(ctx context.Context) {
	a.poller.Every(ctx, 100*time.Millisecond, func(ctx context.Context, _ int) {
		if !leadsLearner(a.poller.Observation()) {
			return
		}
		ctx, cancel := context.WithTimeout(ctx, compareTimeout)
		defer cancel()
		err := digest.Answer(ctx, a.local, a.digestOwn)
		if err == nil || ctx.Err() != nil {
			return
		}
		if repeated, ok := a.logLimit.allow("digest "+err.Error(), time.Now()); ok {
			a.log.Warn("no digest for the learner", zap.Error(err), zap.Int("repeated", repeated))
		}
	})
}

func leadsLearner(o failover.Obs) bool {
	return o.Etcd == failover.EtcdHasLeader && o.Leader == o.Member && o.Voters.Learners > 0
}

// whileBothReachable returns a context that ends when the peer port of the local etcd or of the
// survivor has been silent for memberTimeout. An etcd answers there even while it hashes.
func (a *Agent) whileBothReachable(ctx context.Context,
	survivor []string) (context.Context, func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	for _, urls := range [][]string{{a.cfg().PeerURL}, survivor} {
		go func() {
			for lastContact := time.Now(); clock.Sleep(ctx, memberTimeout/4); {
				callCtx, cancelCall := context.WithTimeout(ctx, memberTimeout/2)
				_, _, err := etcdapi.First(callCtx, urls, a.cfg().Dialer.ServerVersion)
				cancelCall()
				if err == nil {
					lastContact = time.Now()
				} else if time.Since(lastContact) > memberTimeout {
					cancel(fmt.Errorf("comparing the key spaces: %w", err))
				}
			}
		}()
	}
	return ctx, func() { cancel(nil) }
}

// catchUpTimeouts are how long the learner may take for each write. One that is far behind needs
// its time, so it gets fewer and fewer writes.
var catchUpTimeouts = []time.Duration{200 * time.Millisecond, 400 * time.Millisecond, time.Second}

// catchUp writes through the survivor until the learner applies such a write soon enough. It
// returns the size of the learner's database.
func (a *Agent) catchUp(ctx context.Context, survivor *clientv3.Client, peerURLs []string,
	learner uint64) (size int64, err error) {
	for n := 0; ; n++ {
		written, err := etcdapi.Nudge(ctx, survivor)
		if err != nil && n > 0 && ctx.Err() != nil {
			return 0, rejoin.ErrNotCaughtUp // the survivor takes writes, and the time is over
		}
		if err != nil {
			return 0, err
		}
		running := a.poller.Observation().Etcd != failover.EtcdUnreachable
		wait := catchUpTimeouts[min(n, len(catchUpTimeouts)-1)]
		st := a.awaitRevision(ctx, wait, learner, written.Revision)
		if a.arrivals.endDelay(a.appliedIndex(), running) {
			if err := a.dropQueuedAppends(ctx, survivor, peerURLs, learner, st != nil); err != nil {
				a.log.Debug("the survivor keeps the appends that it has queued", zap.Error(err))
			}
		}
		if st != nil {
			return st.DbSize, nil
		}
		if ctx.Err() != nil {
			return 0, rejoin.ErrNotCaughtUp
		}
	}
}

// arrivals follows what a learner applies.
type arrivals struct {
	applied uint64
	delayed bool // its etcd runs, and has applied nothing since the last look
}

// endDelay takes in the applied index, and says whether an append has just arrived that took long.
// Its copies follow it. Any sooner, the append itself would be dropped with them.
func (r *arrivals) endDelay(applied uint64, running bool) bool {
	before := *r
	if applied != 0 {
		*r = arrivals{applied, running && applied == before.applied}
	}
	return before.delayed && r.applied != before.applied
}

// appliedIndex is that of the database, because a learner's client port opens only when it has
// caught up. Zero: it cannot be read now, as while etcd replaces the file.
func (a *Agent) appliedIndex() uint64 {
	db, err := member.StoredMembership(a.cfg().DataDir)
	if err != nil {
		return 0
	}
	return db.Applied
}

// awaitRevision returns the local member's status once it has the revision, or nil after the wait.
func (a *Agent) awaitRevision(ctx context.Context, wait time.Duration, id uint64,
	revision int64) *pb.StatusResponse {
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	for {
		st, err := etcdapi.Status(ctx, a.local)
		if err == nil && st.Header.MemberId == id && st.Header.Revision >= revision {
			return st
		}
		if !clock.Sleep(ctx, 10*time.Millisecond) {
			return nil
		}
	}
}

// dropQueuedAppends helps a learner on a slow link (P12). Until the learner has acknowledged a
// first append, the leader sends it again at each heartbeat, up to 1 MB each time. So while one
// copy takes four seconds, forty more queue up, and all newer entries wait behind them. So do
// the heartbeats, if the stream of appends was not open yet.
func (a *Agent) dropQueuedAppends(ctx context.Context, survivor *clientv3.Client,
	peerURLs []string, learner uint64, caughtUp bool) error {
	// The wait for the learner may have used up its time.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), memberTimeout)
	defer cancel()
	list, err := survivor.MemberList(ctx)
	if err != nil {
		return err
	}
	// Somebody else may have promoted it, and the survivor's writes depend on a voter's stream.
	isLearner := func(m *pb.Member) bool { return m.ID == learner && m.IsLearner }
	if !slices.ContainsFunc(list.Members, isLearner) {
		return nil
	}
	cluster := list.Header.ClusterId
	leader := list.Header.MemberId
	_, _, err = etcdapi.First(ctx, peerURLs, func(ctx context.Context, url string) (bool, error) {
		d := a.cfg().Dialer
		var g errgroup.Group
		g.Go(func() error { return d.ResetMessageStream(ctx, url, cluster, leader, learner) })
		if !caughtUp { // otherwise the newest write has just come through it
			g.Go(func() error { return d.ResetAppendStream(ctx, url, cluster, leader, learner) })
		}
		return true, g.Wait()
	})
	return err
}
