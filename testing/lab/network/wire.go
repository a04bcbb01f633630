package network

import (
	"cmp"
	"math/rand/v2"
	"time"
)

// usualQueue is the buffer of an ordinary router.
const usualQueue = 100 * time.Millisecond

// wire is one direction of a link. It works out when each packet arrives.
type wire struct {
	Link
	free    time.Time // when the packets so far have been sent
	arrived time.Time // when the last of them arrives
}

// send returns when a packet of this size arrives, or false if it is dropped.
func (w *wire) send(now time.Time, size int) (time.Time, bool) {
	if w.free.Before(now) {
		w.free = now
	}
	if w.free.Sub(now) > cmp.Or(w.Queue, usualQueue) {
		return time.Time{}, false
	}
	if w.Rate > 0 {
		w.free = w.free.Add(time.Duration(size*8) * time.Second / time.Duration(w.Rate))
	}
	if rand.Float64() < w.Loss {
		return time.Time{}, false
	}
	jitter := rand.N(2*w.Jitter+1) - w.Jitter
	if at := w.free.Add(w.Delay + jitter); at.After(w.arrived) {
		w.arrived = at
	}
	return w.arrived, true
}
