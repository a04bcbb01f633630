package member

import (
	"bytes"
	"errors"
	"fmt"

	"go.etcd.io/etcd/api/v3/etcdserverpb"

	"twok/arbiter"
	etcdapi "twok/internal/etcd/api"
	"twok/internal/pair/failover"
	pairtoken "twok/internal/pair/token"
	"twok/walsurgery"
)

// Read is what one data directory says (P4, P5, P6). The caller holds both locks:
// lock, and the WAL's by having log from walsurgery.Open on the same directory. termAt is an index
// whose term is wanted (Data.TermAtIndex). Nothing is changed.
//
// Data.Problem is set whenever something could not be read or the parts contradict
// each other, and the error then says what, for the log:
//
//	DataUnreadable  ErrDatabase, ErrInconsistent, or an entry that is no continuation of the log
//	WALOld          walsurgery.ErrTooOld
//	LockFailed      ErrLockLost: take the locks anew, nothing is known about the data
//
// Member, Cluster, Term, Commit, Last, Snap and TermAtIndex are right in the first two
// cases. An error without a Problem explains Token.Bad, Tail.Bad or Confs.Unknown: it
// is for the log too, and the core decides by the data alone.
//
// site are this member's own peer URLs, as far as they are known (failover.Survey).
func Read(lock *Lock, log *walsurgery.Log, termAt uint64, site ...string) (failover.Data, error) {
	db, err := readDatabase(lock)
	switch {
	case errors.Is(err, ErrLockLost):
		return failover.Data{Problem: failover.LockFailed}, err
	case err != nil:
		d := dataOfLog(log, termAt)
		d.Problem = failover.DataUnreadable
		return d, err
	}
	return dataOf(db, log, termAt, site)
}

// ReadRunning is Read beside a running etcd that has no leader, without any lock (P30). log comes
// from walsurgery.Inspect, and is refreshed after the database was read. So the result is a state
// that a crash could have left. With a Problem, log is good for nothing but Close.
func ReadRunning(dataDir string, log *walsurgery.Log, termAt uint64,
	site ...string) (failover.Data, error) {
	db, err := stored(dataDir, (*database).read)
	if err != nil {
		return failover.Data{Problem: failover.DataUnreadable}, err
	}
	if err := log.Refresh(); err != nil {
		return failover.Data{Problem: failover.DataUnreadable}, err
	}
	return dataOf(db, log, termAt, site)
}

// dataOfLog is the part of the data that needs no database.
func dataOfLog(log *walsurgery.Log, termAt uint64) failover.Data {
	sum := log.Summary()
	d := failover.Data{
		Member: sum.MemberID, Cluster: sum.ClusterID, Term: sum.Term, Commit: sum.Commit,
		Snap: sum.Snapshot.Index, First: sum.First.Index, Last: arbiter.Position(sum.Last),
	}
	if term, ok := log.Term(termAt); ok {
		d.TermAtIndex = term
	}
	return d
}

func dataOf(db database, log *walsurgery.Log, termAt uint64,
	site []string) (d failover.Data, err error) {
	d = dataOfLog(log, termAt)
	d.Applied = db.applied
	d.Name = db.name(d.Member)
	d.Corrupt = db.corrupt
	d.Problem, err = checkConsistency(log.Summary(), db)
	if err != nil {
		return d, err
	}

	var tokenErr error
	d.Token, tokenErr = db.token.decoded()
	if d.Token.Present && !d.Token.Bad {
		d.Token.EntryTerm, d.TokenIndex, err = tokenEntry(log, db, d.Token.Term)
		if err != nil {
			d.Problem = failover.DataUnreadable
			return d, err
		}
	}
	t := tail{cluster: d.Cluster}
	for e := range log.From(d.Applied + 1) {
		if err := t.entry(e); err != nil {
			d.Problem = failover.DataUnreadable
			return d, fmt.Errorf("read the log after the applied index %d: %w", d.Applied, err)
		}
	}
	d.Tail = t.ops
	changes, err := appliedChanges(log, db)
	if err != nil {
		d.Problem = failover.DataUnreadable
		return d, err
	}
	if d.Writes, err = writesOf(log, d); err != nil {
		d.Problem = failover.DataUnreadable
		return d, err
	}
	d = failover.Survey(d, failover.Membership{
		Site: site, Applied: etcdapi.Configuration(db.members), Removed: db.removed,
		Changes: append(changes, t.changes...),
	})
	return d, errors.Join(tokenErr, t.badErr, t.unknownErr)
}

