package failover

import "cmp"

// stepFollowing checks whether this member is armed while the other member leads.
func (m *machine) stepFollowing() {
	s := &m.s
	if m.fenceIfSuperseded() {
		return
	}
	if s.Obs.Voters.Count != 0 { // else the local list was not readable just now
		s.Lacks = m.whyNotWhole()
		if m.drain() {
			return
		}
		s.Lacks = cmp.Or(s.Lacks, s.SwapWhy)
	}
	m.pollInPair()
	m.discardOldWALs()
}

// pollInPair polls the record at the long interval while this member is armed, and otherwise at the
// short one. The other agent's wait for a token counts too: it may have stored a claim and dropped
// it, and then this member's token allows no takeover (P14).
func (m *machine) pollInPair() {
	s := &m.s
	switch armed := s.whyNotArmed() == None && s.Obs.PeerWhy != TokenPending; {
	case s.RecStatus == Unread:
		m.pollRecord(0)
	case armed && s.Phase == Following:
		// Both agents write after their read. In step, they would meet in a conflict each minute.
		m.pollRecord(s.P.RecordIdle - s.P.RecordIdle/60)
	case armed:
		m.pollRecord(s.P.RecordIdle)
	default:
		m.pollRecord(s.P.RecordBusy)
	}
}

// fenceIfSuperseded handles a running pair that a claim has superseded, and says whether this is
// one (P10, P16). Its member is fenced, unless only a copy of a member's disk claimed. An entry
// that the pair commits now distinguishes the two cases: see checkDiskCopy. A member that has only
// just got its leader is fenced at once, because a loser names its former leader again for a
// moment, and would wait for that entry for ever.
func (m *machine) fenceIfSuperseded() bool {
	s := &m.s
	why, maybeCopy := m.superseded()
	switch {
	case why == None:
		return false
	case !maybeCopy || m.leaderRegained:
		m.fence(why)
		return true
	case s.Lacks != Clone:
		s.Lacks = m.whyNotWhole()
	}
	m.pollRecord(s.P.RecordBusy)
	mine := s.Rec.Survivor.ID == m.self() // else the other member takes the record back
	if s.EtcdWriteBackoff == 0 && (mine || s.Lacks != Clone) {
		m.emit(Action{Kind: Sample})
	}
	return true
}

// superseded returns why the record rules out the pair that this member sees, or None. It does if a
// member took over, by a confirmed claim or by an order, and these data know nothing of that. There
// are two cases.
//
// The pair has the same voters as before the claim. IDs are never used again, so both logs lack the
// claim. Then the survivor's disk was rolled back, or was replaced where somebody else starts etcd,
// and it has formed a pair with the loser. Or a copy of its disk made the claim; maybeCopy says
// whether that is possible.
//
// Or the pair lacks the survivor, because somebody added a third member at the overridden site.
//
// The record of another cluster rules out nothing. A pair that was restored with a new cluster
// token is such a cluster.
func (m *machine) superseded() (why Reason, maybeCopy bool) {
	s, o, rec := &m.s, &m.s.Obs, &m.s.Rec
	seesPair := o.Etcd == EtcdHasLeader && o.Voters.Count == 2 && o.TokenRead
	if !seesPair || !s.recordCurrent() || s.foreign() || rec.Survivor.ID == 0 {
		return None, false
	}
	t := o.Token
	ids := o.Voters.IDs
	if r := t.relationTo(rec); r != unbound && !r.isOlder() {
		return None, false
	}
	confirmed := isConfirmed(rec)
	sameVoters := confirmed && t.Names(ids[0], ids[1])
	lacksSurvivor := (confirmed || forcePending(*rec)) &&
		rec.Survivor.ID != ids[0] && rec.Survivor.ID != ids[1]
	if !sameVoters && !lacksSurvivor {
		return None, false
	}
	why = RolledBack
	if rec.Survivor.ID != o.Member {
		why = Overridden
	}
	return why, !lacksSurvivor && !rec.Forced
}

