package member

import (
	"fmt"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"
)

// A cluster is plainly new if it has no key, or if it is within both of these limits (P23). A
// kube-apiserver writes some hundred objects into an empty etcd in its first seconds. What a
// restore has brought along does not count, and nor does the time until its first start.
const (
	newClusterRevisions = 1000
	newClusterAge       = 10 * time.Minute
)

// inUse says whether a cluster of one member, which served until then, is not plainly new. After an
// error it counts as in use.
func (db *database) inUse(dataDir string, until time.Time) (bool, error) {
	if restored := uint64(db.newest) > db.applied+1; restored { // an entry adds one at most
		return db.applied > newClusterRevisions, nil
	}
	if db.revisions == 0 || db.revisions > newClusterRevisions {
		return db.revisions > 0, nil
	}
	created, err := CreatedAt(dataDir)
	return err != nil || until.Sub(created) > newClusterAge, err
}

// CreatedAt is when the member's data were made, or last changed if that is earlier, as after a
// copy, or if the file system keeps no creation time.
func CreatedAt(dataDir string) (time.Time, error) {
	dir := filepath.Join(dataDir, "member", "snap")
	var st unix.Statx_t
	if err := unix.Statx(unix.AT_FDCWD, dir, 0, unix.STATX_BTIME|unix.STATX_MTIME, &st); err != nil {
		return time.Time{}, fmt.Errorf("the age of %s: %w", dir, err)
	}
	at := st.Mtime
	if st.Mask&unix.STATX_BTIME != 0 && st.Btime.Sec < at.Sec {
		at = st.Btime
	}
	return time.Unix(at.Sec, 0), nil
}
