package lostwrites

import (
	"bytes"
	"fmt"
	"math"
	"path/filepath"
	"slices"

	"twok/arbiter"
	"twok/internal/pair/failover"
	"twok/internal/pair/member"
	pairtoken "twok/internal/pair/token"
	"twok/walsurgery"
)

// Fork is where two histories part.
type Fork struct {
	// Index is the first entry of the set-aside directory's log that the other history does not
	// have.
	Index uint64
	// Other is the first entry of the other history that this one does not have, as far as it is
	// known.
	Other walsurgery.Position
	// Source says in words where that comes from.
	Source string
	// Exact: nothing below Index differs. Otherwise entries right below it, never acknowledged
	// before the fork, may differ too.
	Exact bool
}

// Sources say where the fork lies. Exactly one of Record, At and Against is set.
type Sources struct {
	// Record is the arbiter's.
	Record *arbiter.Record
	// At is the first entry of the other history's append: the fork of `twok arbiter history`.
	At *walsurgery.Position
	// Against is the other side's data directory, its etcd stopped.
	Against string
}

func (d *dir) fork(s Sources) (Fork, error) {
	f, err := d.forkOfSource(s)
	if own := d.firstTermAlone(); err == nil && own < f.Index {
		f.Index = own
		f.Exact = false
		f.Source = "this member's first election after it was left alone"
	}
	return f, err
}

// firstTermAlone is the first entry that the member wrote in a term of its own, if it has had no
// other member since. Otherwise it is MaxUint64. No source shows that for --force-new-cluster,
// which leaves nothing in the record, and after which two members can lead in one term.
func (d *dir) firstTermAlone() uint64 {
	if !d.alone() {
		return math.MaxUint64
	}
	var last walsurgery.Entry
	for e := range d.log.Changes() {
		last = e
	}
	if last.Index == 0 { // it was alone before its log begins
		return max(d.summary.First.Index, 2) - 1
	}
	if last.Kind == walsurgery.KindConfChange && last.Change.Type == walsurgery.RemoveNode {
		for i := last.Index + 1; i <= d.summary.Last.Index; i++ {
			if term, _ := d.log.Term(i); term > last.Term {
				return i
			}
		}
	}
	return math.MaxUint64
}

func (d *dir) forkOfSource(s Sources) (Fork, error) {
	switch {
	case s.Record != nil:
		return d.forkOfRecord(*s.Record)
	case s.At != nil:
		return d.forkAt(*s.At, "--fork")
	case s.Against != "":
		return d.forkAgainst(s.Against)
	}
	return Fork{}, fmt.Errorf("no source: %w", ErrForkUnknown)
}

// forkAt takes the first entry of the other history's append. Its term is one that nobody else uses
// (P8, P18), so an entry of that very term here means that the histories are one.
func (d *dir) forkAt(p walsurgery.Position, source string) (Fork, error) {
	if p.Index == 0 || p.Term == 0 {
		return Fork{}, fmt.Errorf("fork %s: %w", p, ErrForkUnknown)
	}
	if t, ok := d.log.Term(p.Index); ok && t == p.Term {
		return Fork{}, fmt.Errorf("fork %s: %w", p, ErrSameHistory)
	}
	return Fork{Index: min(p.Index, d.firstOwnAppend(p.Index)), Other: p, Source: source}, nil
}

// firstOwnAppend is the first entry of this member's own appends (P8) after lastWhole, or
// MaxUint64. The other side lacks that entry unless it was rejoining, because otherwise the pair
// would have been whole again. An append begins its term with a change of the members; an elected
// leader begins its term with an empty entry.
func (d *dir) firstOwnAppend(fork uint64) uint64 {
	since := d.lastWhole(fork)
	for e := range d.log.Changes() {
		if e.Index <= since || e.Kind != walsurgery.KindConfChange {
			continue
		}
		if before, ok := d.log.Term(e.Index - 1); ok && before < e.Term {
			return e.Index
		}
	}
	return math.MaxUint64
}

