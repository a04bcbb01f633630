package failover

import "cmp"

// stepLost polls for a member that the record or the survivor shows to be the loser. The rejoin
// begins when a linearizable member list at the survivor lacks it, and on no other evidence (P12).
func (m *machine) stepLost() {
	s := &m.s
	if m.stopOnLoss() {
		return
	}
	m.pollRecord(s.P.RecordBusy)
	if s.ListAge >= s.P.ListInterval && s.JoinWait == 0 {
		m.pollList()
	}
}

// pollList reads the member list at the other member.
func (m *machine) pollList() { m.emit(Action{Kind: ListMembers}) }

// onListed handles a member list that was read at the other member. What it says of this member
// decides the next step of the rejoin.
func (m *machine) onListed() {
	s, l := &m.s, m.e.List
	s.ListAge = 0
	if m.e.Outcome != Done || !l.OK {
		s.List = List{}
		m.forgetUnclaimedRemoval()
		switch s.Phase {
		case Lost:
			s.Why = SurvivorSilent
			if s.Obs.Blank { // perhaps nobody has data any more
				s.Why = DiskBlank
			}
		case Joining:
			m.enter(m.waitingPhase(), SurvivorSilent)
		case CatchingUp, Promoting:
			m.enter(CatchingUp, SurvivorSilent)
			s.Promotion.leave(HashesEqual)
		case Fenced:
			m.onRecordFenced() // in a partition this call nearly always had the slot at the last read
		}
		return
	}
	wasSilent := !s.List.OK
	s.List = l
	s.Promotion.leave(PromotionPending)
	if l.Self != ListedVoter {
		s.Promotion.leave(Promoted)
	}
	switch s.Phase {
	case Leaderless, Lost, Joining, CatchingUp, Promoting, Fenced:
	default:
		return
	}
	switch l.Self {
	case ListedVoter:
		s.Removal = NotRemoved
		switch s.Phase {
		case CatchingUp, Promoting:
			// Promoted. The own list will say so as soon as it is applied here.
			m.finishRejoin()
		case Joining, Lost:
			// It is a voter, again or still, and waits for its leader and its token.
			m.enter(m.waitingPhase(), cmp.Or(s.Fence.Why, NamedOther))
		}
	case ListedLearner:
		s.Removal = NotRemoved
		switch {
		case m.mustBeginAnew():
			// A learner that lost its log would break what it has told the leader. So it needs another ID.
			if m.emit(Action{Kind: RemoveLearner, ID: m.self()}) {
				s.OldData = Unusable
				m.enter(Joining, StartFailed)
			}
		case s.Phase == CatchingUp:
			if wasSilent {
				s.Why = CatchingUpLog
			}
		case s.Locked:
			// The WAL carries the new ID already, whatever the reply to Rewrite said:
			// these data cannot lead any more.
			m.allowStart(Action{})
		case s.Fence.Held(): // the locks are being taken
		default:
			m.enter(CatchingUp, None) // a promotion has not happened, so compare again
		}
	case NotListed:
		if m.isForced() { // the list is of the overridden history
			if s.Phase == Joining {
				m.enter(m.waitingPhase(), None)
			}
			return
		}
		if s.Phase == Leaderless && s.Obs.Blank && !s.invited() {
			return
		}
		if s.Obs.Cluster != 0 && l.Cluster != s.Obs.Cluster && !m.s.founded() {
			// Another cluster's list says nothing about this member.
			m.forgetUnclaimedRemoval()
			if s.Phase == Leaderless {
				return
			}
		} else {
			s.Removal = max(s.Removal, RemovalListed)
		}
		// A learner that is gone was promoted and lost again, before it could read a list.
		s.Excused = s.Excused && !s.Phase.isLearner()
		m.beginRejoin()
	}
}

// mustBeginAnew says whether this learner's etcd keeps exiting, and may run on a fresh copy of the
// data (P13).
func (m *machine) mustBeginAnew() bool {
	s := &m.s
	fails := s.Phase == CatchingUp && s.Obs.CrashLoops && s.Obs.Etcd != EtcdHasLeader
	mustKeep := s.OldData == SetAside || m.isForced()
	return fails && !mustKeep && s.JoinWait == 0 && m.refusal(ToRejoin) == None
}

