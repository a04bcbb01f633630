package agent

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	etcdapi "twok/internal/etcd/api"
	"twok/internal/pair/failover"
	"twok/internal/roundtrip"
)

// probeOther asks the other members' peer ports, and learns the version of the etcd there. While no
// port answers, the last known version counts. The look ends at its deadline, but the questions go
// on, because on a distant or lossy link an answer may be late.
func (w *poller) probeOther(ctx context.Context, _ int) {
	deadline := w.cfg.probeTimeout()
	if w.idle.active() {
		deadline = min(deadline, idleTicks*w.cfg.Tick) // then the next look is due
	}
	var urls []string
	for _, m := range w.stateFile.site().Other {
		urls = append(urls, m.PeerURLs...)
	}
	answered := make(chan bool, 1)
	w.other.probes.Go(func() { answered <- w.requestOtherVersion(ctx, urls) })
	late := false
	peer := false
	select {
	case peer = <-answered:
	case <-time.After(deadline):
		late = true
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.obs.Peer = peer || late && w.other.mayBeDelayed(time.Now(), deadline)
	if !w.obs.Peer && w.obs.Etcd == failover.EtcdLed && w.obs.Voters.Count > 1 {
		w.readQuorum(ctx)
	}
	w.idle.requestTick()
}

// requestOtherVersion takes in the first answer of these peer ports, whenever it comes.
func (w *poller) requestOtherVersion(ctx context.Context, urls []string) (answered bool) {
	ctx, cancel := context.WithTimeout(ctx, memberTimeout)
	defer cancel()
	asked := time.Now()
	version, _, err := etcdapi.First(ctx, urls, w.cfg.Dialer.ServerVersion)
	if err != nil {
		return false
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.other.observe(asked, time.Now())
	w.obs.Peer = true
	w.contact = true
	w.quorum.reset()
	if v := etcdapi.Minor(version); v != 0 {
		w.obs.OtherVersion = v
	}
	return true
}

// otherMember is how the other member's peer port has answered. watcher.mu guards it.
type otherMember struct {
	lastContact time.Time
	roundTrips  roundtrip.Meter
	probes      sync.WaitGroup
}

func (o *otherMember) observe(asked, now time.Time) {
	o.lastContact = now
	o.roundTrips.Add(now.Sub(asked))
}

// mayBeDelayed says whether a silence is one that the distance explains. A lost packet is repeated
// after two or three round trips.
func (o *otherMember) mayBeDelayed(now time.Time, deadline time.Duration) bool {
	return now.Sub(o.lastContact) < deadline+4*o.roundTrips.RoundTrip()
}

// quorumTimeout is for a call to the own etcd that needs the other member's answer.
func (w *poller) quorumTimeout() time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.cfg.callTimeout() + 3*w.other.roundTrips.RoundTrip()
}

// quorumRead tells a member that is down from one whose peer port only this agent does not reach.
// etcd names a leader for an election timeout or two in both cases (P26).
type quorumRead struct {
	confirmed atomic.Bool // the last read since that port fell silent has succeeded
	busy      atomic.Bool
	next      time.Time // no read begins before then
	reads     sync.WaitGroup
}

func (q *quorumRead) reset() {
	q.confirmed.Store(false)
	q.next = time.Time{}
}

// readQuorum begins a linearizable read, at most once in each election timeout.
func (w *poller) readQuorum(ctx context.Context) {
	q := &w.quorum
	if time.Now().Before(q.next) || q.busy.Swap(true) {
		return
	}
	q.next = time.Now().Add(w.cfg.Election)
	q.reads.Go(func() {
		defer q.busy.Store(false)
		ctx, cancel := context.WithTimeout(ctx, w.cfg.Election)
		defer cancel()
		_, err := w.local.MemberList(ctx)
		q.confirmed.Store(err == nil)
	})
}
