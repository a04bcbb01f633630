package failover

// This file is about a member that is alone by its own data, and so serves as soon as it starts,
// although the pair has gone on without these data.

// beginJudging takes the locks of a lone member whose etcd has not been started yet. The record and
// the data are then read as for a claim, and judge decides.
func (m *machine) beginJudging() {
	if m.do(Action{Kind: Stop}) {
		m.s.Judging = true
		m.enter(Stopping)
	}
}

// judge lets etcd start, unless the record shows that it would have to be stopped again (P16).
func (m *machine) judge() {
	why := m.outdated()
	if why == None {
		m.letStart()
		return
	}
	m.s.Judging = false
	m.enter(Fenced)
	m.keepDown(why)
}

// outdated says why the data under the locks must not serve, or None. Where that is in doubt etcd
// starts, and the rules for a running member decide.
func (m *machine) outdated() Reason {
	s, rec, d := &m.s, m.s.Rec, m.s.Data
	switch {
	case !s.current() || d.Problem != None || m.ordered() || m.unfinished():
		return None
	case s.foundedInUse():
		return None
	case s.founded():
		return Founded
	case rec.ClusterID != d.Cluster || !s.hasToken() || s.Tok.RecordID != rec.ID,
		rec.Survivor.ID == 0:
		return None
	case rec.Survivor.ID != d.Member:
		if max(d.Token.Generation, d.Tail.Generation) < rec.Era() {
			return Overridden
		}
		return None
	case checkData(rec, d) == RolledBack,
		rec.WholeGeneration == rec.Generation && !holdsToken(rec, d):
		return RolledBack
	}
	return m.overridden()
}

// letStart ends a section that was no claim, and so does not count against the next one.
func (m *machine) letStart() {
	s := &m.s
	s.Judging, s.KeepDown, s.KeepDownFor = false, false, None
	m.do(Action{Kind: Release})
	m.enter(Releasing)
}

// founded says whether etcd has made a new cluster of one member where a member of the record's
// pair was (P23). The site is known by its peer URL, or by the cluster ID, which etcd derives from
// that URL. A record that was made for this very member a moment ago has no token yet (P3).
func (v *View) founded() bool {
	o, rec := &v.Obs, &v.Rec
	other := rec.Survivor.ID != 0 && rec.Survivor.ID != o.Member
	ran := other || rec.WholeGeneration != 0 || rec.Confirmed.Index != 0
	return o.Founded && ran && (rec.ClusterID == o.Cluster || rec.HasPeer(o.PeerURL))
}

// foundedInUse says whether such a cluster may be somebody's real one, whose agent was given an old
// pair's record. Only a person can tell which of the two is wanted.
func (v *View) foundedInUse() bool { return v.Obs.InUse && v.founded() }

// fenceIfFounded stops such a cluster if it is plainly new, as whatever it acknowledges is lost.
func (m *machine) fenceIfFounded() bool {
	if !m.s.current() || !m.s.founded() || m.s.Obs.InUse {
		return false
	}
	m.fence(Founded)
	return true
}
