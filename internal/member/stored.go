package member

import (
	"fmt"

	"twok/internal/etcdapi"
)

// storedTries bounds how often StoredMembers begins anew. etcd commits ten times a second while it
// is written to, and one reading takes less than a millisecond.
const storedTries = 20

// StoredMembers reads the member list that a claim would find in the database (P5), beside a
// running etcd: without a lock, and without a change. An etcd that was just told of a change writes
// it within a tenth of a second.
//
// bbolt never writes to a page that its newest transaction uses, nor to one that the transaction
// before used. What was read is therefore of one moment if no transaction was committed meanwhile.
//
// Errors: fs.ErrNotExist without a database; ErrDatabase.
func StoredMembers(dataDir string) (ms []etcdapi.Member, err error) {
	for range storedTries {
		var again bool
		if ms, again, err = storedMembers(DBPath(dataDir)); !again {
			break
		}
	}
	return ms, err
}

func storedMembers(path string) (ms []etcdapi.Member, again bool, err error) {
	d, err := OpenDB(path)
	if err != nil {
		return nil, false, err
	}
	defer d.Close()
	var db database
	d.t.left = 8 * d.t.pages
	err = d.t.each(bucketMembers, false, db.member)
	now := DBFile{path: path, f: d.f}
	if nerr := now.open(); nerr != nil || now.tx != d.tx {
		return nil, true,
			fmt.Errorf("read database %s: %w: it changed during each attempt", path, ErrDatabase)
	}
	if err != nil {
		return nil, false, d.damaged(err)
	}
	return db.members, false, nil
}
