package failover

import (
	"cmp"

	"twok/arbiter"
)

// Ground says which rule allowed a claim.
type Ground uint8

// The grounds.
const (
	NoGround Ground = iota
	ByToken         // P4 (a): the applied token is of the record's generation and names the pair
	ByName          // P4 (b): the record names this member
	ByForce         // P18: an operator's forced claim names this member
)

// Eligible decides whether the member with these data may claim the record's
// next generation (P4, P5, P6; P18). seen is the highest generation ever read here for
// this record ID (P17). Anything missing or contradictory is a refusal (P11).
func Eligible(rec arbiter.Record, d Data, seen uint64) (Ground, Reason) {
	if forceApplies(rec, d) {
		if r := checkForced(rec, d, seen); r != None {
			return NoGround, r
		}
		return ByForce, None
	}
	if r := checkData(rec, d); r != None {
		if r == RolledBack && d.Token.relationTo(&rec).isOlder() && namesOtherThan(&rec, d.Member) {
			r = NamedOther // a loser's log may well end before what the survivor confirmed
		}
		return NoGround, r
	}
	if r := checkRecord(rec, d, seen); r != None {
		return NoGround, r
	}
	if r := tokenOperations(rec, d); r != None {
		return NoGround, r
	}
	// P5, for the applied configuration and what the log adds to it. tokenGround and nameGround
	// ask whether a third voter was there before.
	switch {
	case d.Corrupt:
		return NoGround, EtcdAlarm
	case d.Confs.Unknown:
		return NoGround, TwokTooOld
	case !d.Confs.Self:
		return NoGround, NamedOther
	case d.VoteMayNotCount:
		return NoGround, VoteUnsure
	case d.Confs.MaxOthers > 1 || d.Confs.Overflow:
		return NoGround, ThirdVoter
	}
	named := rec.Survivor.ID == d.Member // not zero, as checkData has seen
	var byName Reason
	if named {
		byName = nameGround(rec, d)
		if byName == None {
			return ByName, None
		}
	}
	byToken := tokenGround(rec, d)
	switch {
	case byToken == None:
		return ByToken, None
	case named:
		return NoGround, byName
	case byToken == TokenGeneration && rec.Survivor.ID != 0: // a higher one was refused above
		return NoGround, NamedOther
	}
	return NoGround, byToken
}

// checkRecord is what every claim asks of the record.
func checkRecord(rec arbiter.Record, d Data, seen uint64) Reason {
	if rec.ID == "" || rec.Generation == 0 {
		return RecordGarbage
	}
	view := View{Rec: rec, Obs: Obs{Cluster: d.Cluster}}
	return facts{View: &view, Persistent: &Persistent{HighestGeneration: seen}}.refusal(ToClaim)
}

// indexesDisagree says whether the log ends before the database, or begins after it.
func (d Data) indexesDisagree() bool { return d.Committed() > d.Last.Index || d.Snap > d.Applied }

// whyUnusable returns why nothing can be decided on the data, or None.
func (d Data) whyUnusable() Reason {
	switch {
	case d.Problem != None:
		return d.Problem
	case d.Member == 0, d.Cluster == 0, d.Last.Index == 0, d.indexesDisagree(), d.Last.Term > d.Term:
		return DataUnreadable
	}
	return None
}

// checkData checks that the data are readable, consistent, and not rolled back (P6).
func checkData(rec arbiter.Record, d Data) Reason {
	why := d.whyUnusable()
	belowMark := rec.MarkGeneration == rec.Era() && d.Last.Index < rec.MarkIndex // P15
	if belowMark || rolledBack(rec, d) {
		return cmp.Or(why, RolledBack)
	}
	return why
}

// rolledBack says whether the log ends below the confirmed index, or holds it with another term
// (P10). A compacted index proves nothing.
func rolledBack(rec arbiter.Record, d Data) bool {
	c := rec.Confirmed
	return d.Last.Index < c.Index || (c.Index != 0 && d.TermAtIndex != 0 && d.TermAtIndex != c.Term)
}

// tokenOperations checks that every operation on the token's key, applied or in the log's tail, is
// a write for this record and no later generation (P4).
func tokenOperations(rec arbiter.Record, d Data) Reason {
	if why := tokenOfRecord(&rec, &d.Token); why != None {
		return why
	}
	if d.Tail.Bad || d.Tail.Writes && !d.Tail.fits(&rec) {
		return TokenTail
	}
	return None
}

// tokenOfRecord is the part of tokenOperations that needs no log.
func tokenOfRecord(rec *arbiter.Record, t *Token) Reason {
	switch t.relationTo(rec) {
	case garbled:
		return TokenMissing
	case elsewhere:
		return RecordElsewhere
	case ahead:
		return RecordOld
	}
	return None
}

