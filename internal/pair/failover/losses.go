package failover

import (
	"cmp"
	"slices"

	"twok/arbiter"
)

// This file decides whether a member holds writes that the survivor lacks (P36). It compares the
// two logs, and does not ask how they came to differ.

// Writes is what a log shows of its member's part in the newest entries.
type Writes struct {
	// Newest is the last entry that a client has caused, or a later one. Zero: there is none. It may
	// have been acknowledged although it lies behind the saved commit, which etcd does not sync.
	Newest     arbiter.Position
	CommitTerm uint64 // of the entry at Data.Committed
	OwnVote    bool   // the saved vote is for this member
	// RemovalTerm is that of the committed entry that removes this member, or zero.
	RemovalTerm uint64
}

// liesBeyond says whether the log that ended at end cannot have had the entry at.
func liesBeyond(at, end arbiter.Position) bool { return at.Index > end.Index || at.Term > end.Term }

// logEnd is where the survivor's log ended at the newest claim. Once that claim is given back, only
// its fork in the history still shows that (P21).
func logEnd(rec arbiter.Record) arbiter.Position {
	newest, _ := historyEntryFor(rec, rec.Generation)
	beforeFork := arbiter.Position{Index: max(newest.Fork.Index, 1) - 1,
		Term: max(newest.Fork.Term, 1) - 1}
	return cmp.Or(rec.ClaimEnd, beforeFork)
}

// sharedTerm is the last term that the pair is known to have had with the member of these data.
// Later claims and moves leave it as it is, although they move the record's log end.
func sharedTerm(rec arbiter.Record, d Data) uint64 {
	t := d.Token
	first, _ := historyEntryFor(rec, t.Generation+1)
	switch {
	case !t.isFor(&rec):
		return t.Term
	case IsDrain(first) && first.First == t.Generation+1:
		// The leader may change between the drain's claim and the removal, which both members have.
		return max(first.Fork.Term, d.Writes.RemovalTerm)
	case rec.Generation == t.Generation+1:
		return logEnd(rec).Term
	case first.First != t.Generation+1: // an entry has only the fork of its first claim
		return t.Term
	case d.Confs.Self && d.Committed() >= first.Fork.Index:
		// The term before the fork may be that of a step-down, in which the pair had no leader (P30).
		return min(max(first.Fork.Term-2, t.Term), logEnd(rec).Term)
	}
	return min(first.Fork.Term-1, logEnd(rec).Term)
}

// wentOn says whether this member may have committed entries without the survivor. A claim removes
// everybody else at the end of its log, so no later entry was committed with the claimer's help. A
// member that the survivor has removed through Raft was sent later entries, but has not elected
// itself since.
//
// That is about a member which was in the pair before the claim, as its token shows. Any other one
// has joined since, and the record that was last read may be older than its data.
func wentOn(rec arbiter.Record, d Data) bool {
	if d.Token.Other(d.Member) == 0 || d.Token.relationTo(&rec) >= current {
		return false
	}
	committed := arbiter.Position{Index: d.Committed(), Term: d.Writes.CommitTerm}
	electedItself := d.Writes.OwnVote && committed.Term > sharedTerm(rec, d)
	return electedItself || d.Confs.Self && liesBeyond(committed, logEnd(rec))
}

// holdsOwnWrites says whether the data may have acknowledged writes that the survivor lacks.
func holdsOwnWrites(rec arbiter.Record, d Data) bool {
	if d.NeedsNobody {
		return d.Writes.Newest.Index != 0
	}
	newest := d.Writes.Newest
	beyondEnd := d.Confs.Self && newest.Index > logEnd(rec).Index
	return wentOn(rec, d) && (newest.Term > sharedTerm(rec, d) || beyondEnd)
}

// LosesWrites returns this member's ID if it has such writes, and no operator has accepted their
// loss. Otherwise it returns zero. before is the phase before the last step.
//
// The data decide, when a rejoin has read them. A member that has led alone is reported as soon as
// it is overridden, because its rejoin may be far away.
func (s *State) LosesWrites(before Phase) (member uint64) {
	self := s.facts().Self
	// Once a rejoin has replaced the data, Obs no longer shows whether those were the pair's.
	replaced := s.Phase == Preparing && s.Obs.Member != self
	ledAlone := before == Alone && s.Phase == Fenced || s.Data.NeedsNobody && !replaced
	ofPair := !s.foreign() && !s.Obs.Founded
	overridden := ledAlone && ofPair && s.recordCurrent() && Supersedes(&s.Rec, s.Tok, self)
	rejoinsWith := s.Phase == Preparing && holdsOwnWrites(s.Rec, s.Data)
	accepted := ofPair && slices.ContainsFunc(s.Rec.History[:], func(h arbiter.HistoryEntry) bool {
		return h.Forced && h.Survivor != self && h.Last > s.Tok.Generation
	})
	if (overridden || rejoinsWith) && !accepted {
		return self
	}
	return 0
}