// checkDiskCopy finds out whether a copy of a disk made the record's claim, from an entry that the
// pair has just committed and so both members hold. Suppose that it has the term of the claim's log
// end, and a higher index. It was not in the claimer's log, and a claimer accepts no more entries
// of that term (P8). So neither member made the claim (P16). The member that the claim names then
// takes the record back. The copy does not know that new claim, and stops.
func (m *machine) checkDiskCopy() {
	s, rec, at := &m.s, &m.s.Rec, m.e.Position
	why, maybeCopy := m.superseded()
	switch {
	case !maybeCopy:
		return
	case m.e.Outcome != Done:
	case at.Term != rec.ClaimEnd.Term || at.Index <= rec.ClaimEnd.Index:
		m.fence(why)
		return
	default:
		s.Lacks = Clone
		if rec.Survivor.ID == m.self() {
			// If a read is in flight, this is tried again after the next entry.
			m.swap(ForUnlockedClaim, takenBack(*rec, m.e.Stamp))
			return
		}
	}
	s.EtcdWriteBackoff = s.P.ListInterval
}

// stepLeading does the work of the agent whose member leads a pair. Only that agent creates the
// record, and writes the token, the whole note and the commit mark (P3, P14, P15). It runs at each
// tick, and after a read of the record or a token write.
func (m *machine) stepLeading() {
	s, o := &m.s, m.s.Obs
	if o.Etcd != EtcdHasLeader || o.Voters.Count == 0 {
		return // the local list was not readable just now
	}
	if m.fenceIfSuperseded() {
		return
	}
	s.Lacks = m.whyNotWhole()
	if m.drain() {
		return
	}
	switch s.Lacks {
	case RecordMissing:
		newPair := o.TokenRead && !o.Token.Present && o.Voters.Count == 2 && o.Voters.Learners == 0
		if newPair && m.e.RecordID != "" && s.RecordAge == 0 {
			m.swap(ForCreate, Create(m.e.RecordID, o.Cluster, m.e.Stamp))
		}
	case TokenMissing, TokenPending, TokenLate:
		m.writeToken()
	case None, Paused: // when a pause ends, the pair has to be as ready as it was
		m.writeNotes()
		m.renewToken()
		m.discardOldWALs()
	default:
		s.FreshRead = false
	}
	if s.Lacks == None || s.Lacks == RecordMissing {
		s.Lacks = cmp.Or(s.SwapWhy, s.Lacks)
	}
	m.pollInPair()
}

// renewToken writes the token again before its entry is purged from the WAL. A claim needs the
// entry, because only the log after it shows who has been a voter since (P5). Where there is time,
// the renewal waits for the next regular poll of the record.
func (m *machine) renewToken() {
	s, p := &m.s, m.s.P
	newEntries := s.Obs.Commit - min(s.TokenAt, s.Obs.Commit)
	needed := s.Obs.Ineligible.curedByRenewal() || s.Obs.PeerWhy.curedByRenewal()
	refused := needed && s.TokenAge >= p.ListInterval
	urgent := (s.logHasGrown() || refused || !s.TokenWritten) && s.TokenAge >= p.TokenRenewAfter/6
	quiet := p.TokenMinEntries == 0 || s.TokenWritten && newEntries < uint64(p.TokenMinEntries)
	s.FreshRead = false
	switch {
	case quiet && !refused:
	case s.Obs.Voters.Learners > 0 || !s.Obs.TokenRead: // writeToken would not, so no read helps
	case !urgent && s.TokenAge < p.TokenRenewAfter-p.TokenRenewAfter/4:
	case m.e.Kind == RecordRead:
		s.FreshRead = true // this read will do, because the generation does not change
		m.writeToken()
	case urgent || s.TokenAge >= 2*p.TokenRenewAfter:
		m.emit(Action{Kind: ReadRecord})
	}
}

