package agent

import (
	"time"

	"twok/internal/pair/failover"
)

// adaptiveTimeouts is how long each action that writes to etcd took the last time. Such an action waits for
// several syncs. On a slow disk a fixed deadline would end every attempt, and the pair would never
// be whole. These actions share a slot of the core, so only one of them runs at a time.
type adaptiveTimeouts map[failover.ActionKind]time.Duration

// timeout is twice what the action took the last time, and between one and four times the
// timeout of a call.
func (p *adaptiveTimeouts) timeout(kind failover.ActionKind, call time.Duration) time.Duration {
	return min(max(2*(*p)[kind], call), 4*call)
}

// observe notes that an action ends now.
func (p *adaptiveTimeouts) observe(kind failover.ActionKind, begun time.Time) {
	if *p == nil {
		*p = adaptiveTimeouts{}
	}
	(*p)[kind] = time.Since(begun)
}
