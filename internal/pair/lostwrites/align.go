package lostwrites

import (
	"bytes"
	"maps"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"twok/internal/pair/member"
	"twok/walsurgery"
)

// boundary says where the fork lies in the revisions: those up to lo are older, those above hi are
// younger, and those in between may be either.
type boundary struct {
	lo, hi int64
	madeBy map[int64]uint64 // the entry that made a revision, where only one can have made it
}

// revisionsAt turns the bounds of a fork from entries into revisions.
func (d *dir) revisionsAt(f Fork) (b boundary, err error) {
	b = boundary{lo: d.newest, hi: d.newest, madeBy: map[int64]uint64{}}
	if f.Low <= d.applied {
		b, err = d.align(f)
	}
	if f.Low == 1 { // a restored database has revisions from before the first entry
		b.lo = 1
	}
	maps.Copy(b.madeBy, d.replayedBy)
	for rev, index := range d.replayedBy {
		if index < f.Low {
			b.lo = max(b.lo, rev)
		}
		if index < f.High {
			b.hi = max(b.hi, rev)
		}
	}
	return b, err
}

// align lays the log's entries up to d.applied beside the revisions of the database. Both are in
// the same order, and each entry made one revision or none. Hence the latest entry that can have
// made a revision, and whose successors can have made the revisions behind it, is an upper bound
// for the entry that did; the earliest one is a lower bound. If an entry of the log puts the very
// value of a revision, that revision is assumed not to be from before the log's beginning.
func (d *dir) align(f Fork) (boundary, error) {
	b := boundary{hi: d.newest, madeBy: map[int64]uint64{}}
	first := d.summary.First.Index
	if first == 0 || first > d.applied { // the log has nothing of what was applied
		b.lo = d.lowestBefore(d.newest, d.applied+1-f.Low)
		return b, nil
	}
	latest := map[int64]uint64{}
	base := d.newest // base will be the revision before the log's first entry
	at := d.applied
	for ; base > 1; base = d.bumps.Before(base) {
		for at >= first {
			ok, err := d.canHaveMade(at, base)
			if err != nil {
				return b, err
			}
			if ok {
				break
			}
			at--
		}
		if at < first {
			break
		}
		latest[base] = at
		at--
	}
	b.lo = d.lowestBefore(base, first-min(first, f.Low))
	for r := d.bumps.After(base); latest[r] > 0 && latest[r] < f.Low; r = d.bumps.After(r) {
		b.lo = r
	}
	at = first
	for rev := d.bumps.After(base); rev <= d.newest; rev = d.bumps.After(rev) {
		rows := d.revs[d.from(rev):d.from(rev+1)]
		hasValue := slices.ContainsFunc(rows, func(r revision) bool { return !r.tombstone })
		if at == first && first > 1 && !hasValue {
			continue // an entry that is gone can have made it too
		}
		for ; at < latest[rev]; at++ {
			if ok, err := d.canHaveMade(at, rev); err != nil {
				return b, err
			} else if ok {
				break
			}
		}
		if at >= f.High {
			b.hi = min(b.hi, d.bumps.Before(rev))
		}
		if at == latest[rev] {
			b.madeBy[rev] = at
		}
		at++
	}
	b.hi = max(b.hi, b.lo)
	return b, nil
}

// lowestBefore returns the lowest revision from which that many entries can have led to rev.
func (d *dir) lowestBefore(rev int64, entries uint64) int64 {
	for ; entries > 0 && rev > 1; entries-- {
		rev = d.bumps.Before(rev)
	}
	return rev
}

// canHaveMade says whether an entry can have made a revision. The key space at that time is not
// known, so only the answer false is certain.
func (d *dir) canHaveMade(index uint64, rev int64) (bool, error) {
	if b, ok := d.bumps.To(rev); ok {
		term, _ := d.log.Term(index) // zero, which no bump has, if the log lacks the entry
		return index == b.Index && term == b.Term, nil
	}
	var w writes
	for e := range d.log.From(index) {
		r, err := member.DecodeRequest(e.Data)
		switch {
		case e.Kind == walsurgery.KindConfChange:
			return false, nil
		case e.Kind != walsurgery.KindNormal || err != nil:
			return true, nil
		}
		w = writesOf(r)
		break
	}
	i := d.from(rev)
	if i == len(d.revs) || d.revs[i].main != rev { // compacted
		writes := len(w.puts) > 0 || len(w.deletes) > 0 || w.revoke
		return writes && rev <= d.compacted && rev > w.after, nil
	}
	for ; i < len(d.revs) && d.revs[i].main == rev; i++ {
		if ok, err := w.include(d.revs[i]); !ok || err != nil {
			return false, err
		}
	}
	return rev > w.after, nil
}

// writes are those of a request, in both branches of its transactions.
type writes struct {
	puts    []*pb.PutRequest
	deletes []*pb.DeleteRangeRequest
	revoke  bool
	after   int64 // what the request wrote, if anything, has a later revision than this
}

func writesOf(r *pb.InternalRaftRequest) writes {
	w := writes{revoke: r.GetLeaseRevoke() != nil}
	if r.GetPut() != nil {
		w.puts = append(w.puts, r.Put)
	}
	if r.GetDeleteRange() != nil {
		w.deletes = append(w.deletes, r.DeleteRange)
	}
	w.add(r.GetTxn().GetSuccess())
	n := len(w.puts) + len(w.deletes)
	w.add(r.GetTxn().GetFailure())
	if n == len(w.puts)+len(w.deletes) { // it writes only if its compares hold, as Kubernetes does
		for _, c := range r.GetTxn().GetCompare() {
			if c.Target == pb.Compare_MOD && c.Result == pb.Compare_EQUAL {
				w.after = max(w.after, c.GetModRevision())
			}
		}
	}
	return w
}

func (w *writes) add(ops []*pb.RequestOp) {
	for _, op := range ops {
		switch {
		case op.GetRequestPut() != nil:
			w.puts = append(w.puts, op.GetRequestPut())
		case op.GetRequestDeleteRange() != nil:
			w.deletes = append(w.deletes, op.GetRequestDeleteRange())
		case op.GetRequestTxn() != nil:
			w.add(op.GetRequestTxn().Success)
			w.add(op.GetRequestTxn().Failure)
		}
	}
}

// include says whether one of the writes can have made a change.
func (w *writes) include(r revision) (bool, error) {
	if r.tombstone {
		return w.revoke || slices.ContainsFunc(w.deletes,
			func(q *pb.DeleteRangeRequest) bool { return inRange(r.key, q.Key, q.RangeEnd) }), nil
	}
	for _, p := range w.puts {
		switch {
		case string(p.Key) != r.key || !p.IgnoreLease && p.Lease != r.lease:
			continue
		case p.IgnoreValue:
			return true, nil
		case len(p.Value) != r.value.Len():
			continue
		}
		if v, err := r.value.Bytes(); err != nil || bytes.Equal(v, p.Value) {
			return err == nil, err
		}
	}
	return false, nil
}

// inRange says whether a key is in the range of a request.
func inRange(key string, from, end []byte) bool {
	switch {
	case len(end) == 0:
		return key == string(from)
	case len(end) == 1 && end[0] == 0:
		return key >= string(from)
	}
	return key >= string(from) && key < string(end)
}
