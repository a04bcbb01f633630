package agent

import (
	"context"
	"sync"
	"sync/atomic"

	"twok/internal/etcdapi"
)

// probeOther asks the other members' peer ports, and learns the version of the etcd there. While no
// port answers, the last known version counts.
func (w *watcher) probeOther(ctx context.Context, _ int) {
	deadline := w.cfg.probeDeadline()
	if w.idle.is() {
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
	w.idle.lookEnded()
	if v := version.Load(); v != 0 {
		w.obs.OtherVersion = v
	}
}
