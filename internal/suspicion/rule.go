package suspicion

import (
	"slices"
	"time"
)

const (
	// missesUntilLost is how many probes in a row must fail.
	missesUntilLost = 2
	// baseAnswerTimeout is how long a node has for its answer, beside the time of the links: one
	// round of a second that has just begun, and the next one.
	baseAnswerTimeout = 2 * time.Second
)

// Reachability is what the probes of another node's address say.
type Reachability struct {
	LastProbeOK bool
	Misses      int // in a row
	// EverReached is set once a probe was answered.
	EverReached bool
	// SilentSince is when the first of the misses began.
	SilentSince time.Time
}

// Suspect is enough to ask the node for an answer, which costs it one write. So the time for that
// answer runs while the next probe does.
func (r Reachability) Suspect() bool { return r.EverReached && r.Misses > 0 }

// Silent says whether the address does not answer, whether or not it ever has.
func (r Reachability) Silent() bool { return r.Misses >= missesUntilLost }

// Lost says whether the address has stopped answering.
func (r Reachability) Lost() bool { return r.EverReached && r.Silent() }

// AnswerTimeout is how long a node has for its answer.
func AnswerTimeout(roundTrip time.Duration) time.Duration {
	return baseAnswerTimeout + 10*roundTrip
}

// Tracked is a text, and since when it has not changed.
type Tracked struct {
	Text  string
	Since time.Time
}

// Observe takes in the present text.
func (t Tracked) Observe(text string, now time.Time) Tracked {
	if t.Text != text || t.Since.IsZero() {
		return Tracked{text, now}
	}
	return t
}

// Open are the suspicions that have no answer, by the suspected node. The zero value has none.
type Open struct {
	began, readAt time.Time // of the last read
	timeout       time.Duration
	byNode        map[string]Tracked
}

// Observe takes in a read of the API from began until now, which has shown these suspicions
// unanswered. Their time begins anew after a gap between two reads, because then nobody may have
// been able to answer.
func (o Open) Observe(entries map[string]string, began, now time.Time,
	timeout time.Duration) Open {
	before := o.byNode
	if began.Sub(o.readAt) > timeout {
		before = nil
	}
	next := Open{began: began, readAt: now, timeout: timeout, byNode: map[string]Tracked{}}
	for node, entry := range entries {
		next.byNode[node] = before[node].Observe(entry, now)
	}
	return next
}

// Since is when a node's suspicion was first seen.
func (o Open) Since(node string) (_ time.Time, isOpen bool) {
	tracked, isOpen := o.byNode[node]
	return tracked.Since, isOpen
}

// Peer is a third node that probes too.
type Peer struct {
	Reachability // from here
	Suspects     bool
}

// Dead says whether nobody reaches a node, and it has not answered in time. A peer vouches for it,
// because in a partial partition the node may need some seconds to find another apiserver. left is
// the time that the node still has for its answer, or zero.
func (o Open) Dead(node string, r Reachability, peers []Peer) (dead bool, left time.Duration) {
	if !r.Lost() {
		return false, 0
	}
	return o.Unanswered(node, peers)
}

// Unanswered is Dead for a caller that has its own reason to miss a node that was never reached.
func (o Open) Unanswered(node string, peers []Peer) (dead bool, left time.Duration) {
	since, isOpen := o.Since(node)
	if !isOpen {
		return false, 0
	}
	if left = o.timeout - o.began.Sub(since); left > 0 {
		return false, left
	}
	return !VouchedFor(peers), 0
}

// VouchedFor says whether a peer that is reached from here does not suspect the node.
func VouchedFor(peers []Peer) bool {
	return slices.ContainsFunc(peers, func(p Peer) bool { return !p.Silent() && !p.Suspects })
}
