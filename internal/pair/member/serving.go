package member

import (
	"encoding/binary"
	"errors"
	"fmt"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"twok/internal/pair/failover"
	pairtoken "twok/internal/pair/token"
	"twok/walsurgery"
)

// ErrBehind means that etcd has not written the token into its database file yet.
var ErrBehind = errors.New("the database file does not have the pair token yet")

// Serving is the database of an etcd that takes writes, as of one of its transactions.
type Serving struct {
	db      database
	dataDir string
}

// ReadServing reads beside an etcd that takes writes. A search for the token would outlast a
// transaction there, so the caller passes the key as that etcd has shown it.
//
// Errors: those of StoredMembers; ErrBehind.
func ReadServing(dataDir string, token *mvccpb.KeyValue) (Serving, error) {
	db, err := stored(dataDir, func(db *database, t *tree) error {
		return errors.Join(db.readMembership(t), db.readAlarms(t), db.readNewest(t))
	})
	if err != nil {
		return Serving{}, err
	}
	if db.newest < token.ModRevision {
		return Serving{}, ErrBehind
	}
	db.token = appliedToken{found: true, value: token.Value, lease: token.Lease,
		main: token.ModRevision}
	return Serving{db, dataDir}, nil
}

// Data is ReadRunning's result for this database. log comes from a later walsurgery.Inspect.
//
// While etcd has a leader, hardly any entry is not applied, but a claim will meet the kinds of
// entries that came before. So a recent applied request that is not understood sets Tail.Bad too.
func (s Serving) Data(log *walsurgery.Log, termAt uint64, site ...string) (failover.Data, error) {
	// A busy etcd may take a snapshot during each read of a large WAL.
	if log.Summary().Snapshot.Index > s.db.applied {
		now, err := stored(s.dataDir, (*database).readMembership)
		if err != nil {
			return failover.Data{Problem: failover.DataUnreadable}, err
		}
		s.db.appliedLater = now.applied
	}
	d, err := dataOf(s.db, log, termAt, site)
	if d.Problem != failover.None {
		return d, err
	}
	d.Snap = min(d.Snap, d.Applied)
	problem, recentErr := checkRecent(log, d.Applied)
	d.Problem = problem
	d.Tail.Bad = d.Tail.Bad || recentErr != nil
	return d, errors.Join(err, recentErr)
}

// TokenIndex is the index of the entry that wrote the token. It is zero if the log no longer has
// that entry, and for the zero Serving.
func (s Serving) TokenIndex(log *walsurgery.Log) (uint64, error) {
	token, _ := s.db.token.decoded() // one that cannot be read has an entry too
	_, index, err := tokenEntry(log, s.db, token.Term)
	return index, err
}

// recentEntries is how many applied entries stand for those that a claim will meet. It bounds the
// time of a read, and how long a single odd request keeps a member from being armed.
const recentEntries = 10_000

// checkRecent runs the reader of the tail over the recent applied requests. What they did to the
// token is in the database already, so only a request that it cannot classify is an error.
func checkRecent(log *walsurgery.Log, applied uint64) (problem failover.Reason, err error) {
	w := walker{key: []byte(pairtoken.Key), put: func(*etcdserverpb.PutRequest) {}, remove: func() {}}
	for e := range log.From(applied - min(applied, recentEntries) + 1) {
		switch {
		case e.Index > applied:
			return failover.None, nil
		case e.Err != nil && !errors.Is(e.Err, walsurgery.ErrUnexpectedFormat):
			return failover.DataUnreadable, fmt.Errorf("read the applied entries: %w", e.Err)
		case e.Kind != walsurgery.KindNormal: // appliedChanges has it
			continue
		}
		if err := w.data(e.Data); err != nil {
			return failover.None, fmt.Errorf("twok does not understand the applied entry %d (%w), "+
				"and would refuse a claim whose log ends with such a request; upgrade twok, or stop "+
				"the client that sends it, and wait until %d more entries follow", e.Index, err,
				recentEntries)
		}
	}
	return failover.None, nil
}

func (db *database) readNewest(t *tree) error {
	return t.each(bucketKey, true, func(e Element) (bool, error) {
		if len(e.Key) >= revisionLen {
			db.newest = int64(binary.BigEndian.Uint64(e.Key))
		}
		return true, nil
	})
}
