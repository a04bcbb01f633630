package agent

import (
	"time"

	"twok/internal/pair/failover"
)

// pace is how long each action that writes to etcd took the last time. Such an action waits for
// several syncs. On a slow disk a fixed deadline would end every attempt, and the pair would never
// be whole. These actions share a slot of the core, so only one of them runs at a time.
type pace map[failover.ActionKind]time.Duration

// deadline is twice what the action took the last time, and between one and four times the
// deadline of a call.
func (p *pace) deadline(kind failover.ActionKind, call time.Duration) time.Duration {
	return min(max(2*(*p)[kind], call), 4*call)
}

// ended notes that an action ends now.
func (p *pace) ended(kind failover.ActionKind, begun time.Time) {
	if *p == nil {
		*p = pace{}
	}
	(*p)[kind] = time.Since(begun)
}
