package failover

import (
	"testing"
	"time"

	"twok/arbiter"
)

// What each command of planned maintenance writes, and what it leaves as it was.
func TestMaintenance(t *testing.T) {
	st := Stamp{Nonce: "new", Now: 9}
	type r = arbiter.Record
	handOver := r{Leaving: idB, HandOver: true}
	claims := func(x r) r {
		x = claim(x, arbiter.Member{}, 0, "", st)
		x.ClaimNonce, x.ClaimedAt = "", 0
		return x
	}
	for _, c := range []struct {
		name   string
		before r
		edit   func(r) r
		after  r
	}{
		{"pause", r{Leaving: idB}, func(x r) r { return Pause(x, time.Second, "why", st) },
			r{Pause: true, PauseFor: 1000, Note: "why"}},
		{"pause while one is drained", r{Drain: true, Leaving: idB}, func(x r) r { return Pause(x, 0, "why", st) },
			r{Drain: true, Leaving: idB, Pause: true, Note: "why"}},
		{"resume", r{Drain: true, Leaving: idB, Pause: true, PauseFor: 7, Note: "why"}, func(x r) r { return Resume(x, st) },
			r{Drain: true, Leaving: idB}},
		{"drain", r{}, func(x r) r { return Leave(x, idB, "why", st) }, r{Leaving: idB, Note: "why"}},
		{"refused", r{Leaving: idB, Note: "why"}, func(x r) r { return NotDrained(x, "no", st) }, r{Note: "not drained: no"}},
		{"undrain", r{Drain: true, Leaving: idB, Note: "why"}, func(x r) r { return Undrain(x, st) }, r{}},
		{"undrain while paused", r{Drain: true, Pause: true, Note: "why"}, func(x r) r { return Undrain(x, st) },
			r{Pause: true, Note: "why"}},
		{"pause before a hand-over", handOver, func(x r) r { return Pause(x, 0, "", st) }, r{Pause: true}},
		{"drain in place of a hand-over", handOver, func(x r) r { return Leave(x, idA, "", st) }, r{Leaving: idA}},
		{"a refused hand-over", handOver, func(x r) r { return NotDrained(x, "no", st) }, r{Note: "not drained: no"}},
		{"undrain after a hand-over", handOver, func(x r) r { return Undrain(x, st) }, r{}},
		{"a claim before the drain", r{Leaving: idB}, claims, r{}},
		{"a claim after it", r{Drain: true, Leaving: idB}, claims, r{Drain: true, Leaving: idB}},
	} {
		c.after.Nonce, c.after.WrittenAt = "new", 9
		if got := c.edit(c.before); got != c.after {
			t.Errorf("%s: %+v", c.name, got)
		}
	}
}
