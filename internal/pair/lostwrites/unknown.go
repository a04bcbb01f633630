package lostwrites

import (
	"fmt"
	"slices"
	"strings"

	"twok/internal/pair/member"
	"twok/walsurgery"
)

// Unknown is an entry beyond the fork that may have made changes which were compacted.
type Unknown struct {
	Revision int64  // 0: not known, nor whether it made one
	Index    uint64 // of the entry
	What     string // it would write; no values
}

// listUnknown lists the entries whose changes may be missing from Changes.
func (l *Listing) listUnknown() {
	l.Unknown = nil
	if !l.compactedBeyondFork() {
		return
	}
	made := make(map[uint64]int64, len(l.madeBy))
	for rev, index := range l.madeBy {
		made[index] = rev
	}
	for e := range l.d.log.From(l.Fork.Low) {
		r, err := member.DecodeRequest(e.Data)
		if e.Kind != walsurgery.KindNormal || err != nil {
			continue // what is not understood is an event
		}
		rev := made[e.Index]
		w := writesOf(r)
		if rev > l.Compacted {
			return
		}
		if rev == 0 && e.Index > l.Applied || l.d.hasAll(w, rev) {
			continue // the replay saw that it changed nothing, or nothing is missing
		}
		what := w.String()
		switch {
		case w.revoke:
			what = fmt.Sprintf("delete of the keys of lease %016x", uint64(r.LeaseRevoke.ID))
		case r.Txn != nil:
			what = "a transaction that may: " + what
		}
		l.Unknown = append(l.Unknown, Unknown{Revision: rev, Index: e.Index, What: what})
	}
}

// hasAll says whether the database surely has all that these writes did at a revision.
func (d *dir) hasAll(w writes, rev int64) bool {
	for _, p := range w.puts {
		at := func(i int32) bool { return d.revs[i].main == rev }
		if !slices.ContainsFunc(d.byKey[string(p.Key)], at) {
			return false
		}
	}
	return len(w.deletes) == 0 && !w.revoke
}

func (w writes) String() string {
	var parts []string
	for _, p := range w.puts {
		parts = append(parts, "put "+span(p.Key, nil))
	}
	for _, q := range w.deletes {
		parts = append(parts, "delete of "+span(q.Key, q.RangeEnd))
	}
	return strings.Join(parts, ", ")
}
