package lostwrites

import (
	"bytes"
	"fmt"
	"math"
	"path/filepath"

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
	return Fork{Index: min(p.Index, d.firstOwnAppend()), Other: p, Source: source}, nil
}

// firstOwnAppend is the first entry of this member's own appends (P8) since the pair was last
// whole, as the token says, or MaxUint64. The other side lacks that entry unless it was
// rejoining, because otherwise the pair would have been whole again. An append begins its term with
// a change of the members; an elected leader begins its term with an empty entry.
func (d *dir) firstOwnAppend() uint64 {
	since := uint64(0)
	if d.token.Present {
		for e := range d.log.From(0) {
			if e.Kind == walsurgery.KindNormal && writesToken(e.Data, d.token) {
				since = e.Index
			}
		}
	}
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

func writesToken(data []byte, tok failover.Token) bool {
	if !bytes.Contains(data, []byte(pairtoken.Key)) {
		return false
	}
	r, err := member.DecodeRequest(data)
	if err != nil {
		return false
	}
	for _, p := range writesOf(r).puts {
		if string(p.Key) == pairtoken.Key {
			t, _, err := pairtoken.Decode(p.Value)
			return err == nil && t.RecordID == tok.RecordID && t.Generation == tok.Generation
		}
	}
	return false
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
