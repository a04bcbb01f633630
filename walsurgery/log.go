package walsurgery

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"os"
	"path/filepath"
	"slices"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"twok/internal/failpoint"
)

// Steps of Open's repair of a torn tail.
var (
	stepRepairCopied = failpoint.Declare("wal/repair/copied") // the broken segment's copy is synced
	stepRepairCut    = failpoint.Declare("wal/repair/cut")    // the segment is cut, not yet synced
)

// inspectAttempts bounds how often Inspect reads again: beside a running etcd a
// segment can be purged, or a page be half written, at the wrong moment.
const inspectAttempts = 4

// Log is a WAL that was read to its end. Its methods are not safe for concurrent use.
type Log struct {
	lg   *zap.Logger
	dir  string
	s    *scan
	sum  Summary
	lock segmentLocks // nil: read only
	done bool         // Apply was called, Close is all that is left
}

// Inspect reads the log in walDir. It creates, repairs, locks and changes
// nothing and may run beside a living etcd, where it sees a prefix of what etcd
// has handed to the kernel; it reads everything, so it does not belong into a
// poll loop (half a second for 24 MB). The files stay open until Close.
//
// Errors: ErrNoWAL, ErrCorrupt, ErrUnexpectedFormat, or of the file system.
func Inspect(lg *zap.Logger, walDir string) (l *Log, err error) {
	defer guard("inspect WAL", walDir, &err)
	for attempt := 1; ; attempt++ {
		var s *scan
		s, err = scanDir(walDir)
		if err == nil {
			// Beside a running etcd, data behind the end are new writes, not damage.
			if locked, lerr := Locked(walDir); lerr == nil && !locked {
				if err := s.checkBeyond(); err != nil {
					s.close()
					return nil, err
				}
			}
			return &Log{lg: nonFatal(lg), dir: walDir, s: s, sum: s.summary()}, nil
		}
		passing := errors.Is(err, ErrCorrupt) ||
			errors.Is(err, fs.ErrNotExist) && !errors.Is(err, ErrNoWAL)
		if !passing || attempt == inspectAttempts {
			return nil, err
		}
		if locked, lerr := Locked(walDir); lerr == nil && !locked {
			return nil, err // nobody writes: it will not change
		}
		time.Sleep(20 * time.Millisecond)
	}
}

// Refresh reads what a running etcd has written since Inspect, or since the last call. Unlike
// Inspect it expects an etcd that writes nothing just now: a torn end, or data behind the end, are
// ErrCorrupt. After an error the Log is good for nothing but Close.
func (l *Log) Refresh() (err error) {
	defer guard("read WAL", l.dir, &err)
	if l.lock != nil {
		return nil // nobody else can write
	}
	if !l.s.resume() {
		s, err := scanDir(l.dir)
		if err != nil {
			return err
		}
		l.s.close()
		l.s = s
	}
	l.sum = l.s.summary()
	if l.sum.Torn {
		return fmt.Errorf("read WAL %s: %w", l.dir, corrupt("%s", l.sum.TornAt))
	}
	return l.s.checkBeyond()
}

// Open reads the log in walDir and takes etcd's own WAL lock on it, until Close.
// A torn tail is cut off once, as etcd does when it starts: the segment is
// copied to "<segment>.broken" first. Otherwise nothing is changed.
//
// Errors: ErrLocked, ErrNoWAL, ErrNoSpace (less than 128 MB free), ErrCorrupt,
// ErrUnexpectedFormat, or of the file system.
func Open(lg *zap.Logger, walDir string) (l *Log, err error) { return Reopen(lg, walDir, nil) }

// Reopen is Open for a log that Inspect has read, perhaps beside a running etcd. It reads only what
// was written since. seen is closed in any case. If seen is nil, the whole log is read.
func Reopen(lg *zap.Logger, walDir string, seen *Log) (l *Log, err error) {
	defer guard("open WAL", walDir, &err)
	lg = nonFatal(lg)
	if seen != nil {
		defer func() {
			if l == nil || l.s != seen.s {
				seen.s.close()
			}
		}()
	}
	locks, err := lockSegments(walDir)
	if err != nil {
		return nil, err
	}
	defer func() {
		if l == nil {
			locks.release()
		}
	}()
	if err := SpaceFor(walDir, reserve); err != nil {
		return nil, err
	}
	var s *scan
	known := seen != nil && seen.dir == walDir && seen.s.resume()
	if known {
		s = seen.s
	} else {
		s, err = scanDir(walDir)
		if err != nil {
			return nil, err
		}
	}
	defer func() {
		if l == nil {
			s.close()
		}
	}()
	if err := s.checkBeyond(); err != nil {
		return nil, err
	}
	if s.mustRepair() {
		repaired, err := repair(lg, s, locks[len(locks)-1].File)
		if err != nil {
			return nil, err
		}
		s = repaired
	}
	if !known {
		if err := s.sameAsEtcd(lg); err != nil {
			return nil, err
		}
	}
	return &Log{lg: lg, dir: walDir, s: s, sum: s.summary(), lock: locks}, nil
}

