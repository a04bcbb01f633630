package failover

// lost: the record or the survivor says that this member is out. It waits for a
// linearizable list at the survivor that lacks it, and for nothing else (P12).
func (m *machine) lost() {
	s := &m.s
	if m.stopOnLoss() {
		return
	}
	m.poll(s.P.RecordBusy)
	if s.Why == None {
		s.Why = NamedOther
	}
	if s.ListAge >= s.P.ListEvery && s.JoinWait == 0 {
		m.look()
	}
}

func (m *machine) look() { m.do(Action{Kind: LookAtList}) }

// listed takes in a list read at the other member.
func (m *machine) listed() {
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
			m.enter(m.waiting())
			s.Why = SurvivorSilent
		case CatchingUp, Promoting:
			m.enter(CatchingUp)
			s.Why, s.Equal = SurvivorSilent, false
		case Fenced:
			m.fencedRecord() // in a partition a look is nearly always out when the record arrives
		}
		return
	}
	s.List, s.PromotionPending = l, false
	s.Promoted = s.Promoted && l.Self == ListedVoter
	switch s.Phase {
	case Leaderless, Lost, Joining, CatchingUp, Promoting, Fenced:
	default:
		return
	}
	switch l.Self {
	case ListedVoter:
		s.Removed = false
		switch s.Phase {
		case CatchingUp, Promoting:
			// Promoted. The own list will say so as soon as it is applied here.
			m.settle()
		case Joining, Lost:
			// A voter again, or still: its leader and its token are waited for.
			m.enter(m.waiting())
			if s.Why = s.KeepDownFor; s.Why == None || s.OnLoss {
				s.Why = m.waitingFor()
			}
		}
	case ListedLearner:
		s.Removed = false
		switch {
		case s.Phase == CatchingUp:
			if s.Why == SurvivorSilent {
				s.Why = CatchingUpLog
			}
		case s.Locked:
			// The WAL carries the new ID already, whatever the reply to Rewrite said:
			// these data cannot lead any more.
			s.KeepDown, s.KeepDownFor = false, None
			m.do(Action{Kind: Release})
			m.enter(Releasing)
		case s.KeepDown: // the locks are being taken
		default:
			m.enter(CatchingUp) // if it was to be promoted: not yet, compare again
		}
	case NotListed:
		if m.ordered() || m.namedByForce() { // a list of the history that was given up
			if s.Phase == Joining {
				m.enter(m.waiting())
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
			s.Removed = true
		}
		m.join()
	}
}

// forgetUnclaimedRemoval lets a list that the record does not support count only while it is seen.
// It may be that of a cluster that the other site founded on an empty disk, which can have the
// pair's cluster ID. A member that was really removed has that in its log, and cannot claim (P12).
func (m *machine) forgetUnclaimedRemoval() {
	if (facts{&m.s.View, &m.s.Memory, m.claimer()}).removedByHand() {
		m.s.Removed = false
	}
}

// settle ends a return: etcd is a voter of a pair with a leader.
func (m *machine) settle() {
	s := &m.s
	s.LossAge, s.NewID, s.Equal, s.NoLeader = 0, 0, false, 0
	s.Promoted = true
	m.enter(Leaderless)
}

// waiting is the phase in which a member waits for the survivor.
func (m *machine) waiting() Phase {
	if m.s.KeepDown {
		return Fenced
	}
	return Lost
}

// waitingFor is what a member says that waits for the survivor that the record names.
func (m *machine) waitingFor() Reason {
	if m.s.KeepDown && m.s.founded() {
		return Founded
	}
	if m.s.KeepDown && m.s.OnLoss {
		return StoppedOnLoss
	}
	if m.s.KeepDown {
		return Overridden
	}
	return NamedOther
}

