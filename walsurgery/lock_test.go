package walsurgery

import (
	"path/filepath"
	"testing"

	"go.uber.org/zap"
	"golang.org/x/sys/unix"
)

// A child has copies of its parent's descriptors between fork and exec.
func TestLockEndsAlthoughAChildHasItsDescriptor(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "wal")
	if err := CreateEmpty(zap.NewNop(), dir, Metadata{MemberID: 1, ClusterID: 2}); err != nil {
		t.Fatal(err)
	}
	locks, err := lockSegments(dir)
	if err != nil {
		t.Fatal(err)
	}
	inherited, err := unix.FcntlInt(locks[0].Fd(), unix.F_DUPFD_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(inherited)
	locks.release()
	if locked, err := Locked(dir); locked || err != nil {
		t.Errorf("after the release the WAL is locked: %v, %v", locked, err)
	}
}
