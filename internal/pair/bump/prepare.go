package bump

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"go.uber.org/zap"

	"twok/internal/failpoint"
	"twok/internal/pair/member"
	"twok/internal/pair/replay"
	"twok/walsurgery"
)

// Steps of Prepare, each named after what has just been done.
var (
	stepCopied   = failpoint.Declare("bump/prepare/copied")   // the database, under its work name
	stepSnapshot = failpoint.Declare("bump/prepare/snapshot") // the .snap file is durable
	stepDatabase = failpoint.Declare("bump/prepare/database") // the .snap.db file is durable
)

// ErrUnsupported means that the member has data which the bump would lose, because only its own
// etcd can apply them. The claim can be made without the bump.
var ErrUnsupported = errors.New("the revision cannot be bumped")

// The names of the two files while they are written. An etcd that starts removes files whose names
// begin with "tmp" or "db.tmp", before it waits for the lock.
const (
	workDatabase = "twok-bump-db.tmp"
	workSnapshot = "twok-bump-snap.tmp"
)

func snapDir(dataDir string) string { return filepath.Dir(member.DBPath(dataDir)) }

// snapshotDB is where etcd looks for the database of a snapshot.
func snapshotDB(dataDir string, index uint64) string {
	return filepath.Join(snapDir(dataDir), fmt.Sprintf("%016x.snap.db", index))
}

// CheckSpace says whether there is room for the copy of the database, and for reserve bytes more.
// The caller holds the locks. Errors: walsurgery.ErrNoSpace; of reading the database.
func CheckSpace(dataDir string, log *walsurgery.Log, reserve uint64) error {
	st, err := os.Stat(member.DBPath(dataDir))
	if err != nil {
		return err
	}
	applied, err := appliedIndexOf(dataDir)
	if err != nil {
		return err
	}
	requests := int64(0)
	for e := range log.From(applied + 1) {
		requests += int64(len(e.Data))
	}
	return walsurgery.SpaceFor(snapDir(dataDir), replay.Space(st.Size(), requests)+reserve)
}

func appliedIndexOf(dataDir string) (uint64, error) {
	db, err := member.OpenDB(member.DBPath(dataDir))
	if err != nil {
		return 0, err
	}
	applied, err := db.Applied()
	return applied, errors.Join(err, db.Close())
}

// Recovery fills an empty file with a database that is newer than the member's log, and says up to
// which entry. If it returns nil, the file is still empty.
type Recovery func(*os.File) (*Copied, error)

// Prepare writes the files of the plan's snapshot. They have no effect until the plan is applied.
// The caller holds the locks, and calls [Settle] afterwards, whatever the outcome of this call and
// of the append. recovery may be nil.
//
// Errors: ErrUnsupported, member.ErrDatabase, member.ErrInconsistent, or of the file system.
func Prepare(lg *zap.Logger, dataDir string, log *walsurgery.Log, plan walsurgery.Plan,
	claim Claim, recovery Recovery) (Bump, error) {
	b, err := prepare(lg, dataDir, log, plan, claim, recovery)
	if err != nil {
		return Bump{}, fmt.Errorf("prepare the database of the forced claim in %s: %w", dataDir, err)
	}
	return b, nil
}

func prepare(lg *zap.Logger, dataDir string, log *walsurgery.Log, plan walsurgery.Plan,
	claim Claim, recovery Recovery) (b Bump, err error) {
	if err := checkNoV2Data(dataDir, log); err != nil {
		return b, err
	}
	if err := removeUnused(dataDir, log.Summary()); err != nil {
		return b, err
	}
	dir := snapDir(dataDir)
	var members []byte
	err = create(filepath.Join(dir, workDatabase), func(f *os.File) (err error) {
		b, members, err = writeDatabase(lg, dataDir, f, log, plan, claim, recovery)
		return err
	})
	if err != nil {
		return b, err
	}
	if err := failpoint.Hit(stepCopied); err != nil {
		return b, err
	}
	name, content, err := plan.SnapshotFile(members)
	if err != nil {
		return b, err
	}
	err = create(filepath.Join(dir, workSnapshot), func(f *os.File) error {
		_, err := f.Write(content)
		return err
	})
	if err != nil {
		return b, err
	}
	// The .snap file comes first, because removeUnused finds the database by it.
	if err := rename(filepath.Join(dir, workSnapshot), filepath.Join(dir, name)); err != nil {
		return b, err
	}
	if err := failpoint.Hit(stepSnapshot); err != nil {
		return b, err
	}
	err = rename(filepath.Join(dir, workDatabase), snapshotDB(dataDir, plan.End.Index))
	if err != nil {
		return b, err
	}
	return b, failpoint.Hit(stepDatabase)
}

// writeDatabase fills an empty file with the database as of the end of the append. members is the
// data of the snapshot file.
func writeDatabase(lg *zap.Logger, dataDir string, f *os.File, log *walsurgery.Log,
	plan walsurgery.Plan, claim Claim, recovery Recovery) (b Bump, members []byte, err error) {
	src, err := member.OpenDB(member.DBPath(dataDir))
	if err != nil {
		return b, nil, err
	}
	defer func() { err = errors.Join(err, src.Close()) }()
	applied, err := src.Applied()
	if err != nil {
		return b, nil, err
	}
	// Not by its name, under which whoever owns the directory could have put a link by now.
	path := fmt.Sprintf("/proc/self/fd/%d", f.Fd())
	var copied *Copied
	if recovery != nil {
		copied, err = recovery(f)
		if err != nil {
			return b, nil, err
		}
	}
	finish := func(c *replay.Copy) (err error) {
		if err := leaveAlone(c.Cluster, log, applied, plan); err != nil {
			return err
		}
		members, err = v2Store(c.Cluster)
		if err != nil {
			return err
		}
		markApplied(c, plan)
		b, err = raise(lg, c, claim, plan.End, copied)
		return err
	}
	if copied != nil {
		err = replay.OnFile(path, src, finish)
		return b, members, err
	}
	err = replay.OnCopy(src, path, func(c *replay.Copy) error {
		if err := applyRequests(c, log, applied); err != nil {
			return err
		}
		return finish(c)
	})
	return b, members, err
}

// create makes a file for etcd's user, has it filled, and syncs it.
func create(path string, fill func(*os.File) error) error {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	if err := fill(f); err != nil {
		return errors.Join(err, f.Close())
	}
	return errors.Join(member.GiveToOwner(f), f.Sync(), f.Close())
}

func rename(from, to string) error {
	if err := os.Rename(from, to); err != nil {
		return err
	}
	return walsurgery.SyncDir(filepath.Dir(to))
}
