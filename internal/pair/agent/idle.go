package agent

import "sync"

// idleTicks is how many ticks pass between two probes of the other member while the agent is idle.
// The local etcd is polled at one in idleTicks of these probes.
const idleTicks = 5

// idleState saves CPU time while the pair is whole, the other member has just answered, and the
// local etcd is the one that was seen last. Then each probe of the other member ends in a tick, and
// there are no other ticks. So the time since the last contact is as exact as ever, and a probe
// without an answer ends the idle time.
type idleState struct {
	tick chan struct{} // of size one; see requestTick

	mu sync.Mutex
	// ended is closed when the idle time ends, which wakes the pollers. Nil: the agent is not idle.
	ended chan struct{}
}

// set begins or ends the idle time, and says whether that is a change.
func (i *idleState) set(idle bool) (changed bool) {
	i.mu.Lock()
	defer i.mu.Unlock()
	switch {
	case idle == (i.ended != nil):
		return false
	case idle:
		i.ended = make(chan struct{})
	default:
		close(i.ended)
		i.ended = nil
	}
	return true
}

// done returns a channel that is closed when the idle time ends, or nil if the agent is not idle.
func (i *idleState) done() <-chan struct{} {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.ended
}

func (i *idleState) active() bool { return i.done() != nil }

// requestTick gives the loop a tick if the agent is idle. Otherwise its timer does.
func (i *idleState) requestTick() {
	if !i.active() {
		return
	}
	select {
	case i.tick <- struct{}{}:
	default:
	}
}
