package failover

import "twok/arbiter"

// drain does the next step of a drain of the other member, and says whether one is under way (P19).
// The agent of the member that stays does all of it: it transfers leadership to its member, claims
// while the pair is whole, and removes the other member through etcd. The next step follows from
// the record and the member list.
func (m *machine) drain() bool {
	s, o, rec := &m.s, &m.s.Obs, &m.s.Rec
	if m.drainedReplaced() {
		m.swap(ForFlags, Undrain(*rec, m.e.Stamp))
	}
	if !m.drainRequested() {
		return false
	}
	if !rec.Drain {
		why := o.BarringCheck
		switch s.Lacks {
		case None:
		case StoreNotTried, TokenLate, TokenPending:
			return false // this passes in a moment, so the drain is not refused
		default:
			why = s.Lacks.String()
		}
		if why != "" {
			if s.TokenKnown {
				m.swap(ForFlags, NotDrained(*rec, why, m.e.Stamp))
			}
			return false
		}
	}
	switch {
	case s.EtcdWriteBackoff > 0 || s.SiteAction != NoAction:
	case s.Phase != Leading:
		m.emit(Action{Kind: TransferLeadership, For: ToTransfer, ID: o.Member})
	case m.e.Kind != RecordRead:
		m.emit(Action{Kind: ReadRecord}) // the request may have been withdrawn
	case rec.Drain:
		m.emit(Action{Kind: RemoveVoter, ID: rec.Leaving})
	default:
		m.emit(Action{Kind: Sample})
	}
	return true
}

// drainedReplaced says whether a person has given the survivor of a drain another voter. The drain
// is then over, because the drained member has no place to rejoin, and its flag would keep the new
// pair from being armed. A script can be so quick that the survivor never confirms. Only its own
// agent knows then that its member list is newer than the claim.
func (m *machine) drainedReplaced() bool {
	s, rec := &m.s, &m.s.Rec
	other := s.Obs.Voters.Other(rec.Survivor.ID)
	drained := s.recordCurrent() && rec.Drain && rec.Leaving != 0
	listIsNewer := isConfirmed(rec) || rec.Survivor.ID == m.self()
	return drained && listIsNewer && other != 0 && other != rec.Leaving
}

// drainRequested says whether the record asks this member to continue without the other one, which
// is still a voter. A member that is about to stop only finishes a drain that it has claimed (P24).
func (m *machine) drainRequested() bool {
	s, rec := &m.s, &m.s.Rec
	if !s.recordCurrent() || rec.Leaving == 0 || rec.Leaving != s.Obs.Voters.Other(m.self()) {
		return false
	}
	if rec.Drain {
		return rec.Survivor.ID == m.self()
	}
	return !s.Obs.PlannedStop
}

// claimForDrain makes the claim of a drain, as of an entry that the pair has just committed.
func (m *machine) claimForDrain() {
	s := &m.s
	sent := false
	if m.e.Outcome == Done && s.Phase == Leading && s.Whole() && m.drainRequested() {
		me := arbiter.Member{ID: m.self()}
		sent = m.swap(ForDrain, DrainClaim(s.Rec, me, m.e.Position, m.e.Stamp))
	}
	if !sent {
		s.EtcdWriteBackoff = s.P.ListInterval
	}
}

// endHandOver clears the drain flag when the member that handed over was started again, and says
// whether that is under way (P24). It waits for the survivor's confirmation, as twok undrain does.
func (m *machine) endHandOver() bool {
	s, rec := &m.s, &m.s.Rec
	if !rec.HandOver || !s.Obs.Restarted || rec.Survivor.ID == m.self() {
		return false
	}
	if !isConfirmed(rec) || !s.recordCurrent() {
		m.emit(Action{Kind: ReadRecord})
	} else {
		m.swap(ForFlags, Undrain(*rec, m.e.Stamp))
	}
	return true
}

// onRecordLost ends a hand-over that alone keeps this member from its rejoin. It does so now,
// because on a slow link the reads may have the arbiter's slot at every other time. A member that
// is a learner already was added by a person, in place of the one that handed over.
func (m *machine) onRecordLost() {
	s := &m.s
	isBack := s.Phase == CatchingUp || s.List.OK && s.Removal != NotRemoved
	if isBack && m.refusal(ToRejoin) == Drained && s.recordCurrent() && isConfirmed(&s.Rec) {
		m.endHandOver()
	}
}

// haltIfHandedOver ends the etcd that its own hand-over has removed, so that its clients move at
// once (P24). In the later phases of a loss the agent has stopped that etcd already.
func (m *machine) haltIfHandedOver() {
	s := &m.s
	if s.Obs.HandedOver && s.Phase != Fenced && !s.Phase.Rejoins() {
		m.emit(Action{Kind: Halt, For: ToKeepDown})
	}
}
