package failover

import (
	"cmp"

	"twok/arbiter"
)

// swap emits a compare-and-swap from the record as last read to next, and says whether it did.
func (m *machine) swap(p Purpose, next arbiter.Record) bool {
	s := &m.s
	if p != ForClaim && s.SwapWait > 0 {
		return false
	}
	a := Action{Kind: Swap, Record: next, Prev: s.RecordVersion, Purpose: p, Claim: p.claims()}
	if p == ForCreate {
		a.Prev = arbiter.Absent
	}
	if a.Claim {
		a.Own = s.LastClaim.With(s.Rec, next)
		if p == ForClaim {
			a.Own.Applied = s.Data.Applied
		}
		if s.Live() {
			a.Own.Mark = 0 // so it is never given back: a message may arrive after that (P21)
		}
	}
	if !m.emit(a) {
		return false
	}
	if a.Claim {
		s.LastClaim = a.Own
	}
	s.Purpose = p
	return true
}

// onSwapped handles the reply to a swap. No reply is believed, because something before the store
// can give any of them: the record is read, and decides (P1).
func (m *machine) onSwapped() {
	s, outcome := &m.s, m.e.Outcome
	purpose := s.Purpose
	s.Purpose = NoPurpose
	switch outcome {
	case Done:
		s.Unverified = SaidApplied
	case Conflict, Unknown:
		s.Unverified = MaybeApplied
	}
	if outcome == Failed {
		s.SwapWhy = m.e.Why
	}
	if purpose == ForClaim {
		m.onClaimSwapped()
		return
	}
	// A claim that needs only the swap would otherwise be repeated as fast as a store loses it.
	if outcome == Failed || outcome == Unknown || purpose == ForUnlockedClaim {
		m.delaySwaps()
	}
	if outcome == Done && (purpose.periodic() || s.Phase != Leading && purpose == ForRaftNote) {
		s.NoteAge = 0
	}
	if s.Phase == Deciding || s.Phase == Preparing {
		m.resumeCriticalSection()
		return
	}
	m.emit(Action{Kind: ReadRecord})
}

// verifySwap compares the result of a read with the record from which the last swap was made. Each
// swap has a fresh nonce. So after a success the version is another one, and after a conflict too.
func (m *machine) verifySwap() {
	s, e := &m.s, &m.e
	if s.Unverified == NoReply || e.Status != Readable && e.Status != Absent {
		return
	}
	m.reply = s.Unverified
	s.Unverified = NoReply
	s.SwapWhy = None
	if e.Status == Absent || e.Version == s.RecordVersion {
		s.SwapWhy = WriteFailed
		m.delaySwaps()
	}
}

func (m *machine) delaySwaps() { m.s.SwapWait = max(m.s.P.RecordBusy, 1) }

// noteDue says whether the record was read just now, and the next periodic write is almost due, or
// the last write has failed. One that is made a little early needs no read of its own.
func (m *machine) noteDue() bool {
	s := &m.s
	almost := s.P.ConfirmInterval - s.P.ConfirmInterval/4
	return m.e.Kind == RecordRead && (s.NoteAge >= almost || s.SwapWhy != None)
}

// testStore has a follower's agent write the record unchanged, as often as the leader's writes the
// commit mark. Otherwise its first write would be its claim. The notes go first.
func (m *machine) testStore() {
	s := &m.s
	whole := isWhole(&s.Rec) && cmp.Or(m.refusal(ToBeArmed), s.whyTokenDue()) == None
	if _, noting := m.dueRaftNote(); whole && !noting && m.noteDue() {
		m.swap(ForMark, stamped(s.Rec, m.e.Stamp))
	}
}
