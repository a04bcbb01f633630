package agent

import "sync"

// idleTicks is how many ticks pass between two looks at the other member while the agent is idle.
// The local etcd is asked in every idleTicks-th of these looks.
const idleTicks = 5

// idleState saves CPU time while the pair is whole, the other member has just answered, and the local
// etcd is the one that was seen last. Then each look at the other member ends in a tick, and there
// are no other ticks. So the time since the last contact is as exact as ever, and a look without an
// answer ends the idle time.
type idleState struct {
	tick chan struct{} // of size one: a look at the other member has ended

	mu    sync.Mutex
	ended chan struct{} // see until
}

// set begins or ends the idle time, and says whether that is a change.
func (i *idleState) set(is bool) (changed bool) {
	i.mu.Lock()
	defer i.mu.Unlock()
	switch {
	case is == (i.ended != nil):
		return false
	case is:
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

// requestTick brings a tick if the agent is idle.
func (i *idleState) requestTick() {
	if !i.active() {
		return
	}
	select {
	case i.tick <- struct{}{}:
	default:
	}
}
