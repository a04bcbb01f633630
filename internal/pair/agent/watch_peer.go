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
func (w *watcher) probeOther(ctx context.Context, _ int) {
	deadline := w.cfg.probeDeadline()
	if w.idle.is() {
		deadline = min(deadline, restTicks*w.cfg.Tick) // then the next look is due
	}
	var urls []string
	for _, m := range w.mem.site().Other {
		urls = append(urls, m.PeerURLs...)
	}
	answered := make(chan bool, 1)
	w.other.asking.Go(func() { answered <- w.askOther(ctx, urls) })
	late, peer := false, false
	select {
	case peer = <-answered:
	case <-time.After(deadline):
		late = true
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.obs.Peer = peer || late && w.other.stillThere(time.Now(), deadline)
	if !w.obs.Peer && w.obs.Etcd == failover.EtcdLed && w.obs.Voters.Count > 1 {
		w.readQuorum(ctx)
	}
	w.idle.lookEnded()
}

// askOther takes in the first answer of these peer ports, whenever it comes.
func (w *watcher) askOther(ctx context.Context, urls []string) (answered bool) {
	ctx, cancel := context.WithTimeout(ctx, memberDeadline)
	defer cancel()
	asked := time.Now()
	version, _, err := etcdapi.First(ctx, urls, w.cfg.Dialer.ServerVersion)
	if err != nil {
		return false
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.other.answered(asked, time.Now())
	w.obs.Peer = true
	w.contact = true
	w.quorum.forget()
	if v := etcdapi.Minor(version); v != 0 {
		w.obs.OtherVersion = v
	}
	return true
}

// otherMember is how the other member's peer port has answered. watcher.mu guards it.
type otherMember struct {
	heard    time.Time
	distance roundtrip.Meter
	asking   sync.WaitGroup
}

func (o *otherMember) answered(asked, now time.Time) {
	o.heard = now
	o.distance.Add(now.Sub(asked))
}

// stillThere says whether a silence is one that the distance explains. A lost packet is repeated
// after two or three round trips.
func (o *otherMember) stillThere(now time.Time, deadline time.Duration) bool {
	return now.Sub(o.heard) < deadline+4*o.distance.RoundTrip()
}

// quorumDeadline is for a call to the own etcd that needs the other member's answer.
func (w *watcher) quorumDeadline() time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.cfg.callDeadline() + 3*w.other.distance.RoundTrip()
}

// quorumRead tells a member that is down from one whose peer port only this agent does not reach.
// etcd names a leader for an election timeout or two in both cases (P26).
type quorumRead struct {
	confirmed atomic.Bool // the last read since that port fell silent has succeeded
	busy      atomic.Bool
	next      time.Time // no read begins before then
	reading   sync.WaitGroup
}

func (q *quorumRead) forget() {
	q.confirmed.Store(false)
	q.next = time.Time{}
}

// readQuorum begins a linearizable read, at most once in each election timeout.
func (w *watcher) readQuorum(ctx context.Context) {
	q := &w.quorum
	if time.Now().Before(q.next) || q.busy.Swap(true) {
		return
	}
	q.next = time.Now().Add(w.cfg.Election)
	q.reading.Go(func() {
		defer q.busy.Store(false)
		ctx, cancel := context.WithTimeout(ctx, w.cfg.Election)
		defer cancel()
		_, err := w.local.MemberList(ctx)
		q.confirmed.Store(err == nil)
	})
}
