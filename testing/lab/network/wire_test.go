package network

import (
	"testing"
	"time"
)

func TestWire(t *testing.T) {
	const packets, size = 100_000, 1250
	// send offers packets at so many a second, and returns when those arrive that do.
	send := func(l Link, rate int) (delays []time.Duration) {
		w := wire{Link: l}
		now := time.Now()
		var last time.Time
		for range packets {
			now = now.Add(time.Second / time.Duration(rate))
			if at, ok := w.send(now, size); ok {
				if at.Before(last) {
					t.Fatalf("%+v: a packet overtakes another", l)
				}
				last = at
				delays = append(delays, at.Sub(now))
			}
		}
		return delays
	}
	lossy := send(profiles["lossy"]("a", "b"), 10)
	if lost := packets - len(lossy); lost < 1700 || lost > 2300 {
		t.Errorf("%d of %d packets are lost, want 2 %%", lost, packets)
	}
	early, late := 0, 0
	for _, d := range lossy {
		switch {
		case d < 40*time.Millisecond || d > 61*time.Millisecond:
			t.Fatalf("a delay of %v, want 50ms ± 10ms", d)
		case d < 45*time.Millisecond:
			early++
		case d > 55*time.Millisecond:
			late++
		}
	}
	if early < packets/5 || late < packets/5 {
		t.Errorf("%d packets are early and %d late, want a quarter each", early, late)
	}
	// 100 Mbit/s are 10,000 of these packets a second.
	if got := len(send(profiles["far"]("a", "b"), 9_900)); got != packets {
		t.Errorf("%d of %d packets arrive below the link's rate", got, packets)
	}
	full := send(profiles["far"]("a", "b"), 20_000)
	if got, last := len(full), full[len(full)-1]; got < 50_000 || got > 52_000 || last < 199*time.Millisecond || last > 201*time.Millisecond {
		t.Errorf("at twice the rate %d of %d packets arrive, the last after %v: want half, behind a full queue", got, packets, last)
	}
	bloated := send(profiles["bloated"]("a", "b"), 4_000)
	if last := bloated[len(bloated)-1]; last.Round(10*time.Millisecond) != 1010*time.Millisecond {
		t.Errorf("behind a queue of 1 s the last packet arrives after %v", last)
	}
}