// join adds this site to the survivor's list, if nothing speaks against it (P12, P10).
func (m *machine) join() {
	s, l := &m.s, &m.s.List
	if s.Phase == Fenced && (!s.Locked || s.KeepDownFor != Overridden) {
		s.ListAge = s.P.ListEvery // no return is allowed yet; read the list again as soon as one is
		return
	}
	if s.JoinWait > 0 {
		m.enter(m.waiting())
		s.Why = m.waitingFor()
		return
	}
	if s.Phase == Leaderless {
		m.enter(Lost) // a loss
	}
	if why := m.refuse(ToJoin); why != None {
		leftAlone := s.Obs.Launch == LaunchHalted && !s.mayLeadAlone()
		if why == Drained && !m.endHandOver() && !s.KeepDown && !leftAlone {
			m.fenceRemoved() // or the removed etcd would crash-loop for days
		}
		m.enter(m.waiting())
		if s.Why = why; why == NamedOther {
			s.Why = m.waitingFor()
		}
		if why == NotConfirmed || why == NamedOther || why == RemovedByHand { // the record may be stale
			m.do(Action{Kind: ReadRecord})
		}
		return
	}
	if s.Obs.Launch != LaunchFree { // etcd may come back with other URLs, or under repair (P27)
		if !s.KeepDown && s.mayLeadAlone() {
			m.fenceRemoved()
		}
		m.enter(m.waiting())
		s.Why = EtcdDown
		return
	}
	if s.invited() {
		if m.do(Action{Kind: Stop}) {
			s.NewID, s.Hold = l.Leftover, 0
			m.enter(Preparing)
		}
		return
	}
	if l.Leftover != 0 {
		if m.do(Action{Kind: RemoveLearner, ID: l.Leftover}) {
			m.enter(Joining)
		}
		return
	}
	if m.do(Action{Kind: AddLearner}) {
		m.enter(Joining)
	}
}

// memberChanged: whatever the reply says, the list is looked at before anything
// is repeated (F6). Only the ID of a learner that was surely added is used.
func (m *machine) memberChanged(kind ActionKind) {
	s := &m.s
	if kind == AddLearner && m.e.Outcome == Done && m.e.ID != 0 && s.Phase == Joining {
		s.NewID = m.e.ID
		s.Hold = m.holdDown()
		m.enter(Preparing)
		m.do(Action{Kind: Stop})
		return
	}
	if kind != Promote && m.e.Outcome != Done {
		s.JoinWait = max(s.P.ListEvery, 1) // the list is read at once, the call not repeated at once
		if m.e.Outcome == Failed {         // it was not made at all: something is missing here
			s.JoinWait = max(s.P.MinRun/4, 1)
		}
	}
	m.look()
}

// lossesWithoutHold is how many losses within ten minutes do not hold a promotion down.
const lossesWithoutHold = 3

// holdDown is how long promotion waits: 5 s from the fourth loss on, each within ten minutes of the
// last return, doubling with each (F35).
func (m *machine) holdDown() uint32 {
	s := &m.s
	if s.HoldLevel < lossesWithoutHold {
		return 0
	}
	hold := uint64(s.P.HoldFirst) << (s.HoldLevel - lossesWithoutHold) // at most 29
	return uint32(min(hold, uint64(s.P.HoldMax)))
}

// prepareRecord reads the record again under the locks, for its history (P13).
func (m *machine) prepareRecord() {
	s := &m.s
	if s.Site != NoAction || !s.Locked {
		return
	}
	if !s.ReadUnderLocks {
		s.ReadUnderLocks = m.do(Action{Kind: ReadRecord})
		return
	}
	if why := m.refuse(ToJoin); why != None && s.RecStatus == Readable {
		m.returnFails(why)
		return
	}
	m.do(Action{Kind: ReadData, Index: s.Rec.Confirmed.Index})
}