// appliedChanges collects the applied membership changes that are still in the log (P5). A change
// that is not understood counts as a change of an unknown member.
func appliedChanges(log *walsurgery.Log, db database) (changes []failover.PlacedChange, err error) {
	for e := range log.Changes() {
		if e.Index > db.applied {
			break
		}
		p := failover.PlacedChange{Index: e.Index, Term: e.Term}
		if e.Kind == walsurgery.KindConfChange {
			p.ConfChange, _ = confChange(e.Change) // unknown: Kind says so
		} else if e.Err != nil && !errors.Is(e.Err, walsurgery.ErrUnexpectedFormat) {
			return nil, fmt.Errorf("read the log's membership changes: %w", e.Err)
		}
		changes = append(changes, p)
	}
	return changes, nil
}

// checkConsistency is P6, as far as it needs no record.
func checkConsistency(sum walsurgery.Summary, db database) (failover.Reason, error) {
	inconsistent := func(format string, args ...any) (failover.Reason, error) {
		return failover.DataUnreadable, fmt.Errorf("%s: %w", fmt.Sprintf(format, args...),
			ErrInconsistent)
	}
	switch {
	case !sum.HasConfState:
		return failover.WALOld, fmt.Errorf("snapshot record %s: %w", sum.Snapshot, walsurgery.ErrTooOld)
	case sum.Inconsistent != "":
		return failover.DataUnreadable, fmt.Errorf("%s: %w", sum.Inconsistent, walsurgery.ErrCorrupt)
	case db.applied > sum.Last.Index:
		return inconsistent("the database has applied index %d, the log ends at %d",
			db.applied, sum.Last.Index)
	case sum.Snapshot.Index > max(db.applied, db.appliedLater):
		return inconsistent("the WAL has a snapshot at index %d, the database has applied %d",
			sum.Snapshot.Index, db.applied)
	case sum.Commit > sum.Last.Index:
		return inconsistent("commit index %d, the log ends at %d", sum.Commit, sum.Last.Index)
	case sum.Entries > 0 && sum.First.Index > db.applied+1:
		return inconsistent("the log begins at index %d, the database has applied %d",
			sum.First.Index, db.applied)
	case db.applied == 0 && (len(db.members) > 0 || db.newest > 0):
		return inconsistent("the database has members or keys but no consistent_index")
	case db.applied > 0 && len(db.members) == 0:
		return inconsistent("the database has applied index %d and no member", db.applied)
	}
	return failover.None, nil
}

// tokenEntry is the place of the entry that wrote the applied token, or zeros if that entry is no
// longer in the log. The nonce makes the value unique. If a repeated write put it into several
// entries, the newest counts. An older entry has no higher term. Nor has it a lower term than the
// token names, because the writer had seen that term committed. If it is uncertain, a term other
// than the named one is returned, so that P4 denies.
//
// Where it can be: each entry adds at most one to the main revision (etcd server/storage/mvcc,
// storeTxnWrite.End), and the newest revision in the database is no higher than the applied one. So
// the token's entry is at least as far below consistent_index as its revision is below the newest.
// The search goes back from there; usually it ends soon. A forced claim adds more (P18), so a token
// from before it is not found. That token is of an older generation, and allows no claim anyway.
func tokenEntry(log *walsurgery.Log, db database,
	term uint64) (foundTerm, foundIndex uint64, err error) {
	since := uint64(db.newest - db.token.main)
	first := log.Summary().First.Index
	if first == 0 || since >= db.applied {
		return 0, 0, nil
	}
	end := db.applied - since + 1
	for n := uint64(64); first < end; n = min(2*n, 4096) {
		begin := max(first, end-min(n, end))
		foundTerm, foundIndex, err = tokenEntryIn(log, begin, end, db.token.value, term)
		if foundTerm != 0 || err != nil {
			return foundTerm, foundIndex, err
		}
		end = begin
	}
	return 0, 0, nil
}

// tokenEntryIn searches the entries begin to end-1. The index is that of the first one found.
func tokenEntryIn(log *walsurgery.Log, begin, end uint64, value []byte,
	term uint64) (found, index uint64, err error) {
	carries := false
	w := walker{key: []byte(pairtoken.Key),
		put:    func(p *etcdserverpb.PutRequest) { carries = carries || bytes.Equal(p.Value, value) },
		remove: func() {},
	}
	for e := range log.From(begin) {
		if e.Index >= end {
			break
		}
		if e.Err != nil && !errors.Is(e.Err, walsurgery.ErrUnexpectedFormat) {
			return 0, 0, fmt.Errorf("look for the token's entry: %w", e.Err)
		}
		// An entry holds the value byte for byte, so entries without those bytes need no decoding.
		if e.Kind != walsurgery.KindNormal || !bytes.Contains(e.Data, value) {
			continue
		}
		carries = false
		if err := w.data(e.Data); err != nil {
			return 0, 0, fmt.Errorf("look for the token's entry: entry %d: %w: %w",
				e.Index, err, walsurgery.ErrUnexpectedFormat)
		}
		if carries && index == 0 {
			index = e.Index
		}
		if carries && (found == 0 || found == term) {
			found = e.Term
		}
	}
	return found, index, nil
}
