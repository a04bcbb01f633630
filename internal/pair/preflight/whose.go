package preflight

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	etcdprocess "twok/internal/etcd/process"
	"twok/walsurgery"
)

// FindDataDir finds the data directory of a member whose etcd runs on this machine, by the database
// that the process has open. Empty: no such process can be seen from here, or the directory is this
// one.
func FindDataDir(memberID uint64, this string) string {
	const db = "/member/snap/db"
	files, err := filepath.Glob("/proc/[0-9]*/fd/*")
	if err != nil || memberID == 0 {
		return ""
	}
	var seen []string
	for _, f := range files {
		name, err := os.Readlink(f) // a process may have ended, or be somebody else's
		dir, ok := strings.CutSuffix(name, db)
		if err != nil || !ok || slices.Contains(seen, dir) {
			continue
		}
		seen = append(seen, dir)
		md, err := walsurgery.ReadMetadata(filepath.Join(dir, "member", "wal"))
		if err == nil && md.MemberID == memberID {
			if etcdprocess.SamePath(dir, this) {
				return ""
			}
			return dir
		}
	}
	return ""
}
