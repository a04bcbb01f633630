package rejoin

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"twok/internal/clock"
	etcdapi "twok/internal/etcd/api"
	"twok/internal/etcd/membership"
)

var (
	// ErrNoLeader: the asked member has no leader, its list proves nothing.
	ErrNoLeader = errors.New("the queried member has no leader")
	// ErrOwnURL: the other member's client URL leads to this member: both advertise
	// the same address (localhost, a common virtual IP). Give each --advertise-client-urls of its own.
	ErrOwnURL = errors.New("the other member's client URL leads to this member: " +
		"let each advertise its own address (--advertise-client-urls)")
	// ErrNotCaughtUp: the learner did not reach the survivor's revision in time. Try again.
	ErrNotCaughtUp = errors.New("the learner is not caught up yet")
	// ErrHashTime: the learner has the revision, but the hash of a key space did not
	// arrive in time. Try again with more: a large key space takes seconds.
	ErrHashTime = errors.New("hashing the key space timed out")
)

// Site is this site, as the survivor's list may show it.
type Site struct {
	ID       uint64 // member ID in the own WAL; zero: no data, only PeerURLs identify the site
	PeerURLs []string
	PeerURL  string           // the local peer port, for hashes
	Client   *clientv3.Client // of the local etcd; nil: the members hash one after the other

	// FormerPeerURLs are those that the site has left. List shows a learner there as a leftover.
	FormerPeerURLs []string
}

// Survivor is the other member, as reached from here. Each method opens its own
// connection: after a cut a new one is quicker than one in TCP's backoff.
type Survivor struct {
	Dialer     *Dialer
	ClientURLs []string
	PeerURLs   []string
	Self       uint64 // Site.ID, to tell which of several ClientURLs lead back to this site

	// Connection is a result of Client that the methods use in place of their own, and leave open.
	// It may be nil.
	Connection *clientv3.Client
}

// Client returns a client of the one of ClientURLs that leads to the survivor. The caller closes
// it.
func (s *Survivor) Client(ctx context.Context) (*clientv3.Client, error) {
	return s.Dialer.Reach(ctx, s.ClientURLs, func(st *etcdserverpb.StatusResponse) bool {
		return st.Header.MemberId != s.Self && !st.IsLearner && st.Leader != 0
	})
}

func (s *Survivor) with(ctx context.Context, f func(*clientv3.Client) error) error {
	if s.Connection != nil {
		return f(s.Connection)
	}
	c, err := s.Client(ctx)
	if err != nil {
		return err
	}
	return errors.Join(f(c), c.Close())
}

// List reads the member list, linearizably, and what it says of the site. After
// an error nothing is known. ErrNoLeader is possible right after an election.
func (s *Survivor) List(ctx context.Context, site Site) (List, error) {
	var l List
	err := s.with(ctx, func(c *clientv3.Client) error {
		// The three questions take one round trip together.
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		status := meanwhile(func() (*etcdserverpb.StatusResponse, error) {
			return etcdapi.Status(ctx, c)
		})
		version := meanwhile(func() (uint32, error) { return s.clusterVersion(ctx) })
		resp, err := c.MemberList(ctx)
		if err != nil {
			return err
		}
		if resp.Header.MemberId == site.ID && site.ID != 0 {
			return ErrOwnURL
		}
		st, err := status()
		if err != nil || st.Leader == 0 { // unlike the list, it has not waited for a starting etcd
			st, err = etcdapi.Status(ctx, c)
		}
		if err != nil {
			return err
		}
		if st.Leader == 0 {
			return ErrNoLeader
		}
		cluster, err := version()
		if err != nil || cluster == 0 {
			cluster, err = s.clusterVersion(ctx)
		}
		if err != nil {
			return err
		}
		members := etcdapi.Configuration(etcdapi.Listed(resp.Members))
		l = membership.ListOf(members, site.ID, site.PeerURLs, site.FormerPeerURLs...)
		l.Leader = st.Leader
		l.Cluster = resp.Header.ClusterId
		l.Version = cluster
		return nil
	})
	if err != nil {
		return List{}, fmt.Errorf("member list at %s: %w", strings.Join(s.ClientURLs, ","), err)
	}
	return l, nil
}

// meanwhile begins a call, and returns a function that waits for its result.
func meanwhile[T *etcdserverpb.StatusResponse | uint32](call func() (T, error)) func() (T, error) {
	result := sync.OnceValues(call)
	go result()
	return result
}

// clusterVersion asks the survivor's peer ports for its cluster version.
func (s *Survivor) clusterVersion(ctx context.Context) (uint32, error) {
	ask := func(ctx context.Context, u string) (uint32, error) {
		_, version, err := s.Dialer.PeerVersion(ctx, u)
		return etcdapi.Minor(version), err
	}
	minor, _, err := etcdapi.First(ctx, s.PeerURLs, ask)
	return minor, err
}

// AddLearner adds this site as a learner and returns the ID that it got. After an
// error it may have been added all the same.
func (s *Survivor) AddLearner(ctx context.Context, site Site) (uint64, error) {
	var id uint64
	err := s.with(ctx, func(c *clientv3.Client) error {
		resp, err := c.MemberAddAsLearner(ctx, site.PeerURLs)
		if err == nil {
			id = resp.Member.ID
		}
		return err
	})
	if err != nil {
		return 0, fmt.Errorf("adding the learner %s: %w", strings.Join(site.PeerURLs, ","), err)
	}
	return id, nil
}

