package failover

import (
	"cmp"

	"twok/arbiter"
)

// giveBack stops an etcd that does not start after this member's claim, to let the other member
// claim instead (P21). checkGiveBack decides, under the locks.
func (m *machine) giveBack() bool {
	s := &m.s
	due := s.etcdFailsToStart() && m.holdsUnconfirmedClaim() && s.LocalRetryBackoff == 0
	return due && m.beginSection(GiveBack, ToGiveBack)
}

// etcdFailsToStart says whether no etcd has run for so long that none is expected any more.
func (s *State) etcdFailsToStart() bool {
	return s.P.GiveBackAfter != 0 && s.DownTicks >= s.P.GiveBackAfter && !s.Obs.Running
}

// holdsUnconfirmedClaim says whether the record has a claim of this member that directly followed a
// whole pair, and under which it may never have led.
func (m *machine) holdsUnconfirmedClaim() bool {
	return m.s.RecStatus == Readable && m.s.LastClaim.mayGiveBack(&m.s.Rec, m.claimer())
}

// mayGiveBack is the part of that which concerns the record.
func (o Own) mayGiveBack(rec *arbiter.Record, self uint64) bool {
	return rec.Survivor.ID == self && o.Mark != 0 && !isConfirmed(rec) && rec.WholeGeneration == 0
}

// checkGiveBack decides whether the claim own, which the record shows, may be given back (P21).
// Three things must hold.
//
// This member has certainly not led since. A leader's first entry is of a later term than the
// append, and everything that a lone member acknowledges is in its log first.
//
// The database is unchanged, because the append commits this member's own tail, which the other
// member may not have.
//
// The token allows the next claim, because the record's naming this member no longer will.
func checkGiveBack(rec arbiter.Record, d Data, own Own) Reason {
	switch why := d.whyUnusable(); {
	case why != None:
		return why
	case !own.isIn(&rec), !own.mayGiveBack(&rec, d.Member):
		return SwapLost
	case d.Applied != own.Applied, d.Term > own.Fork.Term:
		return OnlyCopy
	case d.Tail.Writes: // the applied token may be of an earlier pair
		return TokenTail
	}
	next := givenBack(rec, own, d, Stamp{})
	return cmp.Or(tokenOperations(next, d), tokenGround(next, d))
}

// undo has the append truncated, and onUndone then gives the claim back. In between, the claim is
// in the record and nothing is appended, which is how each claim begins (P7).
func (m *machine) undo() {
	s := &m.s
	why := cmp.Or(m.refusal(ToGiveBack), checkGiveBack(s.Rec, s.Data, s.LastClaim))
	if why != None {
		m.abortSection(why)
		return
	}
	m.emit(Action{Kind: Undo, For: ToGiveBack, Own: s.LastClaim})
	m.enter(Appending, None)
}

func (m *machine) onUndone() {
	s := &m.s
	if m.e.Outcome != Done {
		m.abortSection(AppendFailed)
		return
	}
	// If it cannot be sent now, all of this is done again after LocalRetryBackoff.
	m.swap(ForGiveBack, givenBack(s.Rec, s.LastClaim, s.Data, m.e.Stamp))
	m.abortSection(EtcdDown)
}
