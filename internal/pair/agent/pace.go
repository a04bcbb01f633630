package agent

import (
	"time"

	"twok/internal/pair/failover"
)

// adaptiveTimeouts holds how long each action that writes to etcd took the last time. Such an
// action waits for several syncs. On a slow disk a fixed timeout would end every attempt, and the
// pair would never be whole. These actions share a slot of the core, so only one of them runs at a
// time.
type adaptiveTimeouts map[failover.ActionKind]time.Duration

// timeout is twice what the action took the last time, and between one and four times call, the
// timeout of an ordinary call.
func (t *adaptiveTimeouts) timeout(kind failover.ActionKind, call time.Duration) time.Duration {
	return min(max(2*(*t)[kind], call), 4*call)
}

// observe notes how long an action has taken that ends now.
func (t *adaptiveTimeouts) observe(kind failover.ActionKind, begun time.Time) {
	if *t == nil {
		*t = adaptiveTimeouts{}
	}
	(*t)[kind] = time.Since(begun)
}