// Remove removes a member. After an error it may have been removed all the same.
func (s *Survivor) Remove(ctx context.Context, id uint64) error {
	err := s.with(ctx, func(c *clientv3.Client) error {
		_, err := c.MemberRemove(ctx, id)
		return err
	})
	if err != nil {
		return fmt.Errorf("removing the member %016x: %w", id, err)
	}
	return nil
}

// Promote makes a learner a voter. After an error it may be one all the same.
func (s *Survivor) Promote(ctx context.Context, id uint64) error {
	err := s.with(ctx, func(c *clientv3.Client) error {
		_, err := c.MemberPromote(ctx, id)
		return err
	})
	if err != nil {
		return fmt.Errorf("promoting the learner %016x: %w", id, err)
	}
	return nil
}

// nudgeEvery is how often the survivor is written to (facts.md: every 200 ms).
const nudgeEvery = 200 * time.Millisecond

// Compare says whether both members have the same key space at one revision that
// the survivor had at the time of the call, so that the learner also has every
// entry up to an index sampled now. ErrNotCaughtUp when the context ends first, and
// ErrHashTime with it if a hash was under way: no hash is cut short for the next nudge.
func (s *Survivor) Compare(ctx context.Context, site Site) (equal bool, err error) {
	err = s.with(ctx, func(c *clientv3.Client) error {
		var pause time.Duration
		for {
			now, err := etcdapi.Nudge(ctx, c)
			if err != nil {
				return err
			}
			done, eq, err := s.compareAt(ctx, nudgeEvery+pause, site, now.ClusterId, now.Revision)
			switch {
			case done:
				equal = eq
				return nil
			case ctx.Err() != nil:
				return errors.Join(ErrNotCaughtUp, err)
			case errors.Is(err, etcdapi.ErrOtherCluster):
				return err
			}
			// A learner far behind needs its time; do not write faster than it reads.
			pause = min(pause+nudgeEvery/4, time.Second)
		}
	})
	if err != nil {
		return false, fmt.Errorf("comparing the key spaces: %w", err)
	}
	return equal, nil
}

// compareAt waits this long for the learner to have the revision, and for the hashes
// as long as the context allows.
func (s *Survivor) compareAt(ctx context.Context, wait time.Duration, site Site, cluster uint64,
	revision int64) (done, equal bool, err error) {
	end := time.Now().Add(wait)
	// The pause grows, because etcd logs a warning for each revision that it lacks.
	for pause := 10 * time.Millisecond; ; pause += pause / 2 {
		isLast := !time.Now().Before(end)
		here, there, err := s.hashes(ctx, site, cluster, revision)
		if err == nil && here.CompactRevision == there.CompactRevision {
			return true, here.Hash == there.Hash, nil
		}
		if err == nil || errors.Is(err, etcdapi.ErrCompacted) {
			return false, false, err // compacted at different revisions: take a newer one
		}
		if ctx.Err() != nil && !errors.Is(err, etcdapi.ErrFutureRevision) {
			return false, false, errors.Join(ErrHashTime, err)
		}
		if isLast || ctx.Err() != nil {
			return false, false, err
		}
		if !clock.Sleep(ctx, min(pause, time.Until(end))) {
			return false, false, err
		}
	}
}

// refusalTime is about how long a learner takes to say that it lacks a revision. If it takes
// longer, it is probably hashing.
const refusalTime = 2 * time.Millisecond

// hashes has both members hash at the same time. A hash holds up the survivor's writes, so the
// survivor is asked only when the learner can give its own hash, or has given it.
func (s *Survivor) hashes(ctx context.Context, site Site, cluster uint64,
	revision int64) (here, there etcdapi.Hash, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	hashThere := sync.OnceValues(func() (etcdapi.Hash, error) {
		return s.hashThere(ctx, cluster, revision)
	})
	meanwhile := time.AfterFunc(refusalTime, func() {
		if s.canHash(ctx, site, cluster, revision) {
			_, _ = hashThere() // the call below gets the result
		}
	})
	defer meanwhile.Stop()
	here, err = s.Dialer.HashKV(ctx, site.PeerURL, cluster, revision)
	if err == nil {
		there, err = hashThere()
	}
	return here, there, err
}

// canHash says whether the learner is known to have the revision, and to answer requests for a
// hash. It asks for a revision that nobody has, which costs the learner nothing.
func (s *Survivor) canHash(ctx context.Context, site Site, cluster uint64, revision int64) bool {
	if site.Client == nil {
		return false
	}
	if st, err := etcdapi.Status(ctx, site.Client); err != nil || st.Header.Revision < revision {
		return false
	}
	_, err := s.Dialer.HashKV(ctx, site.PeerURL, cluster, math.MaxInt64)
	return errors.Is(err, etcdapi.ErrFutureRevision)
}

func (s *Survivor) hashThere(ctx context.Context, cluster uint64,
	revision int64) (etcdapi.Hash, error) {
	// One URL is asked for the hash, because each hash holds up the survivor's writes.
	answers := func(ctx context.Context, u string) (bool, error) {
		if len(s.PeerURLs) == 1 {
			return true, nil
		}
		_, _, err := s.Dialer.PeerVersion(ctx, u)
		return true, err
	}
	_, url, err := etcdapi.First(ctx, s.PeerURLs, answers)
	if err != nil {
		return etcdapi.Hash{}, err
	}
	return s.Dialer.HashKV(ctx, url, cluster, revision)
}
