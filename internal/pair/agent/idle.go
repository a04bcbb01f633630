package agent

import "sync"

// restTicks is how many ticks pass between two looks at the other member while the agent is idle.
// The local etcd is asked in every restTicks-th of these looks.
const restTicks = 5

// idle saves CPU time while the pair is whole, the other member has just answered, and the local
// etcd is the one that was seen last. Then each look at the other member ends in a tick, and there
// are no other ticks. So the time since the last contact is as exact as ever, and a look without an
// answer ends the idle time.
type idle struct {
	looked chan struct{} // of size one: a look at the other member has ended

	mu   sync.Mutex
	over chan struct{} // see until
}

// set begins or ends the idle time, and says whether that is a change.
func (i *idle) set(is bool) (changed bool) {
	i.mu.Lock()
	defer i.mu.Unlock()
	switch {
	case is == (i.over != nil):
		return false
	case is:
		i.over = make(chan struct{})
	default:
		close(i.over)
		i.over = nil
	}
	return true
}

// until returns a channel that is closed when the idle time ends, or nil if the agent is not idle.
func (i *idle) until() <-chan struct{} {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.over
}

func (i *idle) is() bool { return i.until() != nil }

// lookEnded brings a tick if the agent is idle.
func (i *idle) lookEnded() {
	if !i.is() {
		return
	}
	select {
	case i.looked <- struct{}{}:
	default:
	}
}