// forgetUnclaimedRemoval lets a list that the record does not support count only while it is seen.
// It may be that of a cluster that the other site founded on an empty disk, which can have the
// pair's cluster ID. A member that was really removed has that in its log, and cannot claim (P12).
func (m *machine) forgetUnclaimedRemoval() {
	if m.s.facts().removedByHand() {
		m.s.Removal = NotRemoved
	}
}

// finishRejoin ends a rejoin when the survivor lists this member as a voter.
func (m *machine) finishRejoin() {
	s := &m.s
	s.LossAge = 0
	s.Excused = false
	s.NewID = 0
	s.NoLeader = 0
	s.Promotion = Promoted
	m.enter(Leaderless, None)
}

// waitingPhase is the phase in which this member waits for the survivor.
func (m *machine) waitingPhase() Phase {
	if m.s.Fence.Held() {
		return Fenced
	}
	return Lost
}

// waitingReason is what this member reports while it waits for the survivor that the record names.
func (m *machine) waitingReason() Reason {
	if m.s.Fence.Held() && m.s.founded() {
		return Founded
	}
	return cmp.Or(m.s.Fence.Why, NamedOther)
}

// beginRejoin adds this site to the survivor's member list as a learner, unless a rule forbids it
// (P12, P10). A learner from an earlier attempt is removed first, and one that a person added for
// this site is adopted.
func (m *machine) beginRejoin() {
	s, l := &m.s, &m.s.List
	if s.Phase == Fenced && (!s.Locked || !s.Fence.endsWithRejoin()) {
		s.ListAge = s.P.ListInterval // no rejoin is allowed yet; read the list again as soon as one is
		return
	}
	if s.JoinWait > 0 {
		m.enter(m.waitingPhase(), m.waitingReason())
		return
	}
	if s.Phase == Leaderless {
		m.enter(Lost, None) // a loss
	}
	if why := m.refusal(ToRejoin); why != None {
		leftAlone := s.Obs.StartState == StartStopped && !s.mayLeadAlone()
		if why == Drained && !m.endHandOver() && !s.Fence.Held() && !leftAlone {
			m.fenceRemoved(Overridden) // or the removed etcd would crash-loop for days
		}
		m.enter(m.waitingPhase(), m.reportedRefusal(why))
		if why == NotConfirmed || why == NamedOther || why == RemovedByHand { // the record may be stale
			m.emit(Action{Kind: ReadRecord})
		}
		return
	}
	if s.Obs.StartState != StartAllowed { // etcd may come back with other URLs, or under repair (P27)
		if !s.Fence.Held() && s.mayLeadAlone() {
			m.fenceRemoved(Overridden)
		}
		m.enter(m.waitingPhase(), EtcdDown)
		return
	}
	if s.invited() {
		if m.emit(Action{Kind: Stop, For: ToRejoin}) {
			s.NewID = l.Leftover
			s.LossAge = s.P.HoldWindow // no hold-down
			m.enter(Preparing, None)
		}
		return
	}
	if l.Leftover != 0 {
		if m.emit(Action{Kind: RemoveLearner, ID: l.Leftover}) {
			m.enter(Joining, None)
		}
		return
	}
	if m.emit(Action{Kind: AddLearner}) {
		m.enter(Joining, None)
	}
}

// reportedRefusal is what the status says of a refused rejoin.
func (m *machine) reportedRefusal(why Reason) Reason {
	s := &m.s
	switch {
	case why == NamedOther:
		return m.waitingReason()
	case why == RemovedByHand && s.RecStatus != Readable:
		return s.RecStatus.Reason()
	case why == RemovedByHand && s.Removal != RemovalLookedUp:
		return RecordUnread
	}
	return why
}

// onMemberChanged handles the reply to a membership call at the survivor. Whatever it says, the
// list is read before anything is repeated (F6). Only the ID of a learner that was certainly added
// is used.
func (m *machine) onMemberChanged(kind ActionKind) {
	s := &m.s
	if kind == AddLearner && m.e.Outcome == Done && m.e.ID != 0 && s.Phase == Joining {
		s.NewID = m.e.ID
		s.LossAge = 0 // the hold-down begins
		if m.emit(Action{Kind: Stop, For: ToRejoin}) {
			m.enter(Preparing, None)
			return
		}
		s.NewID = 0 // the learner is a leftover by now
	}
	if kind != Promote && m.e.Outcome != Done {
		s.JoinWait = max(s.P.ListInterval, 1) // the list is read at once, the call not repeated at once
		if m.e.Outcome == Failed {            // it was never sent: something is missing at this site
			s.JoinWait = max(s.P.MinRun/4, 1)
		}
	}
	m.pollList()
}

