package agent

import (
	"context"
	"fmt"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"twok/internal/pairtoken"
)

// live says whether the loop still turns. Like ready, it says nothing about protection.
func (a *Agent) live() error {
	if at := a.alive.Load(); at != nil && time.Since(*at) > stuckAfter {
		return fmt.Errorf("the agent has waited %v for the data directory or for its log's reader",
			time.Since(*at).Round(time.Second))
	}
	return nil
}

// ready says whether this member can serve a linearizable request now, by making one. The member
// that lost cannot, nor a learner, nor anybody without a leader.
func (a *Agent) ready(ctx context.Context) error {
	if _, err := a.served.Get(ctx, pairtoken.Key, clientv3.WithCountOnly()); err != nil {
		return fmt.Errorf("etcd serves no linearizable request: %w", err)
	}
	return nil
}
