package agent

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"twok/internal/etcdapi"
	"twok/internal/failover"
)

// probeOther asks the other members' peer ports, and learns the version of the etcd there. While no
// port answers, the last known version counts.
func (w *watcher) probeOther(ctx context.Context, _ int) {
	deadline := w.cfg.probeDeadline()
	if w.idle.is() {
		deadline = min(deadline, restTicks*w.cfg.Tick) // then the next look is due
	}
	life := ctx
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
	if answered {
		w.quorum.forget()
	} else if w.obs.Etcd == failover.EtcdLed && w.obs.Voters.Count > 1 {
		w.readQuorum(life)
	}
	w.contact = w.contact || answered
	w.idle.lookEnded()
	if v := version.Load(); v != 0 {
		w.obs.OtherVersion = v
	}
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
