package walsurgery

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"go.etcd.io/etcd/client/pkg/v3/fileutil"

	"twok/internal/failpoint"
)

// Steps of ApplyInLastSegment, each named after what has just been done. The steps of Apply, made
// in the copy, come before them.
var (
	stepSegmentAppended = failpoint.Declare("wal/segment/appended") // the append synced and read back
	stepSegmentRenamed  = failpoint.Declare("wal/segment/renamed")  // the copy has the segment's name
)

// segmentCopy is the file in which ApplyInLastSegment appends. etcd passes over names with ".tmp".
const segmentCopy = "append.tmp"

// ApplyInLastSegment is Apply in one step, for a WAL that ApplyStaged cannot exchange (P18). The
// append is made in a copy of the last segment, which is then renamed over that segment. It cannot
// change the member ID, because every segment holds that.
//
// After an error, or a kill, the log is as it was or has the whole append. Settle removes a copy
// that a kill has left. The Log itself is good for nothing but Close after an error.
//
// Errors: ErrStalePlan and ErrClosed (nothing was written), ErrCorrupt, or of the file system.
func (l *Log) ApplyInLastSegment(p Plan) error {
	fail := func(err error) error {
		return fmt.Errorf("append to a copy of the last segment of WAL %s: %w", l.dir, err)
	}
	switch {
	case l.lock == nil || l.done:
		return fail(ErrClosed)
	case !l.madeFrom(p), p.Owner != l.sum.Metadata:
		return fail(ErrStalePlan)
	}
	l.done = true
	if err := l.replaceLastSegment(p); err != nil {
		return fail(errors.Join(err, removeSegmentCopy(l.dir)))
	}
	return nil
}

func (l *Log) replaceLastSegment(p Plan) error {
	segment := filepath.Join(l.dir, l.s.segs[l.s.cur].name)
	copied := filepath.Join(l.dir, segmentCopy)
	if err := removeSegmentCopy(l.dir); err != nil {
		return err
	}
	if err := l.continueInCopy(segment, copied); err != nil {
		return err
	}
	if err := l.save(p); err != nil {
		return err
	}
	if err := l.readBack(p); err != nil {
		return err
	}
	if err := failpoint.Hit(stepSegmentAppended); err != nil {
		return err
	}
	if err := os.Rename(copied, segment); err != nil {
		return err
	}
	if err := failpoint.Hit(stepSegmentRenamed); err != nil {
		return err
	}
	return SyncDir(l.dir)
}

// continueInCopy copies the last segment, and makes the Log read and write that copy. The copy is
// locked like a segment, so that etcd stays out after the rename.
func (l *Log) continueInCopy(segment, copied string) error {
	f, err := fileutil.TryLockFile(copied, os.O_RDWR|os.O_CREATE|os.O_EXCL, fileutil.PrivateFileMode)
	if err != nil {
		return err
	}
	l.lock = append(l.lock, f)
	if err := copyPermissions(copied, segment); err != nil {
		return err
	}
	tail := &l.s.segs[l.s.cur]
	if err := fileutil.Preallocate(f.File, tail.size, true); err != nil {
		return err
	}
	content := io.NewSectionReader(tail.f, 0, l.s.off)
	if _, err := io.Copy(io.NewOffsetWriter(f, 0), content); err != nil {
		return err
	}
	if err := f.Sync(); err != nil {
		return err
	}
	reader, err := os.Open(copied)
	if err != nil {
		return err
	}
	replaced := tail.f
	tail.f = reader
	return replaced.Close()
}

func removeSegmentCopy(walDir string) error {
	err := os.Remove(filepath.Join(walDir, segmentCopy))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("remove the unfinished copy of a segment: %w", err)
	}
	return nil
}
