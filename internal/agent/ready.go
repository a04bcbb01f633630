package agent

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"twok/internal/pairtoken"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// readyWithin is how long /readyz waits for etcd: a kubelet's probe waits a second by default.
const readyWithin = 900 * time.Millisecond

// probes answers what a kubelet asks: GET /readyz and /livez. They say nothing about protection.
func (a *Agent) probes(w http.ResponseWriter, r *http.Request) {
	var err error
	if r.URL.Path == "/readyz" {
		err = a.ready(r.Context())
	} else if at := a.alive.Load(); at != nil && time.Since(*at) > stuckAfter {
		err = fmt.Errorf("the agent has waited %v for the data directory or for its log's reader",
			time.Since(*at).Round(time.Second))
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	fmt.Fprintln(w, "ok")
}

// ready says whether this member can serve a linearizable request now, by making one. The member
// that lost cannot, nor a learner, nor anybody without a leader.
func (a *Agent) ready(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, readyWithin)
	defer cancel()
	if _, err := a.served.Get(ctx, pairtoken.Key, clientv3.WithCountOnly()); err != nil {
		return fmt.Errorf("etcd serves no linearizable request: %w", err)
	}
	return nil
}
