package failover

import "cmp"

// stepAlone polls the record while this member leads alone. The reply, in onRecordAlone, confirms
// the claim or fences the member.
func (m *machine) stepAlone() {
	s := &m.s
	if m.fenceIfFounded() || m.fenceIfOverridden() {
		return
	}
	switch {
	case s.Obs.Outranked:
		m.fence(SplitBrain)
		return
	case s.RecStatus == Unread:
		m.pollRecord(0)
	case s.RecStatus != Readable || !isConfirmed(&s.Rec): // the loser waits for the confirmation
		m.pollRecord(s.P.RecordBusy)
	default:
		m.pollRecord(s.P.RecordAlone)
	}
	s.Why = m.whyAlone()
}

// whyAlone is what a member that leads alone reports.
func (m *machine) whyAlone() Reason {
	s := &m.s
	why := cmp.Or(s.RecStatus.Reason(), m.refusal(ToServeAlone))
	switch {
	case why != None:
		return why
	case m.hasOrder():
		return m.whyOrderWaits()
	case s.namesOther():
		return NamedOther
	case s.SwapWhy == None && (s.Obs.Alarm || s.Obs.OtherAlarm):
		return EtcdAlarm
	}
	return cmp.Or(s.SwapWhy, s.Obs.Store.Reason())
}

// fenceIfOverridden fences a member that leads alone although an earlier read showed that the
// record names another one, and says whether it did. It does not wait for the arbiter to answer
// again (P16). It makes the same exceptions as onRecordAlone.
func (m *machine) fenceIfOverridden() bool {
	s, o, rec := &m.s, m.s.Obs, &m.s.Rec
	// As it was last seen.
	lone := o.isLone() || o.Etcd == EtcdUnobservable
	if !s.recordCurrent() || !lone || rec.ClusterID != o.Cluster {
		return false
	}
	if !s.TokenKnown || !Supersedes(rec, s.Tok, o.Member) {
		return false
	}
	m.fence(Overridden)
	return true
}

// tokenWaitReads is for how many reads of the record a lone member waits for its own token.
const tokenWaitReads = 3

// onRecordAlone evaluates the record for a member that leads alone: it reasserts a rolled-back
// claim, fences an overridden member, or begins a confirmation (P10, P16, P17).
func (m *machine) onRecordAlone() {
	s, o, rec := &m.s, m.s.Obs, &m.s.Rec
	if s.RecStatus != Readable || !o.isLone() || m.fenceIfFounded() {
		return
	}
	s.Why = m.whyAlone()
	switch why := m.refusal(ToServeAlone); {
	case why == RecordOld && s.LastClaim.RecordID == rec.ID &&
		s.LastClaim.Generation >= s.HighestGeneration &&
		s.LastClaim.Fork.Index != 0:
		// The store was rolled back, and the highest generation was this member's own: say so in
		// the store itself (P17).
		m.reassert()
	case why != None:
	case rec.Survivor.ID != o.Member && !s.TokenKnown && s.TokenWaitReads < tokenWaitReads:
		// The agent has just started. The token may yet show that nobody has claimed.
		s.TokenWaitReads++
	case m.hasOrder():
		// An order is carried out although this member leads, because the other member may have led by
		// another order in between (P18).
		m.runOrder()
	case m.whyOverridden() != None:
		m.fence(m.whyOverridden())
	case (!isConfirmed(rec) || m.noteDue() || s.logHasGrown()) && s.SwapWait == 0:
		m.emit(Action{Kind: Sample})
	}
}

// onSampled uses the position of an entry that was just committed. In a pair that is for a drain's
// claim or the check for a copy of a disk, and alone it is for the confirmation.
func (m *machine) onSampled() {
	s := &m.s
	if s.Phase.InPair() {
		if s.Rec.Leaving != 0 && !s.Rec.Drain {
			m.claimForDrain()
		} else {
			m.checkDiskCopy()
		}
		return
	}
	rec := s.Rec
	if m.e.Outcome != Done || s.Phase != Alone || rec.Survivor.ID != m.self() || s.recordOld() {
		return
	}
	if m.hasOrder() || m.forcedUnconfirmed() && m.e.Position.Term < rec.Fork.Term {
		// An order came meanwhile, or the forced claim has no append and this member still leads in an
		// old term. In both cases the claim is made again (P18).
		m.runOrder()
		return
	}
	if m.rolledBackAlone() {
		m.fence(RolledBack)
		return
	}
	// A later claim takes the confirmation for a place at which there was no other voter (P5).
	if m.e.Voters.Count <= 1 && m.swap(ForConfirm, Confirm(rec, m.e.Position, m.e.Stamp)) {
		s.ProofSegment = s.Obs.Segment
	}
}

// rolledBackAlone says whether the lone leader's data lack something that the record proves. The
// sample was taken after the record was read, so the data held all of this once: the index that
// this survivor confirmed (P10), the commit mark of this generation (P15), and, if the pair was
// whole in this generation, its token (P14). The last two are lacking when the disk is a copy from
// the time when this member was alone before.
func (m *machine) rolledBackAlone() bool {
	rec := &m.s.Rec
	at := m.e.Position.Index
	oldToken := isWhole(rec) && m.e.Token.relationTo(rec).isOlder()
	return at < max(rec.Confirmed.Index, markOf(rec)) || oldToken
}

// reassert claims above the highest generation seen, after the store was rolled back (P17).
func (m *machine) reassert() {
	s := &m.s
	me := s.Rec.Survivor
	if me.ID != m.self() {
		me.ID = m.self()
		me.Name = ""
	}
	m.swap(ForUnlockedClaim, reasserted(s.Rec, s.LastClaim, s.HighestGeneration, me, m.e.Stamp))
}