// lastWhole is the last entry below the other side's fork that writes a pair token, or 0. A token
// above the fork says nothing about the other side, whose disk may have been rolled back since. A
// token that is newer than the database's does not count either, because it may be uncommitted.
func (d *dir) lastWhole(fork uint64) uint64 {
	var lastBelow, whole uint64
	for e := range d.log.From(0) {
		written := writtenToken(e)
		if !written.Present {
			continue
		}
		if e.Index < fork {
			lastBelow = e.Index
		}
		if written.RecordID == d.token.RecordID && written.Generation == d.token.Generation {
			whole = lastBelow
		}
	}
	return whole
}

// writtenToken is the pair token that an entry writes, or the zero value.
func writtenToken(e walsurgery.Entry) failover.Token {
	if e.Kind != walsurgery.KindNormal || !bytes.Contains(e.Data, []byte(pairtoken.Key)) {
		return failover.Token{}
	}
	r, err := member.DecodeRequest(e.Data)
	if err != nil {
		return failover.Token{}
	}
	for _, p := range writesOf(r).puts {
		if string(p.Key) != pairtoken.Key {
			continue
		}
		if t, _, err := pairtoken.Decode(p.Value); err == nil {
			return t
		}
	}
	return failover.Token{}
}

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
		own := min(d.firstOwnAppend(math.MaxUint64), d.firstTermAlone())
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
	own = min(own, d.firstOwnAppend(first.Fork.Index), d.removalOf(first.Survivor))
	f := Fork{Index: min(first.Fork.Index, own), Other: walsurgery.Position(first.Fork),
		Source: fmt.Sprintf("the record's history, generation %d", first.First)}
	// The other log's end when it was claimed with: the same entry here means that all below is the
	// same.
	end := walsurgery.Position(rec.ClaimEnd)
	if newest, _ := rec.Newest(); newest == first && first.Last == rec.Generation &&
		end.Index+1 == first.Fork.Index {
		switch term, ok := d.log.Term(end.Index); {
		case ok && term == end.Term:
			f.Index = first.Fork.Index
			f.Exact = true
		case ok:
			f.Index = d.firstDifferent(end)
			before, ok := d.log.Term(f.Index - 1)
			f.Exact = ok && before == end.Term // one leader wrote both (Raft, log matching)
		default:
			f.Index = min(f.Index, d.firstClaimAbove(end, rec.History[:n]))
		}
	}
	return f, nil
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

// forkAgainst compares the terms of two logs: equal index and term is equal history up to there.
func (d *dir) forkAgainst(path string) (Fork, error) {
	other, err := memberDir(path)
	if err != nil {
		return Fork{}, err
	}
	log, err := walsurgery.Inspect(nil, filepath.Join(other, "wal"))
	if err != nil {
		return Fork{}, fmt.Errorf("read the other side: %w", err)
	}
	defer log.Close()
	sum := log.Summary()
	if sum.ClusterID != d.summary.ClusterID {
		return Fork{}, fmt.Errorf("%s belongs to cluster %x, the directory to %x: %w", path,
			sum.ClusterID, d.summary.ClusterID, ErrOtherCluster)
	}
	last := min(sum.Last.Index, d.summary.Last.Index)
	for i := last; i > 0; i-- {
		mine, ok1 := d.log.Term(i)
		theirs, ok2 := log.Term(i)
		if !ok1 || !ok2 {
			return Fork{}, fmt.Errorf("the logs have no entry in common: this one begins at %s, "+
				"the other at %s: %w", d.summary.First, sum.First, ErrForkUnknown)
		}
		if mine != theirs {
			continue
		}
		f := Fork{Index: i + 1, Exact: true, Source: "the log in " + other}
		if t, ok := log.Term(i + 1); ok {
			f.Other = walsurgery.Position{Index: i + 1, Term: t}
		}
		return f, nil
	}
	return Fork{}, fmt.Errorf("the logs have no entry in common: %w", ErrForkUnknown)
}