// tokenGround checks that the applied token proves these data complete (P4 a), and that the member
// it names has been the only other voter since (P5).
func tokenGround(rec arbiter.Record, d Data) Reason {
	t := d.Token
	skipNone := func(Change) bool { return false }
	if why := tokenNamesPair(&rec, &d); why != None {
		return why
	}
	switch {
	case d.TokenIndex == 0:
		return LogCompacted // the log no longer shows who was a voter since the token
	case t.EntryTerm != t.Term:
		return TokenLate
	case d.Confs.Others != 1 || d.Confs.Other != t.Other(d.Member):
		return ThirdVoter
	case d.Past.hadThirdVoter(d.Member, d.Confs.Applied, d.TokenIndex, skipNone):
		return ThirdVoterSince
	}
	return None
}

// tokenNamesPair is the part of tokenGround that needs no log.
func tokenNamesPair(rec *arbiter.Record, d *Data) Reason {
	t, voters := &d.Token, &d.Confs.Applied
	switch {
	case !t.Present:
		return TokenMissing
	case t.Generation < rec.Era(): // a higher one than the record's was refused before
		return TokenGeneration
	case t.Cluster != d.Cluster:
		return TokenMissing
	case voters.Count != 2 || t.Other(d.Member) == 0 || !t.Names(voters.IDs[0], voters.IDs[1]):
		return TokenPending
	}
	return None
}

// nameGround checks that the member which the record names still has all that it had at its claim
// (P4 b), and has had no third voter since (P5).
func nameGround(rec arbiter.Record, d Data) Reason {
	void := rec.Fork.Index == 0 // a forced claim that was not carried out (P18)
	shorter := d.Last.Index < rec.ClaimEnd.Index || d.Last.Term < rec.ClaimEnd.Term
	if void || shorter || lacksWholeToken(rec, d) {
		return RolledBack
	}
	// Since the voters were last known: the claim's append removed everybody at once, the member was
	// alone when it confirmed, and this generation's token names a pair.
	since := max(rec.ClaimEnd.Index, rec.Confirmed.Index)
	if d.Token.relationTo(&rec) == current {
		since = max(since, d.TokenIndex)
	}
	if !d.reaches(since) {
		return LogCompacted
	}
	own := func(c Change) bool {
		return c.Gone && c.Term == rec.Fork.Term && c.Index >= rec.Fork.Index
	}
	if d.Past.hadThirdVoter(d.Member, d.Confs.Applied, since, own) {
		return ThirdVoterSince
	}
	return None
}

// holdsToken says whether the data hold a token of the record's generation, applied or not.
func holdsToken(rec arbiter.Record, d Data) bool {
	return (d.Token.Present && d.Token.Generation == rec.Generation) ||
		(d.Tail.Writes && d.Tail.Generation == rec.Generation)
}

// lacksWholeToken says whether the data are from before the pair was whole in this generation.
func lacksWholeToken(rec arbiter.Record, d Data) bool {
	return isWhole(&rec) && !holdsToken(rec, d)
}

// KeepLog decides whether a loser may rejoin with its log (P13). None: it may.
// Otherwise the reason why it starts from an empty prepared log.
func KeepLog(rec arbiter.Record, d Data) Reason {
	switch {
	case d.Problem != None:
		return d.Problem
	case d.indexesDisagree():
		return DataUnreadable
	case d.Confs.Unknown:
		return TwokTooOld
	case removedByRaft(rec, d) && !wentOn(rec, d):
		return None
	case d.Confs.AnyAlone:
		return Overridden
	}
	switch d.Token.relationTo(&rec) {
	case unbound:
		return TokenMissing
	case garbled, elsewhere:
		return tokenOfRecord(&rec, &d.Token)
	case current, ahead:
		return TokenGeneration
	}
	// The history must cover (token, record], and every fork of it lie above what
	// is committed here.
	for g := d.Token.Generation + 1; g <= rec.Generation; {
		h, ok := historyEntryFor(rec, g)
		switch {
		case !ok:
			return TokenGeneration
		case h.Forced: // the histories may differ before its fork (P18)
			return Overridden
		case d.Committed() >= h.Fork.Index: // at zero too: a fork that is not known
			return RolledBack
		}
		g = h.Last + 1
	}
	if wentOn(rec, d) { // in a later term, below the fork
		return Overridden
	}
	return None
}

// historyEntryFor returns the entry of the record's history that covers the generation g.
func historyEntryFor(rec arbiter.Record, g uint64) (arbiter.HistoryEntry, bool) {
	for _, h := range rec.History {
		if h.First != 0 && h.First <= g && g <= h.Last {
			return h, true
		}
	}
	return arbiter.HistoryEntry{}, false
}