const (
	// lossesWithoutHold is how many losses within ten minutes do not hold a promotion down.
	lossesWithoutHold = 3
	// sickLosses are added for a member that has stopped the writes and is still sick. Its first
	// hold-down is then 40 s, several times the outage that another try may cost.
	sickLosses = 6
)

// holdDown is how long promotion waits after so many earlier losses: 5 s from the fourth loss on,
// each within ten minutes of the last rejoin, doubling with each (F35).
func (p Params) holdDown(losses uint8) uint32 {
	if losses < lossesWithoutHold {
		return 0
	}
	hold := uint64(p.HoldFirst) << min(losses-lossesWithoutHold, 32)
	return uint32(min(hold, uint64(p.HoldMax)))
}

// sickHoldDown is the wait of a member that has stopped the writes and is still sick. It cannot be
// turned off, because that member would stop them again at once.
func (p Params) sickHoldDown(losses uint8) uint32 {
	p.HoldFirst = cmp.Or(p.HoldFirst, p.ClaimAfter)
	return p.holdDown(losses + sickLosses)
}

// onRecordPreparing has the data read, once the record was read under the locks. Its history
// decides whether the log is kept (P13).
func (m *machine) onRecordPreparing() {
	s := &m.s
	if s.SiteAction != NoAction || !s.Locked {
		return
	}
	if !s.FreshRead {
		m.readFresh()
		return
	}
	if why := m.refusal(ToRejoin); why != None && s.RecStatus == Readable {
		m.abortRejoin(why)
		return
	}
	m.emit(Action{Kind: ReadData, Index: s.Rec.Confirmed.Index})
}

// rewriteForRejoin has the WAL rewritten for the new ID. It decides whether this member rejoins
// with its log, or from an empty one (P13).
func (m *machine) rewriteForRejoin() {
	s := &m.s
	switch {
	case s.Data.Problem == LockFailed:
		m.abortRejoin(LockFailed)
		return
	case s.Data.NoSpace:
		m.abortRejoin(DiskFull)
		return
	}
	why := s.whySetAside()
	rewrite := Action{Kind: Rewrite, For: ToChangeData, ID: s.NewID, Keep: why == None, Why: why,
		Cluster: s.Rec.ClusterID}
	if !m.emit(rewrite) {
		m.abortRejoin(m.refusal(ToChangeData))
	}
}

// whySetAside returns why this member rejoins from an empty log, or None.
func (s *State) whySetAside() Reason {
	why := KeepLog(s.Rec, s.Data)
	switch {
	case s.OldData == Unusable:
		return StartFailed
	case why != None && s.founded():
		return Founded
	case (why == Overridden || why == RolledBack) && leftByDrain(s.Rec, s.Data):
		return Drained // its log holds its own removal, and nothing that the survivor lacks
	}
	return why
}

// onRewritten releases the locks once the WAL has the new ID.
func (m *machine) onRewritten() {
	s := &m.s
	if s.Phase == Deciding {
		m.onRestored()
		return
	}
	if s.Phase != Preparing {
		return
	}
	if m.e.Outcome != Done {
		m.abortRejoin(DataUnwritable)
		return
	}
	// A log that was kept holds the token that it held, an empty one none: until etcd
	// shows more, this member is known to be unable to claim, and is not stopped for it.
	if s.whySetAside() != None {
		s.Tok = Token{}
		s.OldData = SetAside
	}
	s.TokenKnown = true
	m.release(Action{}) // these data cannot lead any more
}

