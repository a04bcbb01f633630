package member

import (
	"encoding/binary"
	"errors"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"twok/internal/pair/failover"
	"twok/walsurgery"
)

// ErrBehind means that etcd has not written the token into its database file yet.
var ErrBehind = errors.New("the database file does not have the pair token yet")

// Serving is the database of an etcd that takes writes, as of one of its transactions.
type Serving struct{ db database }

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
	return Serving{db}, nil
}

// Data is ReadRunning's result for this database. log comes from a later walsurgery.Inspect.
func (s Serving) Data(log *walsurgery.Log, termAt uint64, site ...string) (failover.Data, error) {
	return dataOf(s.db, log, termAt, site)
}

func (db *database) readNewest(t *tree) error {
	return t.each(bucketKey, true, func(e Element) (bool, error) {
		if len(e.Key) >= revisionLen {
			db.newest = int64(binary.BigEndian.Uint64(e.Key))
		}
		return true, nil
	})
}
