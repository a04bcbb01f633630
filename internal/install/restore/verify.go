package restore

import (
	"context"
	"errors"
	"fmt"
	"os"

	"go.etcd.io/etcd/etcdutl/v3/snapshot"
	"go.uber.org/zap"

	"twok/arbiter"
	"twok/internal/pair/backup"
)

// Verified is a backup that can be restored.
type Verified struct {
	Content
	Keys  int   `json:"keys"`
	Bytes int64 `json:"bytes"` // of the database
}

// Verify makes the database of a backup in dir, and checks its pages and its keys. The file has no
// name, so nothing is left of it however the process ends. own is zero if it is not known.
func Verify(ctx context.Context, from Source, own arbiter.Record,
	dir string) (v Verified, err error) {
	c, err := from.resolve(ctx, own)
	if err != nil {
		return v, err
	}
	f, err := os.CreateTemp(dir, "twok-verify-")
	if err != nil {
		return v, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	if err := os.Remove(f.Name()); err != nil {
		return v, err
	}
	v.Content, err = c.fill(ctx, f, dir)
	if err != nil {
		return v, err
	}
	status, err := snapshot.NewV3(zap.NewNop()).Status(pathOf(f))
	if err != nil {
		return v, fmt.Errorf("the database in %s: %w: %w", v.Snapshot, backup.ErrDamaged, err)
	}
	v.Keys = status.TotalKey
	v.Bytes = status.TotalSize
	return v, nil
}

// pathOf leads to an open file, whatever has become of its name.
func pathOf(f *os.File) string { return fmt.Sprintf("/proc/self/fd/%d", f.Fd()) }
