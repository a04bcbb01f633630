package lostwrites

import (
	"bytes"
	"cmp"
	"fmt"
	"iter"
	"path/filepath"

	"twok/arbiter"
	"twok/walsurgery"
)

// Fork bounds the first entry of the directory's log that the other history does not have.
type Fork struct {
	// The other history has each entry below Low, and none from High on.
	Low, High uint64
	// Revision is that of the last shared entry, if the other history has noted it. Otherwise zero.
	Revision int64
	// Other is the first entry of the other history that this one does not have, as far as it is
	// known.
	Other walsurgery.Position
	// Source says in words where the evidence comes from.
	Source string
	// PairCluster is the pair's cluster ID, if the directory is of a cluster that a member has founded
	// by itself. Otherwise it is zero.
	PairCluster uint64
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
	switch {
	case s.Record != nil:
		return d.forkOfRecord(*s.Record)
	case s.At != nil:
		return d.forkAt(*s.At)
	case s.Against != "":
		return d.forkAgainst(s.Against)
	}
	return Fork{}, fmt.Errorf("no source: %w", ErrForkUnknown)
}

// anywhere is the fork without any evidence.
func (d *dir) anywhere(source string) Fork {
	return Fork{Low: 1, High: d.summary.Last.Index + 1, Source: source}
}

// forkAt takes the first entry of the other history's append. That says nothing of the entries
// before it, of which any number may differ.
func (d *dir) forkAt(p walsurgery.Position) (Fork, error) {
	if t, ok := d.log.Term(p.Index); ok && t == p.Term {
		return Fork{}, fmt.Errorf("fork %s: %w", p, ErrSameHistory)
	}
	f := d.anywhere("--fork")
	f.Other = p
	if !d.mayCountAnew(p.Index) {
		f.High = min(f.High, p.Index)
	}
	return f, nil
}

// mayCountAnew says whether a claim that forks at this index was made with a log that ends before
// this directory's token. That is a rolled-back disk, or a restored snapshot. The latter has the
// writes of entries that its log lacks, so its indexes prove nothing.
func (d *dir) mayCountAnew(fork uint64) bool { return fork <= d.tokenAt.Index }

// forkAgainst compares two logs entry by entry. Terms are not enough, because two members that
// are alone can lead in the same term.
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
	f := d.anywhere("the log in " + other)
	f.Low = max(sum.First.Index, d.summary.First.Index)
	next, stop := iter.Pull(log.From(f.Low))
	defer stop()
	sharesRequest := false // a request has an ID, so no other history has it by chance
	for mine := range d.log.From(f.Low) {
		theirs, ok := next()
		if !ok {
			break
		}
		if err := cmp.Or(unreadable(mine), unreadable(theirs)); err != nil {
			return Fork{}, err
		}
		if !sameEntry(mine, theirs) {
			f.Other = walsurgery.Position{Index: theirs.Index, Term: theirs.Term}
			break
		}
		sharesRequest = sharesRequest || len(mine.Data) > 0
		f.Low++
	}
	if !sharesRequest {
		return Fork{}, fmt.Errorf("the logs have no request in common: this one begins at %s, "+
			"the other at %s: %w", d.summary.First, sum.First, ErrForkUnknown)
	}
	// Beyond its commit index, the other member may yet get this directory's entries.
	if f.Low <= sum.Commit {
		f.High = f.Low
	}
	return f, nil
}

// unreadable says why an entry could not be read. One that is only not understood has its data.
func unreadable(e walsurgery.Entry) error {
	if e.Data != nil {
		return nil
	}
	return e.Err
}

func sameEntry(a, b walsurgery.Entry) bool {
	return a.Term == b.Term && a.Kind == b.Kind && bytes.Equal(a.Data, b.Data) &&
		a.Change.Type == b.Change.Type && a.Change.NodeID == b.Change.NodeID
}
