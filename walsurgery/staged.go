package walsurgery

import (
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"

	"go.uber.org/zap"
	"golang.org/x/sys/unix"

	"twok/internal/failpoint"
)

// Steps of ApplyStaged, each named after what has just been done. The steps of Apply, made in the
// copy, come between "segment" and "appended".
var (
	stepStagedBegin     = failpoint.Declare("wal/staged/begin")     // leftovers settled, locks taken
	stepStagedSegment   = failpoint.Declare("wal/staged/segment")   // one segment copied and synced
	stepStagedAppended  = failpoint.Declare("wal/staged/appended")  // the append synced and read back
	stepStagedExchanged = failpoint.Declare("wal/staged/exchanged") // the copy has the WAL's name
	stepStagedAside     = failpoint.Declare("wal/staged/aside")     // the old log is set aside
)

// appendInfix names the copy in which ApplyStaged appends: "<wal>.append-<term>".
const appendInfix = ".append-"

// As plans the append under another member ID: the new ID of a removed member (P18). ApplyStaged
// gives the log that ID in the same step. Apply refuses such a plan.
func As(id uint64) PlanOption {
	return func(p *Plan) { p.Owner.MemberID = id }
}

// ApplyStaged is Apply in one step (P18): the log is copied to "<wal>.append-<term>", under the
// plan's member ID, the append is made and synced in the copy and read back, and the copy is
// exchanged with the WAL. So under the WAL's name stands the log as it was, or the one with the
// whole append, at every instant. The old log becomes "<wal>.before-<old ID>" (or ….N where that
// exists), whose path is returned. The caller holds the flock of member/snap/db: this Log's lock is
// given back before the copy is made. It needs room for the WAL and 128 MB (CheckSpace).
//
// After an error, or a kill, before the exchange the log is as it was; an unfinished copy is
// removed by the next ApplyStaged, or by Settle. An error after the exchange says so. The Log
// itself is good for nothing but Close in any case; Open shows the new one.
//
// Errors: ErrStalePlan, ErrClosed, ErrLocked, ErrNoSpace, ErrCannotExchange, ErrCorrupt, or of the
// file system.
func (l *Log) ApplyStaged(p Plan) (aside string, err error) {
	walDir := filepath.Clean(l.dir)
	defer guard("append to WAL", walDir, &err)
	fail := func(err error) (string, error) {
		return "", fmt.Errorf("append to a copy of WAL %s: %w", walDir, err)
	}
	switch {
	case l.lock == nil || l.done:
		return fail(ErrClosed)
	case !l.madeFrom(p):
		return fail(ErrStalePlan)
	}
	l.done = true
	if err := exchangeable(walDir); err != nil {
		return fail(err)
	}
	if err := l.Close(); err != nil {
		return "", err
	}
	if _, err := Settle(l.lg, walDir); err != nil {
		return "", err
	}
	locks, err := lockSegments(walDir)
	if err != nil {
		return "", err
	}
	defer locks.release()
	if err := CheckSpace(walDir); err != nil {
		return "", err
	}
	if err := failpoint.Hit(stepStagedBegin); err != nil {
		return "", err
	}
	staging := walDir + appendInfix + strconv.FormatUint(p.Term, 16)
	c := copier{newID: p.Owner.MemberID, raw: p.Owner == l.sum.Metadata, step: stepStagedSegment}
	if err := stage(walDir, staging, c); err != nil {
		return "", err
	}
	copied, err := l.appendToCopy(p, staging)
	if err != nil {
		err = fmt.Errorf("append to a copy of WAL %s: %w", walDir, err)
		return "", dropCopy(err, staging)
	}
	defer copied.release()
	if err := failpoint.Hit(stepStagedAppended); err != nil {
		return "", err
	}
	aside, err = takePlace(walDir, staging, l.sum.MemberID, stepStagedExchanged, stepStagedAside)
	if err != nil {
		return aside, fmt.Errorf("append to a copy of WAL %s: %w", walDir, err)
	}
	l.lg.Info("replaced the old WAL with the copy that has the append",
		zap.String("wal", walDir), zap.Stringer("fork", p.Fork), zap.String("replaced", aside))
	return aside, nil
}