// abortRejoin releases the locks, unless etcd has to stay down. The next poll of the member list
// starts over.
func (m *machine) abortRejoin(why Reason) {
	s := &m.s
	s.NewID = 0
	s.Data = Data{} // a rewrite that failed may have changed the member ID all the same
	// Each attempt costs the survivor two membership changes, and uses up an ID for ever. So the
	// back-off is exponential, as for claims. StopBackoffExponent is at most 16.
	s.JoinWait = uint32(min(uint64(s.P.MinRun/4)<<s.StopBackoffExponent, uint64(s.P.MaxRun)))
	s.StopBackoffExponent = min(s.StopBackoffExponent+1, 16)
	if s.Obs.Blank { // etcd must not start on an empty directory
		m.enter(Lost, why)
		return
	}
	if s.Fence.Held() {
		s.Locked = s.Locked && why != LockFailed
		m.enter(Fenced, why)
		return
	}
	m.release(Action{})
	s.Why = why
}

// finishPreparing continues when the locks of a rejoin are released. NewID is zero if it was
// aborted.
func (m *machine) finishPreparing() {
	s := &m.s
	if s.NewID == 0 {
		s.Phase = Lost // with the reason for which it was aborted
		return
	}
	// From here on the local WAL carries the new ID; the next tick says so.
	s.Removal = NotRemoved
	s.NewID = 0
	s.Promotion = NotCompared
	m.enter(CatchingUp, CatchingUpLog)
}

// stepCatchingUp compares the learner's key space with the survivor's, and then promotes it (P12).
func (m *machine) stepCatchingUp() {
	s := &m.s
	m.pollRecord(s.P.RecordBusy)
	wait := m.whyNotPromoted()
	switch {
	case m.isForced():
		m.runOrder()
	case s.Phase == Promoting:
		m.promote()
	case s.Promotion == HashesEqual && wait != None:
		s.Why = wait
		if s.ListAge >= s.P.ListInterval {
			m.pollList()
		}
	case s.Promotion == PromotionPending:
		m.pollList() // a member that was promoted is not compared again (F6)
	case s.JoinWait > 0: // each comparison hashes the survivor's database
	default:
		s.Promotion = NotCompared
		m.emit(Action{Kind: Compare, ID: m.self(), RecordID: s.Rec.ID})
		// A comparison can outlast the hold-down, so the reason does not wait for its result.
		if s.Why == CatchingUpLog || s.Why == NotKeepingUp {
			s.Why = whyBehind(wait)
		}
	}
}

// whyBehind is the reason of a learner that has not been compared yet.
func whyBehind(wait Reason) Reason {
	if wait == NotKeepingUp {
		return NotKeepingUp
	}
	return CatchingUpLog
}

// whyNotPromoted returns what the promotion waits for, or None. A sick learner that has stopped
// the writes may do so again, so its hold-down is longer (P12). If the promotion waits for this
// learner's note, a store that does not take it is the cause (P34).
func (m *machine) whyNotPromoted() Reason {
	s := &m.s
	sick := s.Obs.Impaired || s.Obs.LossyLink
	switch why := m.refusal(ToBePromoted); {
	case why != None && why != CatchingUpLog:
		return why
	case sick && !s.Excused && s.LossAge < s.P.sickHoldDown(s.RecentLosses):
		return NotKeepingUp
	case why == CatchingUpLog:
		return cmp.Or(s.RecStatus.Reason(), s.SwapWhy, why)
	case s.LossAge < s.P.holdDown(s.RecentLosses):
		return HoldDown
	}
	return None
}

// onCompared promotes the learner if the key spaces are equal and nothing delays that.
func (m *machine) onCompared() {
	s := &m.s
	if s.Phase != CatchingUp {
		return
	}
	switch why := m.whyNotPromoted(); {
	case m.e.Token.Present && s.RecStatus == Unread: // the next tick compares again
	case m.e.Token.IsElsewhere(s.Rec.ID): // the survivor would never read this learner's note (P34)
		s.Why = cmp.Or(s.RecStatus.Reason(), RecordElsewhere)
		s.JoinWait = s.P.MinRun / 4
		m.pollList()
	case m.e.Outcome != Done:
		if why == NotKeepingUp || s.List.OK {
			s.Why = whyBehind(why)
		}
		m.pollList() // the survivor may have removed this learner
	case !m.e.Equal:
		s.Why = HashDiffers
		s.JoinWait = s.P.MinRun / 4
		m.pollList()
	case why != None:
		s.Promotion = HashesEqual
		s.Why = why
	default:
		m.enter(Promoting, None)
		m.promote()
	}
}

func (m *machine) promote() {
	if m.emit(Action{Kind: Promote, ID: m.self()}) {
		m.s.Promotion = PromotionPending
	}
}