// prepareData decides how this member returns: with its log, or from an empty one (P13).
func (m *machine) prepareData() {
	s := &m.s
	switch {
	case s.Data.Problem == LockFailed:
		m.returnFails(LockFailed)
		return
	case s.Data.NoSpace:
		m.returnFails(DiskFull)
		return
	}
	why := KeepLog(s.Rec, s.Data)
	if (why == Overridden || why == RolledBack) && leftByDrain(s.Rec, s.Data) {
		why = Drained // its log holds its own removal, and nothing that the survivor lacks
	}
	if why != None && s.founded() {
		why = Founded
	}
	m.do(Action{Kind: Rewrite, ID: s.NewID, Keep: why == None, Why: why, Cluster: s.Rec.ClusterID})
}

func (m *machine) rewritten() {
	s := &m.s
	if s.Phase != Preparing {
		return
	}
	if m.e.Outcome != Done {
		m.returnFails(RewriteFailed)
		return
	}
	// A log that was kept holds the token that it held, an empty one none: until etcd
	// shows more, this member is known to be unable to claim, and is not stopped for it.
	if KeepLog(s.Rec, s.Data) != None {
		s.Tok = Token{}
	}
	s.TokKnown = true
	s.KeepDown, s.KeepDownFor = false, None // these data cannot lead any more
	m.do(Action{Kind: Release})
}

// returnFails gives the locks back, unless etcd has to stay down; the next look
// at the list starts over.
func (m *machine) returnFails(why Reason) {
	s := &m.s
	s.NewID = 0
	// Each attempt costs the survivor two changes of its members and an ID for ever: ever more
	// rarely, as for claims.
	s.JoinWait = uint32(min(uint64(s.P.MinRun/4)<<s.StopLevel, uint64(s.P.MaxRun))) // at most 16
	s.StopLevel = min(s.StopLevel+1, 16)
	if s.Obs.Blank { // etcd must not start on nothing
		m.enter(Lost)
		s.Why = why
		return
	}
	if s.KeepDown {
		s.Locked = s.Locked && why != LockFailed
		m.enter(Fenced)
		s.Why = why
		return
	}
	m.do(Action{Kind: Release})
	s.Why = why
}

func (m *machine) afterPrepare() {
	s := &m.s
	if s.NewID == 0 {
		why := s.Why
		m.enter(Lost)
		s.Why = why
		return
	}
	// From here on the own WAL carries the new ID; the next tick says so.
	s.Removed, s.NewID, s.Equal, s.PromotionPending = false, 0, false, false
	m.enter(CatchingUp)
	s.Why = CatchingUpLog
}

// catchingUp compares, then promotes (P12).
func (m *machine) catchingUp() {
	s := &m.s
	m.poll(s.P.RecordBusy)
	wait := m.refuse(ToBePromoted)
	if wait == None && s.Hold > 0 {
		wait = HoldDown
	}
	switch {
	case m.ordered() || m.namedByForce():
		m.carryOut()
	case s.Phase == Promoting:
		m.promote()
	case s.Equal && wait != None:
		s.Why = wait
		if s.ListAge >= s.P.ListEvery {
			m.look()
		}
	case s.PromotionPending:
		m.look() // a member that was promoted is not compared again (F6)
	case s.HashWait > 0: // each comparison hashes the survivor's database
	default:
		s.Equal = false
		m.do(Action{Kind: Compare, ID: m.self()})
	}
}

func (m *machine) compared() {
	s := &m.s
	if s.Phase != CatchingUp {
		return
	}
	switch why := m.refuse(ToBePromoted); {
	case m.e.Outcome != Done:
		if s.Why != SurvivorSilent {
			s.Why = CatchingUpLog
		}
		m.look() // the survivor may have removed this learner
	case !m.e.Equal:
		s.Why, s.HashWait = HashDiffers, s.P.MinRun/4
		m.look()
	case s.Hold > 0:
		s.Equal = true
		s.Why = HoldDown
	case why != None:
		s.Equal = true
		s.Why = why
	default:
		m.enter(Promoting)
		m.promote()
	}
}

func (m *machine) promote() {
	if m.do(Action{Kind: Promote, ID: m.self()}) {
		m.s.PromotionPending = true
	}
}