// logHasGrown says whether etcd may soon purge the entry of the token, or of a survivor's
// confirmation, from which on a claim reads the log (P5).
func (s *State) logHasGrown() bool {
	return s.P.TokenMaxSegments > 0 && s.Obs.Segment >= s.ProofSegment+uint64(s.P.TokenMaxSegments)
}

// writeToken reads the record, and writes the token when it is called again with the result. So the
// token always has a generation that was just read (P14).
func (m *machine) writeToken() {
	s, o := &m.s, m.s.Obs
	if !o.TokenRead || o.Voters.Learners > 0 || m.refusal(ToWriteToken) != None {
		return
	}
	if s.EtcdWriteBackoff > 0 || s.SiteAction != NoAction {
		return
	}
	misnamed := s.Lacks == TokenPending && !s.relation().isOlder()
	switch {
	case m.e.Kind != RecordRead || !s.FreshRead:
		if m.emit(Action{Kind: ReadRecord}) {
			s.FreshRead = true
		}
	case misnamed && (m.reply != SaidApplied || s.SwapWhy != None):
		// Other voters in one generation may as well come from a claim that a cache hides. Only a write
		// shows that this is the present record.
		if !m.swap(ForMark, stamped(s.Rec, m.e.Stamp)) {
			s.EtcdWriteBackoff = s.P.ListInterval
		}
	default:
		s.FreshRead = false
		s.TokenAge = 0
		m.emit(Action{Kind: WriteToken, Generation: s.Rec.Generation, RecordID: s.Rec.ID})
	}
}

// onTokenWritten notes the new token, or a back-off after a failure.
func (m *machine) onTokenWritten() {
	s := &m.s
	switch m.e.Outcome {
	case Done:
		s.Tok = m.e.Token
		s.TokenKnown = true
		s.TokenWritten = true
		s.TokenStale = m.e.Token.EntryTerm != m.e.Token.Term // the term has changed: write again (P14)
		s.Obs.Token = m.e.Token
		s.TokenAt = s.Obs.Commit
		s.ProofSegment = s.Obs.Segment
	case Unknown:
		s.TokenStale = true // if it was applied, then perhaps in another term (P14)
		s.EtcdWriteBackoff = s.P.ListInterval
	default:
		s.EtcdWriteBackoff = s.P.ListInterval
	}
	if s.Phase == Leading {
		m.stepLeading()
	}
}

// writeNotes keeps the record of a whole pair up to date. It writes the whole note once, and the
// commit mark about once a minute (P14, P15).
func (m *machine) writeNotes() {
	s, o, rec := &m.s, m.s.Obs, &m.s.Rec
	if o.Voters.Learners > 0 || o.Commit == 0 || s.ArbiterAction != NoAction || s.SwapWait > 0 {
		return
	}
	a, b := o.Voters.IDs[0], o.Voters.IDs[1]
	switch {
	case !isWhole(rec) || rec.WholeMembers != [2]uint64{a, b} || isConfirmed(rec):
		m.swap(ForWhole, NoteWhole(*rec, a, b, o.Commit, m.e.Stamp))
	case m.noteDue():
		// Both members were restored. Their new log lacks the token's entry, which a claim needs (P15).
		s.TokenStale = s.TokenStale || o.Commit < markOf(rec)
		m.swap(ForMark, Mark(*rec, o.Commit, m.e.Stamp))
	case s.NoteAge >= s.P.ConfirmInterval:
		m.emit(Action{Kind: ReadRecord})
	}
}

// discardOldWALs deletes replaced WALs, once the pair is whole.
func (m *machine) discardOldWALs() {
	s := &m.s
	if s.Lacks == None && s.DiscardedAt != s.Rec.Generation && isWhole(&s.Rec) {
		m.emit(Action{Kind: DiscardOldWALs, For: ToChangeData})
	}
}
