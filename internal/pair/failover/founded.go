package failover

// This file deals with a cluster that etcd has founded at a site of the pair (P23).

// founded says whether etcd has made a new cluster of one member where a member of the record's
// pair was. The site is known by its peer URL, or by the cluster ID, which etcd derives from that
// URL. A restore from a snapshot makes such a cluster too, and brings the pair's token along.
func (v *View) founded() bool {
	o, rec := &v.Obs, &v.Rec
	wasHere := rec.ClusterID == o.Cluster || rec.HasPeer(o.LocalPeerURL) ||
		o.Restored && v.Tok.isFor(rec)
	return o.Founded && v.pairRan() && wasHere && !v.madeForThisMember()
}

// pairRan says whether a member may have served by the record.
func (v *View) pairRan() bool {
	return v.namesOther() || v.Rec.WholeGeneration != 0 || isConfirmed(&v.Rec)
}

// madeForThisMember says whether the record is that of a move, which names this member (P3).
func (v *View) madeForThisMember() bool {
	return v.Rec.Survivor.ID == v.Obs.Member && v.Tok.isFor(&v.Rec)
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
