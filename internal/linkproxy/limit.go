package linkproxy

import "sync/atomic"

// Way is one direction of a connection.
type Way int

// The ways.
const (
	Request Way = iota // from whoever connected to the target
	Reply              // from the target
)

// Never is the limit of [Link.EndAfter] that only counts.
const Never = -1

// limit ends each connection after some bytes of one way.
type limit struct {
	bytes int
	way   Way
	most  atomic.Int64 // that one connection has passed
}

// EndAfter ends each later connection when it is about to pass more than n bytes in one way.
// The first n bytes arrive.
func (k *Link) EndAfter(n int, way Way) { k.limit.Store(&limit{bytes: n, way: way}) }

// Passed is the most bytes that one connection has passed in the way of the last EndAfter.
func (k *Link) Passed() int {
	if l := k.limit.Load(); l != nil {
		return int(l.most.Load())
	}
	return 0
}

// of returns l if it applies to this way, else nil.
func (l *limit) of(way Way) *limit {
	if l == nil || l.way != way {
		return nil
	}
	return l
}

// allow says how many of n more bytes may pass on a connection that has passed some before.
func (l *limit) allow(before, n int) int {
	if l == nil {
		return n
	}
	if l.bytes != Never {
		n = min(n, l.bytes-before)
	}
	for total := int64(before + n); ; {
		if most := l.most.Load(); total <= most || l.most.CompareAndSwap(most, total) {
			return n
		}
	}
}
