package failover

import (
	"cmp"
	"math"
	"slices"

	"twok/arbiter"
)

// This file has the rules for a store that is replaced, is lost, or has forgotten a claim.

// Move is a running cluster that is to get another record (P3).
type Move struct {
	Cluster uint64
	Above   uint64 // the highest generation that is known of the former record
	// Survivor is the only voter, and Applied an entry that it has applied. Both are zero in a pair.
	Survivor arbiter.Member
	Applied  arbiter.Position
}

// Record is the first content of the new record.
func (m Move) Record(id string, st Stamp) arbiter.Record {
	rec := Create(id, m.Cluster, st)
	rec.Generation = m.Above + 1
	if m.Survivor.ID == 0 {
		return rec
	}
	return Rebound(rec, m.Above+2, m.Survivor, m.Applied, st).Named()
}

// Fits says whether this move can go on with the record that an interrupted one has left.
func (m Move) Fits(rec arbiter.Record) bool {
	return !WasUsed(rec) && rec.Survivor.ID == m.Survivor.ID && m.TokenGeneration(rec) > m.Above
}

// TokenGeneration is that of the token which completes the move. A survivor's token allows no
// claim.
func (m Move) TokenGeneration(rec arbiter.Record) uint64 {
	if m.Survivor.ID != 0 {
		return rec.Generation - 1
	}
	return rec.Generation
}

// retiredReason marks the record that Retired makes. Every release keeps that text.
const retiredReason = "the pair has moved to another record"

// Retired is what takes the place of a record that a pair has left (P3). It has an ID that no token
// names, so no release claims by it, forced or not. It repeats whom the present record names, so
// that a member which was left out of the move stops, and rejoins (P16).
func Retired(present arbiter.Record, id string, st Stamp) arbiter.Record {
	rec := Resume(Undrain(present, st), st)
	rec.ID = id
	rec.Reason = retiredReason
	rec.Confirmed = cmp.Or(rec.Confirmed, rec.Fork)
	return arbiter.Fit(rec)
}

// IsRetired says whether a pair has left this record.
func IsRetired(rec arbiter.Record) bool { return rec.Reason == retiredReason }

// WasUsed tells a record by which a member may have served from one that an interrupted move has
// left.
func WasUsed(rec arbiter.Record) bool {
	moved := rec.Survivor.ID == 0 || rec.Reason == reboundReason
	return !moved || rec.WholeGeneration != 0 || isConfirmed(&rec)
}

// Supersedes says whether the record names another survivor than this member, in a later
// generation than its token. Generations go on across a move, so that holds for a member that was
// left out of one too (P16).
func Supersedes(rec *arbiter.Record, t Token, self uint64) bool {
	if t.relationTo(rec) < elsewhere || !namesOtherThan(rec, self) {
		return false
	}
	successor := t.Cluster == rec.ClusterID && WasUsed(*rec) && !wasLeftBy(rec, t, self)
	return t.Generation < rec.Generation && (t.RecordID == rec.ID || successor)
}

// wasLeftBy says whether this member led by the record before it got its token. A record that was
// made later begins above that token's generation.
func wasLeftBy(rec *arbiter.Record, t Token, self uint64) bool {
	return slices.ContainsFunc(rec.History[:rec.HistoryCount()], func(e arbiter.HistoryEntry) bool {
		return e.Survivor == self && e.First <= t.Generation
	})
}

// unseenGenerations is how many claims the other member is taken to have made at most, since this
// one last read the record.
const unseenGenerations = 32

// Remade stands for a record that is lost, so that an order can follow it (P18). It keeps the ID,
// because no leader could write another one into the token. seen is the highest generation that is
// known. It is never stored without the order.
func Remade(id string, cluster, seen uint64, st Stamp) arbiter.Record {
	rec := Create(id, cluster, st)
	rec.Generation = seen + unseenGenerations
	return rec
}

// RecordLost says why the store answers without a record that this member's token fits, or None.
func (s *State) RecordLost() Reason {
	switch {
	case !s.hasToken() || s.Obs.Blank:
	case s.RecStatus == Absent, s.RecStatus == Empty, s.RecStatus == Garbage:
		return s.RecStatus.Reason()
	case s.RecStatus == Readable && s.recordOld():
		return RecordOld
	}
	return None
}

// RecordUseless says why the last read has not shown this member's record, or None.
func (s *State) RecordUseless() Reason {
	switch {
	case s.RecStatus != Readable:
		return s.RecStatus.Reason()
	case s.RecordIsForeign():
		return RecordForeign
	case s.relation() == elsewhere:
		return RecordElsewhere
	}
	return None
}

// IsForgotten says whether the store responds, and has no record of this member's pair any more, as
// after twok arbiter forget.
func (s *State) IsForgotten() bool {
	why := s.RecordUseless()
	return s.hasToken() && (why == RecordAbsent || why == RecordForeign || why == RecordElsewhere)
}

// IsSingle says whether this member leads a cluster that has never been a pair, and nothing else is
// wrong. It has a record only from the moment when a learner is ready to join it (P3).
func (s *State) IsSingle() bool {
	if s.Phase != Alone || s.relation() != unbound || s.Obs.Etcd == EtcdUnobservable {
		return false
	}
	why := (&machine{s: *s}).whyAlone()
	return why == RecordAbsent || why == None
}

// WithNobody are the members in a single member's first token. An older token that named the
// learner would make the new pair look like one that a claim has superseded (P10).
func WithNobody(id uint64) [2]uint64 { return [2]uint64{id, math.MaxUint64} }

// byJoin marks the history's first entry, as byDrain marks that of a drain.
const byJoin = "twok pair join"

// FirstRecord is the Record of a member that has never been in a pair.
func (m Move) FirstRecord(id string, st Stamp) arbiter.Record {
	rec := m.Record(id, st)
	rec.History[0].By = byJoin
	return rec
}

// IsJoin says whether an entry is that of FirstRecord, and no takeover has extended it.
func IsJoin(e arbiter.HistoryEntry) bool { return !e.Forced && e.By == byJoin && e.First == e.Last }
