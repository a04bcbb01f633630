package member

import (
	"errors"
	"os"
	"path/filepath"

	"go.uber.org/zap"
	"golang.org/x/sys/unix"

	"twok/internal/etcd/membership"
	"twok/walsurgery"
)

// Origin says whether an etcd on these data would be a cluster of one member (P38).
type Origin struct {
	Lone bool // it is the only voter
	// FoundedByLog says that the log has never had another member, whatever the database lists. The
	// database of a new cluster has no member yet, and etcdctl 3.4 restores one with the old members.
	FoundedByLog bool
	Restored     bool // from a snapshot, as a cluster of one
	Unwritten    bool // the log has no entry yet, so the answer may change
}

// restoredAlone is the snapshot file of a restore with one member: term 1, index 1. etcd itself
// takes no snapshot in term 1, because the first leader is elected in term 2.
const restoredAlone = "0000000000000001-0000000000000001.snap"

// ReadOrigin needs no lock. It reads the log only where the database cannot answer. mayLag says
// that the log may hold a removal which the database lacks. With an error the result is incomplete.
func ReadOrigin(dataDir string, self uint64, mayLag bool) (o Origin, err error) {
	stored, dbErr := StoredMembership(dataDir)
	voters := membership.VotersOf(stored.Members)
	o.Lone = voters.Count == 1 && voters.IDs[0] == self
	_, statErr := os.Stat(filepath.Join(dataDir, "member", "snap", restoredAlone))
	o.Restored = statErr == nil
	walDir := filepath.Join(dataDir, "member", "wal")
	newest, err := walsurgery.NewestSegment(walDir)
	mayBeNew := newest == 0 && (o.Restored || len(stored.Members) == 0)
	if err != nil || !mayBeNew && (o.Lone || !mayLag) {
		return o, err
	}
	log, err := walsurgery.Inspect(zap.NewNop(), walDir)
	if err != nil {
		return o, err
	}
	defer func() { err = errors.Join(err, log.Close()) }()
	o.Unwritten = log.Summary().Last.Index == 0
	changes, err := Changes(log)
	if err != nil {
		return o, err
	}
	o.FoundedByLog = len(changes) == 1 && changes[0].Index == 1 && changes[0].ID == self
	o.Lone = o.Lone || o.FoundedByLog
	if o.Lone || !mayLag {
		return o, nil
	}
	data, err := stored.Survey(log)
	o.Lone = data.Confs.Alone
	return o, errors.Join(dbErr, err)
}

// UsedSinceRestore says whether a cluster that is FoundedByLog is not plainly new any more (P23).
func UsedSinceRestore(dataDir string) bool {
	stored, err := StoredMembership(dataDir)
	return err == nil && stored.Applied > newClusterRevisions
}

// WALIdentity changes when another WAL directory takes the place of the present one. It is zero
// while there is none.
type WALIdentity struct {
	inode   uint64
	created unix.StatxTimestamp // a file system gives a deleted directory's inode to the next one
}

// IdentifyWAL returns the identity of a data directory's WAL.
func IdentifyWAL(dataDir string) WALIdentity {
	var st unix.Statx_t
	dir := filepath.Join(dataDir, "member", "wal")
	if unix.Statx(unix.AT_FDCWD, dir, 0, unix.STATX_INO|unix.STATX_BTIME, &st) != nil {
		return WALIdentity{}
	}
	return WALIdentity{st.Ino, st.Btime}
}