// exchangeable refuses a symlink or a mount of its own before a copy is made. Such a log would not
// lie beside its copy, and the free space would be checked on the wrong file system.
func exchangeable(walDir string) error {
	var wal, parent unix.Stat_t
	err := errors.Join(unix.Lstat(walDir, &wal), unix.Stat(filepath.Dir(walDir), &parent))
	if err != nil {
		return err
	}
	switch {
	case wal.Mode&unix.S_IFMT != unix.S_IFDIR:
		return fmt.Errorf("%s is a symlink: %w", walDir, ErrCannotExchange)
	case wal.Dev != parent.Dev:
		return fmt.Errorf("%s is a separate mount point: %w", walDir, ErrCannotExchange)
	}
	return nil
}

// appendToCopy makes the append in the copy and returns etcd's locks on it.
func (l *Log) appendToCopy(p Plan, staging string) (segmentLocks, error) {
	c, err := Open(l.lg, staging)
	if err != nil {
		return nil, err
	}
	q, err := c.Plan(p.Remove, p.options()...)
	if err == nil && (q.Owner != p.Owner || q.State != p.State || q.Last != p.Last ||
		q.Fork != p.Fork || q.End != p.End) {
		err = fmt.Errorf("in the copy it would be %s: %w", q, ErrStalePlan)
	}
	if err == nil {
		err = c.Apply(q)
	}
	if err == nil && q.Snapshot { // etcd begins to read elsewhere now
		err = c.s.sameAsEtcd(l.lg)
	}
	if err = errors.Join(err, c.Close()); err != nil {
		return nil, err
	}
	return lockSegments(staging)
}

// options returns the options that the plan was made with, except As.
func (p Plan) options() []PlanOption {
	opts := []PlanOption{MinTerm(p.Term)}
	if p.Join != nil {
		opts = append(opts, Join(p.Join, p.JoinAfter))
	}
	if p.Snapshot {
		opts = append(opts, WithSnapshot())
	}
	return opts
}

// Settle cleans up what a killed ApplyStaged or ApplyInLastSegment left, if anything. It removes a
// copy that never came into force. After an exchange it sets the old log aside and returns its
// path. The caller holds the flock of member/snap/db.
//
// The leftover's name has the term of the append, which nobody else has. If the WAL's hard state is
// below that term, the WAL has never been the copy, so the leftover is the copy. If the hard state
// has reached the term, nothing is removed. Nor is a leftover whose log goes on above the term.
//
// Errors: of Inspect; something foreign in the copy, or more than the append; of the file system.
func Settle(lg *zap.Logger, walDir string) (aside string, err error) {
	walDir = filepath.Clean(walDir)
	defer guard("settle WAL", walDir, &err)
	lg = nonFatal(lg)
	if err := removeSegmentCopy(walDir); err != nil {
		return "", err
	}
	left, err := beside(walDir, appendInfix)
	if err != nil || len(left) == 0 {
		return "", err
	}
	s, err := scanDir(walDir)
	if err != nil {
		return "", err
	}
	term := s.summary().HardState.Term
	s.close()
	for _, dir := range left {
		suffix := strings.TrimPrefix(filepath.Base(dir), filepath.Base(walDir)+appendInfix)
		of, err := strconv.ParseUint(suffix, 16, 64)
		if err != nil {
			continue // not ours
		}
		if term < of {
			if usedAfterAppend(dir, of) {
				return aside, fmt.Errorf("settle WAL %s: %s has entries after its append, so it was this "+
					"member's log once, and the exchange was undone: move one of them away", walDir, dir)
			}
			if err := removeCopy(dir); err != nil {
				return aside, err
			}
			lg.Info("removed the unfinished copy of an interrupted append", zap.String("dir", dir))
			continue
		}
		label := "leftover"
		if md, err := ReadMetadata(dir); err == nil {
			label = strconv.FormatUint(md.MemberID, 16)
		}
		aside, err = setAside(walDir, dir, label)
		if err != nil {
			return "", err
		}
		lg.Info("set the replaced WAL aside after an interrupted append", zap.String("dir", aside))
	}
	return aside, nil
}

// usedAfterAppend says whether the log in dir goes on above the term of its append. Then it was in
// use, and is more than a copy. A log that cannot be read counts as an unfinished copy.
func usedAfterAppend(dir string, of uint64) bool {
	s, err := scanDir(dir)
	if err != nil {
		return false
	}
	defer s.close()
	sum := s.summary()
	return max(sum.HardState.Term, sum.Last.Term) > of
}

// spares are the files in which etcd reserves the space for its next segment.
var spares = []string{"0.tmp", "1.tmp"}
