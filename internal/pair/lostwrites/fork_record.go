package lostwrites

import (
	"fmt"
	"math"
	"slices"

	"twok/arbiter"
	"twok/internal/pair/failover"
	"twok/walsurgery"
)

// forkOfRecord takes the first fork of all claims that this directory's history does not have. A
// claim is of its own history if its log holds the claim's first entry; where the log no longer
// reaches back, if its token is as young, or if it names this member.
//
// The other side's log may end behind the fork of a claim of this side's own that it never saw:
// with entries that never were committed. So the own claims that it may lack count too, unless the
// end of the other log, as the record has it, shows that this one holds it.
func (d *dir) forkOfRecord(rec arbiter.Record) (Fork, error) {
	if rec.ClusterID != d.summary.ClusterID {
		return Fork{}, fmt.Errorf("the record belongs to cluster %016x, the directory to %016x: %w",
			rec.ClusterID, d.summary.ClusterID, ErrOtherCluster)
	}
	if d.token.Present && d.token.RecordID != rec.ID {
		own := min(d.firstOwnAppend(), d.firstTermAlone())
		if own != math.MaxUint64 && failover.Supersedes(&rec, d.token, d.summary.MemberID) {
			return Fork{Index: own, Source: "this member's takeover, before the record was replaced"}, nil
		}
		return Fork{}, fmt.Errorf("the record is %s, the directory is bound to %s: %w", rec.ID,
			d.token.RecordID, ErrOtherCluster)
	}
	var first arbiter.HistoryEntry
	own := uint64(math.MaxUint64)
	n := rec.HistoryCount()
	for i, h := range rec.History[:n] {
		switch {
		case h.Fork.Index == 0 && i < n-1:
			// An order. Nobody carried it out, or its member did so under the new ID of the next
			// entry.
		case h.Fork.Index == 0 && h.Last > d.token.Generation:
			return Fork{}, fmt.Errorf("the record does not have the fork of generation %d yet, "+
				"because the member that it names has not claimed: %w", h.First, ErrForkUnknown)
		case d.owns(h) && !d.isRival(h, rec.History[i+1:n]):
			if h.Last > d.token.Generation {
				own = min(own, h.Fork.Index)
			}
		case first.First == 0 || h.Fork.Index < first.Fork.Index:
			first = h
		}
	}
	if first.First == 0 {
		return Fork{}, fmt.Errorf("no claim of the record overrides this directory: %w",
			ErrSameHistory)
	}
	if n == arbiter.HistoryLen && d.token.Generation+1 < rec.History[0].First &&
		!d.owns(rec.History[0]) {
		return Fork{}, fmt.Errorf("the record no longer has the claims before generation %d: %w",
			rec.History[0].First, ErrForkUnknown)
	}
	return d.forkOfClaim(rec, first, own), nil
}

// forkOfClaim corrects the fork of the first claim that this history lacks by what is known of the
// other log's end. own is the first of this side's claims since the pair was last whole.
func (d *dir) forkOfClaim(rec arbiter.Record, first arbiter.HistoryEntry, own uint64) Fork {
	// end is the other log's last entry at the newest claim. If this log has that entry too, both
	// logs are identical up to it (Raft, log matching).
	end := walsurgery.Position(rec.ClaimEnd)
	term, hasEnd := d.log.Term(end.Index)
	sharesEnd := hasEnd && term == end.Term
	newest, _ := rec.Newest()
	endIsOfNewest := newest.Last == rec.Generation && end.Index+1 == newest.Fork.Index
	// A claim from before the token was overridden or taken back, unless the store has forgotten a
	// generation. The other log may then end in that claim's term, which this history has used too.
	isSettled := first.Last <= d.token.Generation && first.Fork.Term != end.Term
	if isSettled && endIsOfNewest && sharesEnd && newest.Forced && !d.owns(newest) {
		first = newest
	}
	own = min(own, d.removalOf(first.Survivor))
	f := Fork{Index: min(first.Fork.Index, own), Other: walsurgery.Position(first.Fork),
		Source: fmt.Sprintf("the record's history, generation %d", first.First)}
	if newest != first || !endIsOfNewest {
		return f
	}
	withoutLog := min(f.Index, d.firstClaimAbove(end, rec.History[:rec.HistoryCount()]))
	switch {
	case sharesEnd:
		f.Index = first.Fork.Index
		f.Exact = true
	case hasEnd:
		f.Index = d.firstDifferent(end)
		before, ok := d.log.Term(f.Index - 1)
		f.Exact = ok && before == end.Term // one leader wrote both (Raft, log matching)
		if !ok || before > end.Term {      // the log begins above the fork
			f.Index = min(f.Index, withoutLog)
		}
	default:
		f.Index = withoutLog
	}
	return f
}

// removalOf is the entry that removes a member, or MaxUint64. A member that still claims under that
// ID lacks the entry (P18), as after its disk was rolled back.
func (d *dir) removalOf(id uint64) uint64 {
	for e := range d.log.Changes() {
		if e.Kind == walsurgery.KindConfChange && e.Change.Type == walsurgery.RemoveNode &&
			e.Change.NodeID == id {
			return e.Index
		}
	}
	return math.MaxUint64
}

// firstClaimAbove is the lowest fork of the claims that the other log lacks because it ends in a
// lower term, or MaxUint64. A claim with a term above the token's does not count: it is either
// newer than the token, or it never became part of this history (P16, P18).
func (d *dir) firstClaimAbove(end walsurgery.Position, history []arbiter.HistoryEntry) uint64 {
	lowest := uint64(math.MaxUint64)
	for _, h := range history {
		if end.Term < h.Fork.Term && h.Fork.Term <= d.token.Term {
			lowest = min(lowest, h.Fork.Index)
		}
	}
	return lowest
}

func (d *dir) owns(h arbiter.HistoryEntry) bool {
	if t, ok := d.log.Term(h.Fork.Index); ok {
		return t == h.Fork.Term
	}
	if h.Fork.Index > d.summary.Last.Index {
		return false
	}
	return d.token.Present && h.Last <= d.token.Generation || h.Survivor == d.summary.MemberID
}

// isRival says whether the other member has made this claim while this one led alone, as after a
// store has forgotten a claim. Both histories may then have the same terms.
func (d *dir) isRival(h arbiter.HistoryEntry, later []arbiter.HistoryEntry) bool {
	isOwn := func(h arbiter.HistoryEntry) bool { return h.Survivor == d.summary.MemberID }
	sinceToken := d.token.Present && h.Last > d.token.Generation
	unforced := sinceToken && !h.Forced && !isOwn(h)
	return unforced && !slices.ContainsFunc(later, isOwn) && d.alone()
}

// firstDifferent finds the first entry that the other log surely lacks. The other log ends at end,
// where this log has another term. The result is the first entry with a term above end.Term or, if
// this log's term is the lower one, the entry at end itself.
func (d *dir) firstDifferent(end walsurgery.Position) uint64 {
	at := end.Index
	for at > d.summary.First.Index {
		t, ok := d.log.Term(at - 1)
		if !ok || t <= end.Term {
			break
		}
		at--
	}
	return at
}
