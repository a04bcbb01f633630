package failover

import (
	"testing"

	"twok/arbiter"
)

// What the read after a swap says of it (P1).
func TestSwapVerified(t *testing.T) {
	unchanged := edited(readOf(baseRecord()), func(e *Event) { e.Version = arbiter.At("1") })
	for _, c := range []struct {
		name   string
		read   Event
		why    Reason
		waits  bool
		remain SwapReply
	}{
		{"another version", readOf(baseRecord()), None, false, NoReply},
		{"the same version", unchanged, WriteFailed, true, NoReply},
		{"no record", unread(Absent), WriteFailed, true, NoReply},
		{"no answer", unread(Unavailable), RecordForbidden, false, SaidApplied},
		{"an empty value", unread(Empty), RecordForbidden, false, SaidApplied},
	} {
		s := representative(Leaderless)
		s.ArbiterAction = ReadRecord
		s.Unverified = SaidApplied
		s.SwapWhy = RecordForbidden // of an earlier swap
		s, _ = Step(s, c.read)
		same(t, c.name+": the reason", s.SwapWhy, c.why)
		same(t, c.name+": the next swap waits", s.SwapWait > 0, c.waits)
		same(t, c.name+": still to be verified", s.Unverified, c.remain)
	}
}

// A swap from before a critical section is read back by that section's own read, under the locks.
func TestSwapAnsweredInSection(t *testing.T) {
	for _, c := range []struct {
		phase  Phase
		locked bool
	}{{Deciding, true}, {Preparing, true}, {Preparing, false}} {
		s := representative(c.phase)
		s.ArbiterAction = Swap
		s.Purpose = ForRaftNote
		s.FreshRead = false
		s.Locked = c.locked
		if !c.locked {
			s.SiteAction = Stop
		}
		s, acts := Step(s, Event{Kind: Swapped, Outcome: Done})
		same(t, c.phase.String()+": a read", asks(acts, ReadRecord), c.locked)
		same(t, c.phase.String()+": it counts for the section", s.FreshRead, c.locked)
	}
}
