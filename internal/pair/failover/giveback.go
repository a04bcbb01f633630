package failover

import (
	"cmp"

	"twok/arbiter"
)

// giveBack stops an etcd that does not start after this member's claim, to let the other member
// claim instead (P21). checkGiveBack decides, under the locks.
func (m *machine) giveBack() bool {
	s, rec := &m.s, &m.s.Rec
	if s.P.GiveBack == 0 || s.Away < s.P.GiveBack || s.Obs.Runs || s.Obs.Unsupported ||
		s.PreWait > 0 || s.RecStatus != Readable ||
		rec.Confirmed.Index != 0 || rec.WholeGeneration != 0 ||
		rec.Survivor.ID != m.claimer() || s.LastClaim.Mark == 0 || m.refuse(ToClaim) != None ||
		!m.do(Action{Kind: Stop}) {
		return false
	}
	s.GivingBack = true
	m.enter(Stopping)
	return true
}

// checkGiveBack decides whether the claim own, which the record shows, may be given back (P21):
// this member certainly led nobody since. A leader's first entry is of a later term than the
// append, and everything that a lone member acknowledges is in its log first. The database has to
// be as it was: the append commits this member's own tail, which the other one may not have. And
// the token has to be a ground for the next claim, because the record's naming this member no
// longer is.
func checkGiveBack(rec arbiter.Record, d Data, own Own) Reason {
	switch {
	case d.Problem != None:
		return d.Problem
	case contradictory(d):
		return DataInsane
	case rec.ID != own.RecordID || rec.WholeGeneration != 0 || !own.made(rec.ClaimNonce),
		rec.Survivor.ID != d.Member, own.Mark == 0, rec.Confirmed.Index != 0:
		return SwapLost
	case d.Applied != own.Applied, d.Term > own.Fork.Term:
		return OnlyCopy
	case d.Tail.Writes: // the applied token may be of an earlier pair
		return TokenTail
	}
	next := givenBack(rec, own, d, Stamp{})
	return cmp.Or(tokenOperations(next, d), tokenGround(next, d))
}

// undo takes the append back, and after it the claim: in between the claim has won and nothing is
// appended, which is how each claim begins (P7).
func (m *machine) undo() {
	s := &m.s
	why := cmp.Or(m.refuse(ToClaim), s.Obs.Store.Reason(), checkGiveBack(s.Rec, s.Data, s.LastClaim))
	if why != None {
		m.giveUp(why)
		return
	}
	m.do(Action{Kind: Undo, Own: s.LastClaim})
	m.enter(Appending)
}

func (m *machine) undone() {
	s := &m.s
	if m.e.Outcome != Done {
		m.giveUp(AppendFailed)
		return
	}
	// If it cannot be sent now, all of this is done again after PreWait.
	m.swap(ForGiveBack, givenBack(s.Rec, s.LastClaim, s.Data, m.e.Stamp))
	m.giveUp(EtcdDown)
}
