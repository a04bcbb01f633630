package failover

// This file deals with a member that is the only voter by its own data. It serves as soon as it
// starts, even if the pair has continued without these data.

// beginStartCheck takes the locks of a lone member whose etcd has not been started yet. The record
// and the data are then read as for a claim, and finishStartCheck decides.
func (m *machine) beginStartCheck() {
	if m.emit(Action{Kind: Stop, For: ToKeepDown}) {
		m.s.Section = StartCheck
		m.enter(Stopping)
	}
}

// finishStartCheck lets etcd start, unless the record shows that it would have to be stopped again
// (P16).
func (m *machine) finishStartCheck() {
	why := m.whyOutdated()
	if why == None {
		m.allowStart(Action{})
		return
	}
	m.fence(why)
}

// whyOutdated returns why the data under the locks must not serve, or None. Where that is not
// certain, etcd starts, and the rules for a running member decide.
func (m *machine) whyOutdated() Reason {
	s, rec, d := &m.s, m.s.Rec, m.s.Data
	switch {
	case d.Problem != None || m.hasOrder() || m.forcedUnconfirmed():
		return None
	case s.Obs.Outranked:
		return SplitBrain
	case !s.recordCurrent():
		return None
	case s.foundedInUse():
		return None
	case s.founded():
		return Founded
	case rec.ClusterID != d.Cluster:
		return None
	case Supersedes(&rec, s.Tok, d.Member) && max(d.Token.Generation, d.Tail.Generation) < rec.Era():
		return Overridden
	case !s.Tok.isFor(&rec), rec.Survivor.ID != d.Member:
		return None
	case checkData(rec, d) == RolledBack, lacksWholeToken(rec, d):
		return RolledBack
	}
	return m.whyOverridden()
}

// founded says whether etcd has made a new cluster of one member where a member of the record's
// pair was (P23). The site is known by its peer URL, or by the cluster ID, which etcd derives from
// that URL. A restore from a snapshot makes such a cluster too, and brings a token along. The
// record of a move may be made for this very member (P3).
func (v *View) founded() bool {
	o, rec := &v.Obs, &v.Rec
	pairRan := v.namesOther() || rec.WholeGeneration != 0 || isConfirmed(rec)
	madeForIt := rec.Survivor.ID == o.Member && v.Tok.isFor(rec)
	wasHere := rec.ClusterID == o.Cluster || rec.HasPeer(o.LocalPeerURL)
	return o.Founded && pairRan && wasHere && !madeForIt
}

// foundedInUse says whether such a cluster may be somebody's real one, whose agent was given an old
// pair's record. Only a person can decide which of the two is wanted.
func (v *View) foundedInUse() bool { return v.Obs.InUse && v.founded() }

// fenceIfFounded stops such a cluster if it is plainly new, as whatever it acknowledges is lost.
func (m *machine) fenceIfFounded() bool {
	if !m.s.recordCurrent() || !m.s.founded() || m.s.Obs.InUse {
		return false
	}
	m.fence(Founded)
	return true
}
