package failover

import (
	"cmp"

	"twok/arbiter"
)

// Force is an operator's forced claim (P18): it names me the survivor of the next generation,
// whatever the data say. It is an order only. The named member's agent carries it out by a claim of
// its own under the locks (P7: every append has its own swap), so neither log end nor fork is known
// yet. by says who ordered it; over is what is overridden, for people.
func Force(rec arbiter.Record, me arbiter.Member, by, over string, st Stamp) arbiter.Record {
	next := claim(Undrain(rec, st), me, rec.Generation+1, over, st)
	next.ClaimEnd = arbiter.Position{}
	next.Fork = arbiter.Position{}
	next.Forced = true
	next = withHistory(rec, next)
	for i := range next.History {
		if h := &next.History[i]; h.Last == next.Generation {
			h.By = by
		}
	}
	return arbiter.Fit(next)
}

// forcePending says whether the record holds a forced claim, and the pair has not been whole since.
func forcePending(rec arbiter.Record) bool {
	return rec.Forced && !isWhole(&rec)
}

// Ordered says whether the record holds a forced claim for this member that nobody has begun to
// carry out.
func Ordered(rec arbiter.Record, self uint64) bool {
	return self != 0 && rec.Survivor.ID == self && forcePending(rec) && rec.Fork.Index == 0
}

// forceApplies says whether the record's forced claim names this member, and still needs its
// append. That is so if the data do not hold the append. It is also so if they hold its entries
// without their commit, because a removed member's own addition is not in force then.
//
// It does not apply to a member that was removed after it led, because nobody ordered another
// claim. Nor does it apply once the member has confirmed, and so has led by it (P10): if the data
// lack the append now, they were rolled back, and nobody ordered that. And a token of this
// generation, applied or not, shows that the pair was whole under the order, which is then void.
func forceApplies(rec arbiter.Record, d Data) bool {
	if d.Member == 0 || rec.Survivor.ID != d.Member || !forcePending(rec) || holdsToken(rec, d) {
		return false
	}
	lacksAppend := d.Last.Term < rec.Fork.Term || !d.Confs.Self && d.Committed() < rec.Fork.Index
	return rec.Fork.Index == 0 || !isConfirmed(&rec) && lacksAppend
}

// maxForced is the highest generation whose forced term fits into 63 bits.
const maxForced = 1<<31 - 1

// checkForced checks what even an operator cannot override (P18). The data must be readable and
// belong to this record, and must show the member as a voter, or as one that was removed.
func checkForced(rec arbiter.Record, d Data, seen uint64) Reason {
	token := d.Token.relationTo(&rec)
	// A kill can leave an entry without the hard state of its term. Only a start of etcd mends that,
	// and a fenced member gets none.
	d.Term = max(d.Term, d.Last.Term)
	if d.Last.Index == 0 { // nothing has reached it yet, whether or not etcd ran
		return ForcedLearner
	}
	if r := cmp.Or(d.whyUnusable(), checkRecord(rec, d, seen)); r != None {
		return r
	}
	switch {
	case rec.Generation >= maxForced:
		return RecordGarbage
	case token == elsewhere && d.Tail.RecordID != rec.ID: // the append ends a move (P3)
		return RecordElsewhere
	case token == ahead:
		return RecordOld
	case d.Tail.Writes && !d.Tail.Bad && !d.Tail.fits(&rec):
		return TokenTail
	case d.Confs.Unknown:
		return TwokTooOld
	case d.Confs.Overflow || d.needsNewID() && d.Confs.Remove[MaxRemove-1] != 0:
		return ThirdVoter
	case d.needsNewID() && d.OwnURLsUnknown:
		return EtcdNeverSeen
	case !d.Confs.Last && d.Confs.Only:
		return DataUnreadable // the last voter has the peer URL that the new ID needs
	}
	return None
}

// needsNewID says whether a forced claim gives this member a new ID. It does if the log ends
// without the member, because etcd never accepts a removed ID again. It also does if Raft may know
// the member only as a learner: after the removal of all others nobody would have a vote, and etcd
// would not start.
func (d Data) needsNewID() bool {
	return !d.Confs.Last || (d.VoteMayNotCount || d.Confs.Learner) && !d.Confs.Only
}

// ForcedClaim is the claim by which the named member's agent carries out a forced one. Its term
// lies above every term that a history of a lower generation can have, so that two of them never
// share one. fresh is a member ID that was never used, for a member that needs a new one.
func ForcedClaim(rec arbiter.Record, d Data, fresh uint64, st Stamp) arbiter.Record {
	me := arbiter.Member{ID: d.Member, Name: d.Name}
	if d.needsNewID() {
		me.ID = fresh
	}
	next := claim(rec, me, rec.Generation+1, rec.Reason, st)
	next.Forced = true
	next.ClaimEnd = d.Last
	// The log may have the term of a forced claim under an earlier record, which is higher.
	term := max(next.Generation, max(d.Term, d.Last.Term)>>32+1) << 32
	next.Fork = arbiter.Position{Index: d.Last.Index + 1, Term: term}
	return arbiter.Fit(withHistory(rec, next))
}

// AppendFor returns the action that appends this claim's entries to the WAL (P8). If the claim
// gives the member a new ID, the old one is removed before the new one is added.
func AppendFor(d Data, claim arbiter.Record) Action {
	a := Action{Kind: Append, For: ToChangeData, Term: claim.Fork.Term, Forced: claim.Forced,
		Remove: d.Confs.Remove, FormerIDs: d.Confs.FormerIDs}
	if claim.Survivor.ID == d.Member {
		return a
	}
	a.ID = claim.Survivor.ID
	if d.Confs.Last || d.Confs.Learner {
		copy(a.Remove[1:], a.Remove[:])
		a.Remove[0] = d.Member
		a.FormerIDs++
	}
	return a
}

// SpoilsData says whether data that were set aside for this reason are of no use to an order.
func (r Reason) SpoilsData() bool {
	return r == DataUnreadable || r == WALOld || r == TwokTooOld || r == DiskBlank || r == Founded
}
