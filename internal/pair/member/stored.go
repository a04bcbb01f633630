package member

import (
	"errors"
	"fmt"
	"time"

	etcdapi "twok/internal/etcd/api"
)

// ErrBusy means that the database of a running etcd could not be read just now.
var ErrBusy = errors.New("it changed during each attempt")

// storedAttempts bounds how often StoredMembers begins anew. etcd commits ten times a second while
// it is written to, and one reading takes less than a millisecond.
const storedAttempts = 20

// StoredMembers reads the member list that a claim would find in the database (P5), beside a
// running etcd: without a lock, and without a change. An etcd that has just applied a change writes
// it within a tenth of a second.
//
// bbolt never writes to a page that its newest transaction uses, nor to one that the transaction
// before used. What was read is therefore of one moment if no transaction was committed meanwhile.
//
// Errors: fs.ErrNotExist without a database; ErrBusy; ErrDatabase.
func StoredMembers(dataDir string) ([]etcdapi.Member, error) {
	db, err := stored(dataDir, (*database).readMembers)
	return db.members, err
}

// OnlyEver says whether the database never had another member than this one, and if so, whether
// that cluster is in use by now. It reads as StoredMembers does.
func OnlyEver(dataDir string, id uint64, now time.Time) (only, inUse bool, err error) {
	db, err := stored(dataDir, (*database).readMembership)
	if !db.onlyEver(id) {
		return false, false, err
	}
	inUse, err = db.inUse(dataDir, now)
	return true, inUse, err
}

// stored reads as much of the database as read does, as of one transaction.
func stored(dataDir string, read func(*database, *tree) error) (db database, err error) {
	d, err := OpenDB(DBPath(dataDir))
	if err != nil {
		return db, err
	}
	defer d.Close()
	err = d.readConsistently(storedAttempts, func() error {
		db = database{}
		return read(&db, d.t)
	})
	if err != nil {
		return database{}, err
	}
	return db, nil
}

// readConsistently repeats read until no transaction was committed while it ran.
func (d *DBFile) readConsistently(attempts int, read func() error) error {
	for range attempts {
		if err := d.open(); err != nil {
			return damaged(d.f.Name(), err)
		}
		tx := d.tx
		err := read()
		if d.open() == nil && d.tx == tx {
			return damaged(d.f.Name(), err)
		}
	}
	return fmt.Errorf("read database %s: %w", d.f.Name(), ErrBusy)
}
