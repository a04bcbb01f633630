package lostwrites

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"twok/arbiter"
	"twok/internal/pair/failover"
	"twok/walsurgery"
)

// forkOfRecord bounds the fork by the claims that have made the other history.
func (d *dir) forkOfRecord(rec arbiter.Record) (Fork, error) {
	self := d.summary.MemberID
	switch {
	case d.wasFounded(): // the member from which a pair has grown founds one with the pair's own ID
		return Fork{Low: 1, High: 1, Source: "the beginning of this directory's own cluster",
			PairCluster: rec.ClusterID}, nil
	case rec.ClusterID != d.summary.ClusterID:
		return Fork{}, fmt.Errorf("the record belongs to cluster %016x, the directory to %016x: %w",
			rec.ClusterID, d.summary.ClusterID, ErrOtherCluster)
	case d.token.Present && d.token.RecordID != rec.ID && !failover.Supersedes(&rec, d.token, self):
		return Fork{}, fmt.Errorf("the record is %s, the directory is bound to %s: %w", rec.ID,
			d.token.RecordID, ErrOtherCluster)
	case failover.Ordered(rec, rec.Survivor.ID):
		return Fork{}, fmt.Errorf("the record does not have the fork of generation %d yet, "+
			"because the member that it names has not claimed: %w", rec.Generation, ErrForkUnknown)
	}
	claims := d.overridingClaims(rec)
	if len(claims) == 0 {
		return Fork{}, fmt.Errorf("no claim of the record overrides this directory: %w",
			ErrSameHistory)
	}
	oldest := claims[len(claims)-1]
	f := d.anywhere(fmt.Sprintf("the record's history, generation %d", oldest.First))
	f.Other = walsurgery.Position(oldest.Fork)
	if slices.ContainsFunc(claims, func(h claim) bool { return d.mayCountAnew(h.Fork.Index) }) {
		return f, nil
	}
	for _, h := range claims {
		if h.forkHolds && d.lacks(h) {
			f.High = min(f.High, h.Fork.Index)
		}
		f.High = min(f.High, d.removalOf(h.Survivor))
	}
	end := rec.ClaimEnd
	if last := d.lastOfTokenTerm(rec); last > 0 && end.Term == d.token.Term {
		if last < end.Index {
			f.High = min(f.High, last+1)
		}
		f.Low = min(last+1, end.Index+1, f.High, d.lowestIfRolledBack(rec))
	}
	return f, nil
}

// wasFounded says whether the agent has set the directory aside as a cluster that etcd founded at
// a site of the pair (P23). Such a log has nothing in common with the pair's.
func (d *dir) wasFounded() bool {
	return strings.Contains(filepath.Base(d.path), failover.Founded.String())
}

// claim is an entry of the record's history.
type claim struct {
	arbiter.HistoryEntry
	// forkHolds: Fork is that of the entry's last claim. A run of claims keeps its first fork,
	// although that claim may never have been appended, or may have been given back (P13, P21).
	forkHolds bool
}

func isOneClaim(h arbiter.HistoryEntry) bool {
	return h.Last == h.First || h.Forced && h.Last == h.First+1 // an order counts as a generation
}

// overridingClaims returns, newest first, the claims from which the other history descends and
// which are newer than this directory. A claim continues the history of the one before it, unless
// it is forced (P4, P18). Of the claims before one by a voter of this directory, the directory may
// know the outcome.
func (d *dir) overridingClaims(rec arbiter.Record) (claims []claim) {
	for _, entry := range slices.Backward(rec.History[:rec.HistoryCount()]) {
		if entry.Fork.Index == 0 {
			continue // an order that nobody has carried out
		}
		h := claim{entry, isOneClaim(entry)}
		if rec.Forced && h.Last == rec.Generation {
			h.Fork = rec.Fork
			h.forkHolds = true
		}
		if h.Last <= d.token.Generation || h.Survivor == d.summary.MemberID && !d.lacks(h) {
			break
		}
		claims = append(claims, h)
		if h.Forced || d.voters[h.Survivor] {
			break
		}
	}
	return claims
}

// lacks says whether this log certainly has nothing of the claimer's from the fork on. Either it
// never reached the claim's term, or the append has removed its member. A drain appends nothing,
// and stays in the term of the entry before its fork (P19).
func (d *dir) lacks(h claim) bool {
	before, _ := d.log.Term(h.Fork.Index - 1)
	appended := before != h.Fork.Term && !failover.IsDrain(h.HistoryEntry)
	self := d.summary.MemberID
	removed := appended && h.Survivor != self && slices.Contains(d.token.Members[:], self)
	return removed || d.summary.Last.Term < h.Fork.Term
}

// removalOf is the entry that removes a member, or the one after the log's end. A member that
// claims under that ID lacks the entry (P5, P18).
func (d *dir) removalOf(id uint64) uint64 {
	for e := range d.log.Changes() {
		if e.Kind == walsurgery.KindConfChange && e.Change.Type == walsurgery.RemoveNode &&
			e.Change.NodeID == id {
			return e.Index
		}
	}
	return d.summary.Last.Index + 1
}

// lastOfTokenTerm is this history's last entry in the term of its token, or 0 if that is unknown.
// Where the WAL was purged, it is the entry before this member's own claim of the next term,
// or of the one after it, which follows a step-down (P30). If that term had a leader instead, this
// member has led with the other one's vote, and so has all its entries of the token's term.
func (d *dir) lastOfTokenTerm(rec arbiter.Record) uint64 {
	if d.token.RecordID != rec.ID {
		return 0
	}
	if d.tokenAt.Term == d.token.Term {
		last := d.tokenAt.Index
		for t := d.token.Term; t == d.token.Term; t, _ = d.log.Term(last) {
			last++
		}
		return last - 1
	}
	for _, h := range rec.History {
		terms := h.Fork.Term - d.token.Term
		follows := h.First == d.token.Generation+1 && (terms == 1 || terms == 2)
		if follows && isOneClaim(h) && h.Survivor == d.summary.MemberID && d.summary.First.Index > 1 {
			return h.Fork.Index - 1
		}
	}
	return 0
}

// lowestIfRolledBack is where the newest claimer's log may leave this one although it ends in the
// token's term. A member that was alone once can be rolled back to that time, elect itself in a
// term that the pair has used too, and be forced. It then has the log up to that earlier claim.
func (d *dir) lowestIfRolledBack(rec arbiter.Record) uint64 {
	lowest := rec.Fork.Index
	if !rec.Forced {
		return lowest
	}
	inLine := true // no forced claim lies between the entry and the newest one
	for _, h := range slices.Backward(rec.History[:rec.HistoryCount()]) {
		if h.Last == rec.Generation && isOneClaim(h) || h.Fork.Index == 0 {
			continue
		}
		if h.Survivor == rec.Survivor.ID {
			if !inLine || h.Last > d.token.Generation || h.Forced && !isOneClaim(h) {
				return 1
			}
			lowest = min(lowest, h.Fork.Index)
		}
		inLine = inLine && !h.Forced
	}
	return lowest
}
