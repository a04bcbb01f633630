package failover

import "twok/arbiter"

// drain takes the other member out of service (P19), and says whether it is at it. The agent of the
// member that stays does all of it: its member takes the lead, claims while the pair is whole, and
// removes the other one through etcd. The next step follows from the record and the member list.
func (m *machine) drain() bool {
	s, o, rec := &m.s, &m.s.Obs, &m.s.Rec
	if m.replaced() {
		m.swap(ForFlags, Undrain(*rec, m.e.Stamp))
	}
	if !m.toDrain() {
		return false
	}
	if !rec.Drain {
		why := o.Unfit
		switch s.Why {
		case None:
		case StoreNotTried, TokenLate, TokenPending:
			return false // this agent makes up for it in a moment
		default:
			why = s.Why.String()
		}
		if why != "" {
			if s.TokKnown {
				m.swap(ForFlags, NotDrained(*rec, why, m.e.Stamp))
			}
			return false
		}
	}
	switch {
	case s.TokenWait > 0 || s.Site != NoAction:
	case s.Phase != Leading:
		m.do(Action{Kind: TakeLead, ID: o.Member})
	case m.e.Kind != RecordRead:
		m.do(Action{Kind: ReadRecord}) // perhaps nobody wants it any more
	case rec.Drain:
		m.do(Action{Kind: RemoveVoter, ID: rec.Leaving})
	default:
		m.do(Action{Kind: Sample})
	}
	return true
}

// replaced says whether a person has given the survivor of a drain another voter. The drain is then
// over, because the drained member has no place to return to, and its flag would keep the new pair
// from being armed.
func (m *machine) replaced() bool {
	s, rec := &m.s, &m.s.Rec
	other := s.Obs.Voters.other(rec.Survivor.ID)
	return s.current() && rec.Drain && rec.Confirmed.Index != 0 && rec.Leaving != 0 &&
		other != 0 && other != rec.Leaving
}

// toDrain says whether the record wants this member to go on without the other one, which is there.
func (m *machine) toDrain() bool {
	s, rec := &m.s, &m.s.Rec
	return s.current() && rec.Leaving != 0 && rec.Leaving == s.Obs.Voters.other(m.self()) &&
		(!rec.Drain || rec.Survivor.ID == m.self())
}

// takeOut makes the claim of a drain, as of an entry that the pair has just committed.
func (m *machine) takeOut() {
	s := &m.s
	if m.e.Outcome == Done && s.Phase == Leading && s.Why == None && m.toDrain() &&
		m.swap(ForReassert, TakeOut(s.Rec, arbiter.Member{ID: m.self()}, m.e.Position, m.e.Stamp)) {
		return
	}
	s.TokenWait = s.P.ListEvery
}

// endHandOver takes the drain flag away when the member that handed over is to run again, and says
// whether it is at it (P24). It waits for the survivor's confirmation, as twok undrain does.
func (m *machine) endHandOver() bool {
	s, rec := &m.s, &m.s.Rec
	if !rec.HandOver || !s.Obs.Restarted || rec.Survivor.ID == m.self() {
		return false
	}
	if rec.Confirmed.Index == 0 || !s.current() {
		m.do(Action{Kind: ReadRecord})
	} else {
		m.swap(ForFlags, Undrain(*rec, m.e.Stamp))
	}
	return true
}