// mustRepair: the end is torn, or would be after an append: if the space behind the log is no
// multiple of 8, what is left of it looks like an incomplete frame header.
func (s *scan) mustRepair() bool {
	return s.torn != nil || (s.segs[len(s.segs)-1].size-s.off)%frameHeader != 0
}

// repair cuts off the torn tail of the last segment, keeping the whole segment as a copy, and reads
// the log again. The caller has locked the segments, f is the last one.
func repair(lg *zap.Logger, s *scan, f *os.File) (*scan, error) {
	s.close()
	copied, err := copyAside(f.Name())
	if err != nil {
		return nil, fmt.Errorf("repair WAL %s: keep the broken segment: %w", s.dir, err)
	}
	if err := adoptOwner(s.dir); err != nil {
		return nil, err
	}
	if err := failpoint.Hit(stepRepairCopied); err != nil {
		return nil, err
	}
	if err := f.Truncate(s.off); err != nil {
		return nil, fmt.Errorf("repair WAL %s: %w", s.dir, err)
	}
	if err := failpoint.Hit(stepRepairCut); err != nil {
		return nil, err
	}
	if err := f.Sync(); err != nil {
		return nil, fmt.Errorf("repair WAL %s: %w", s.dir, err)
	}
	lg.Info("truncated a torn write at the end of the WAL", zap.String("segment", f.Name()),
		zap.Int64("offset", s.off), zap.String("kept", copied), zap.Error(s.torn))
	again, err := scanDir(s.dir)
	if err == nil && again.mustRepair() {
		again.close()
		return nil, fmt.Errorf("repair WAL %s: %w", s.dir, corrupt("still torn after the repair"))
	}
	return again, err
}

// copyAside copies name to name.broken, or name.broken.N where that exists, and
// syncs copy and directory.
func copyAside(name string) (string, error) {
	src, err := os.Open(name)
	if err != nil {
		return "", err
	}
	defer src.Close()
	to := name + ".broken"
	for n := 1; ; n++ {
		dst, err := os.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
		if errors.Is(err, fs.ErrExist) {
			to = fmt.Sprintf("%s.broken.%d", name, n)
			continue
		}
		if err != nil {
			return "", err
		}
		_, err = io.Copy(dst, src)
		if err == nil {
			err = dst.Sync()
		}
		if err := errors.Join(err, dst.Close()); err != nil {
			return "", err
		}
		return to, SyncDir(filepath.Dir(name))
	}
}

// Summary describes the log as it was when it was read, or after Apply.
func (l *Log) Summary() Summary {
	s := l.sum
	s.Voters, s.Learners = slices.Clone(s.Voters), slices.Clone(s.Learners)
	s.Snapshots = slices.Clone(s.Snapshots)
	return s
}

// Entries gives all entries from Summary.First to the end of the log, oldest first: those before
// Summary.Snapshot too, as far back as the segments reach. Each is read again from disk and
// verified together with its neighbours; those that fail come as KindOther with Err set, and
// callers deny on them.
func (l *Log) Entries() iter.Seq[Entry] { return l.From(0) }

// From is Entries from the given index on.
func (l *Log) From(index uint64) iter.Seq[Entry] {
	return l.s.entries(index, func(EntryKind) bool { return true })
}

// Changes is Entries without those of KindNormal: every membership change in the
// log, and whatever else is not a plain request. No other entry is read.
func (l *Log) Changes() iter.Seq[Entry] {
	return l.s.entries(0, func(k EntryKind) bool { return k != KindNormal })
}

// Term returns the term of the entry at index, or of the snapshot there; false
// if the log no longer or not yet reaches it.
func (l *Log) Term(index uint64) (uint64, bool) {
	if t, ok := l.s.ents.term(index); ok {
		return t, true
	}
	for _, p := range l.sum.Snapshots {
		if p.Index == index && index > 0 {
			return p.Term, true
		}
	}
	return 0, false
}

// Close releases the files and, after Open, the lock. It may be called twice.
func (l *Log) Close() error {
	l.s.close()
	l.lock.release()
	l.lock = nil
	return nil
}

// nonFatal returns a logger under which etcd's code cannot end the process.
func nonFatal(lg *zap.Logger) *zap.Logger {
	if lg == nil {
		lg = zap.NewNop()
	}
	return lg.WithOptions(zap.WithFatalHook(zapcore.WriteThenPanic))
}

// guard turns a panic of etcd's code, or of ours, into an error.
func guard(op, object string, err *error) {
	if r := recover(); r != nil {
		*err = fmt.Errorf("%s %s: %w", op, object, unexpected("the storage code aborted: %v", r))
	}
}
