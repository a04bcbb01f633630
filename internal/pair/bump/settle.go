package bump

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	etcdprocess "twok/internal/etcd/process"
	"twok/internal/failpoint"
	"twok/internal/pair/member"
	"twok/internal/pair/snapfile"
	"twok/walsurgery"
)

// stepReplaced: the bumped database has the database's name, and no etcd was evicted yet.
var stepReplaced = failpoint.Declare("bump/settle/replaced")

// Settle finishes what Prepare began, also after a kill. If the log has the snapshot, the bumped
// database replaces the old one, and lock becomes its lock. Otherwise the prepared files are
// removed. The caller holds the locks. After an error etcd may start all the same.
func Settle(ctx context.Context, dataDir string, lock *member.Lock, log walsurgery.Summary) error {
	err := errors.Join(removeUnused(dataDir, log), install(ctx, dataDir, lock, log))
	if err != nil {
		return fmt.Errorf("settle the database of a forced claim in %s: %w", dataDir, err)
	}
	return nil
}

func install(ctx context.Context, dataDir string, lock *member.Lock, log walsurgery.Summary) error {
	waiting, err := AwaitsInstall(dataDir, log)
	if err != nil || !waiting {
		return err
	}
	replaced, err := lock.Replace(snapshotDB(dataDir, log.Snapshot.Index))
	if replaced == nil {
		return err
	}
	err = errors.Join(err, failpoint.Hit(stepReplaced))
	// An etcd that waits for the replaced database would panic, because the snapshot's is gone.
	dev, ino := replaced.Inode()
	return errors.Join(err, etcdprocess.Evict(ctx, dev, ino), replaced.Release())
}

// AwaitsInstall says whether the database is behind a snapshot of Prepare. A snapshot that a leader
// has sent has that leader as a voter, and is left to etcd.
func AwaitsInstall(dataDir string, log walsurgery.Summary) (bool, error) {
	if !slices.Equal(log.Voters, []uint64{log.MemberID}) {
		return false, nil
	}
	_, err := os.Lstat(snapshotDB(dataDir, log.Snapshot.Index))
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	applied, err := appliedIndexOf(dataDir)
	return err == nil && applied < log.Snapshot.Index, err
}

// removeUnused removes the files of each Prepare whose append was not made. They take space, and
// etcd would keep them in place of its own snapshots, because it purges those of the lowest terms.
func removeUnused(dataDir string, log walsurgery.Summary) error {
	files, err := snapfile.List(dataDir)
	if err != nil {
		return err
	}
	// A snapshot that etcd has taken itself is of a term that the log has reached.
	files = slices.DeleteFunc(files, func(f snapfile.File) bool {
		hex, _, _ := strings.Cut(filepath.Base(f.Path), "-")
		term, err := strconv.ParseUint(hex, 16, 64)
		return err != nil || term <= log.Term
	})
	snapshots, err := snapfile.Read(files)
	if err != nil {
		return err
	}
	dir := snapDir(dataDir)
	unused := []string{filepath.Join(dir, workDatabase), filepath.Join(dir, workSnapshot)}
	for _, s := range snapshots {
		// One that etcd has received has two members at least.
		if len(s.Raft.Voters)+len(s.Raft.Learners) == 1 {
			unused = append(unused, snapshotDB(dataDir, s.Index), s.Path)
		}
	}
	for _, path := range unused {
		if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}
