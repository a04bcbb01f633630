package member

import (
	"encoding/binary"
	"errors"
)

// Checkpoint is how far a database has come: the last entry that it has applied, and the revision
// after that entry. etcd's status cannot say that, because it reads them at different moments.
type Checkpoint struct {
	Index, Term uint64
	Revision    int64
}

// ReadCheckpoint reads beside a running etcd, as StoredMembers does, and with its errors.
func ReadCheckpoint(dataDir string) (at Checkpoint, err error) {
	_, err = stored(dataDir, func(_ *database, t *tree) (err error) {
		at, err = readCheckpoint(t)
		return err
	})
	return at, err
}

// Checkpoint is that of a database that nobody uses.
func (d *DBFile) Checkpoint() (Checkpoint, error) {
	at, err := readCheckpoint(d.t)
	return at, d.orEmpty(err)
}

func readCheckpoint(t *tree) (at Checkpoint, err error) {
	var db database
	err = t.each(bucketMeta, false, func(e Element) (bool, error) {
		if string(e.Key) != keyTerm {
			return false, nil
		}
		v, err := e.Head(8)
		if len(v) == 8 {
			at.Term = binary.BigEndian.Uint64(v)
		}
		return true, err
	})
	p, progressErr := readProgress(t)
	err = errors.Join(err, progressErr, db.readApplied(t))
	at.Index = db.applied
	// A compaction may have removed the newest revision, and an empty etcd is at revision 1.
	at.Revision = max(p.newest, p.scheduled, p.finished, 1)
	return at, err
}
