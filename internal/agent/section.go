package agent

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"go.uber.org/zap"
	"golang.org/x/sys/unix"

	"twok/arbiter"
	"twok/internal/etcdproc"
	"twok/internal/failover"
	"twok/internal/member"
	"twok/rejoin"
	"twok/walsurgery"
)

// preflight reads the WAL beside the running etcd, before it is stopped for it (P7).
func (a *Agent) preflight(e *failover.Event) error {
	a.forget()
	l, err := walsurgery.Inspect(a.log, a.cfg.walDir())
	if err != nil {
		e.Outcome, e.Why = failover.Failed, walReason(err)
		return err
	}
	if err := walsurgery.CheckSpace(a.cfg.walDir()); err != nil {
		e.Outcome, e.Why = failover.Failed, failover.DiskFull
		return errors.Join(err, l.Close())
	}
	a.seen = l // so that only newer entries have to be read while etcd is stopped
	e.Outcome = failover.Done
	return nil
}

// forget closes what preflight has read.
func (a *Agent) forget() {
	if a.seen != nil {
		_ = a.seen.Close() // read only
	}
	a.seen = nil
}

func walReason(err error) failover.Reason {
	switch {
	case errors.Is(err, walsurgery.ErrTooOld):
		return failover.WALOld
	case errors.Is(err, walsurgery.ErrNoSpace):
		return failover.DiskFull
	case errors.Is(err, walsurgery.ErrLocked):
		return failover.WALInUse
	case errors.Is(err, walsurgery.ErrNoWAL):
		return failover.DiskBlank
	}
	return failover.WALUnreadable
}

// stop ends etcd and takes the locks. Held locks are verified instead.
func (a *Agent) stop(ctx context.Context) error {
	a.endCampaign()
	if a.sec.lock != nil {
		if err := a.sec.lock.Verify(); err == nil {
			return nil
		}
		if err := a.unlock(); err != nil {
			a.log.Warn("stale locks", zap.Error(err))
		}
	}
	if a.watch != nil && a.watch.dirEmpty.Load() {
		if err := member.Touch(a.cfg.DataDir); err != nil {
			return err
		}
	}
	for {
		lock, err := member.Acquire(ctx, a.cfg.DataDir, a.cfg.Etcd.Stop)
		if err != nil {
			return err
		}
		a.sec = section{lock: lock}
		locked, err := a.openLog()
		if err != nil {
			return errors.Join(err, a.unlock())
		}
		if !locked {
			return nil
		}
		// An etcd holds the WAL although the database's lock was free: start over.
		if err := a.unlock(); err != nil {
			return err
		}
		if !sleep(ctx, 20*time.Millisecond) {
			return fmt.Errorf("stop etcd: %w", walsurgery.ErrLocked)
		}
	}
}

// openLog checks the free space and opens the WAL, or notes in the section why it cannot. locked
// says that an etcd holds the WAL.
func (a *Agent) openLog() (locked bool, err error) {
	if a.sec.log != nil {
		if err := a.sec.log.Close(); err != nil {
			a.log.Warn("closing the log", zap.Error(err))
		}
		a.sec.log = nil
	}
	// A forced claim that was killed leaves a copy of the WAL behind, which takes space.
	_, serr := walsurgery.Settle(a.log, a.cfg.walDir())
	if serr != nil && !errors.Is(serr, fs.ErrNotExist) {
		a.log.Warn("what an interrupted append left beside the WAL stays there", zap.Error(serr))
	}
	if a.sec.space = walsurgery.CheckSpace(a.cfg.walDir()); errors.Is(a.sec.space, fs.ErrNotExist) {
		a.sec.space = nil // there is no WAL to copy, and making a new WAL has its own space check
	}
	if a.sec.space == nil {
		a.sec.log, a.sec.walErr = walsurgery.Reopen(a.log, a.cfg.walDir(), a.seen)
		a.seen = nil
	} else {
		a.sec.log, a.sec.walErr = walsurgery.Inspect(a.log, a.cfg.walDir())
	}
	locked = errors.Is(a.sec.walErr, walsurgery.ErrLocked)
	if !locked && (a.sec.walErr != nil || a.sec.space != nil) {
		// Nothing of ours holds the WAL: prove at least that nobody else does.
		if locked, err = walsurgery.Locked(a.cfg.walDir()); errors.Is(err, walsurgery.ErrNoWAL) {
			err = nil
		}
	}
	return locked, err
}

func (a *Agent) readData(act failover.Action, e *failover.Event) error {
	if a.sec.lock == nil {
		e.Outcome = failover.Failed
		return errors.New("the locks are not held")
	}
	if a.sec.log == nil || a.sec.space != nil {
		// A member that is kept down stays in its section (P16). Open the log again, because the obstacle
		// may be gone by now, or an earlier action has closed the log.
		err := a.sec.lock.Verify()
		locked := false
		if err == nil {
			locked, err = a.openLog()
		}
		if locked {
			err = errors.Join(err, walsurgery.ErrLocked)
		}
		if err != nil {
			e.Outcome = failover.Failed
			return fmt.Errorf("open the log again: %w", err)
		}
	}
	d, err := failover.Data{Problem: walReason(a.sec.walErr)}, error(nil)
	if a.sec.log != nil {
		d, err = member.Read(a.sec.lock, a.sec.log, act.Index, a.mem.site().PeerURLs...)
	}
	if errors.Is(err, member.ErrLockLost) {
		e.Outcome = failover.Failed
		return err
	}
	if d.Name == "" {
		d.Name = a.mem.site().Name
	}
	d.NoSpace = a.sec.space != nil
	e.Outcome, e.Data = failover.Done, d
	a.post.NoteData(d)
	if err != nil {
		a.log.Warn("the data", zap.Error(err))
	}
	return nil
}

// plan is what an Append does to the section's log.
func (a *Agent) plan(act failover.Action) (walsurgery.Plan, error) {
	opts := []walsurgery.PlanOption{walsurgery.MinTerm(act.Term)}
	if act.ID != 0 {
		urls := a.mem.site().PeerURLs
		opts = append(opts, walsurgery.As(act.ID), walsurgery.Join(urls, int(act.FormerIDs)))
	}
	remove := slices.DeleteFunc(act.Remove[:], func(id uint64) bool { return id == 0 })
	return a.sec.log.Plan(remove, opts...)
}

// append writes the entries of a claim to the WAL (P8, P18).
func (a *Agent) append(act failover.Action) error {
	if a.sec.lock == nil || a.sec.log == nil {
		return errors.New("the locks are not held")
	}
	if err := a.sec.lock.Verify(); err != nil {
		return err
	}
	plan, err := a.plan(act)
	if err != nil {
		return err
	}
	if plan.Term != act.Term {
		return fmt.Errorf("the log is at term %d, not where it was decided on (%d)",
			plan.Term-1, act.Term-1)
	}
	a.log.Info("operating", zap.Stringer("plan", plan))
	before := a.sec.log.Summary()
	aside := ""
	if act.Forced {
		aside, err = a.appendStaged(plan, act)
	} else {
		err = a.sec.log.Apply(plan)
		if err == nil && len(plan.Remove) > 0 {
			a.sec.alone = campaignAfter(plan, a.sec.log)
		}
	}
	var after walsurgery.Summary
	if a.sec.log != nil {
		after = a.sec.log.Summary()
	}
	a.post.NoteAppend(before, plan, after, aside, err)
	if err != nil && a.sec.log != nil { // the log cannot be used after an error
		err = errors.Join(err, a.sec.log.Close())
		a.sec.log = nil
	}
	return err
}

// undo takes back the append of a claim under which etcd never led (P21).
func (a *Agent) undo(act failover.Action) error {
	if a.sec.lock == nil || a.sec.log == nil {
		return errors.New("the locks are not held")
	}
	if err := a.sec.lock.Verify(); err != nil {
		return err
	}
	end := walsurgery.Position(act.Own.End)
	if err := a.sec.log.Undo(end, act.Own.Fork.Term); err != nil {
		return err
	}
	a.log.Warn("etcd did not start: the append is taken back, and the other member may claim",
		zap.Stringer("end", end))
	return nil
}

// appendStaged makes a forced claim's append (P18) in a copy of the log, which then replaces the
// log. An overridden survivor can share a configuration with this member until the whole append is
// in force, so half an append would let Raft mix the two histories. The WAL of a removed member
// gets its new ID in the same step. Where directories cannot be exchanged, the append is made in
// place like any other. A kill in the middle then leaves half of it until the claim is repeated.
func (a *Agent) appendStaged(plan walsurgery.Plan, act failover.Action) (aside string, err error) {
	aside, err = a.sec.log.ApplyStaged(plan)
	inPlace := errors.Is(err, walsurgery.ErrCannotExchange) && act.ID == 0
	if err != nil && !inPlace {
		return aside, err
	}
	if err := a.sec.log.Close(); err != nil {
		return aside, err
	}
	a.sec.log = nil
	l, oerr := walsurgery.Open(a.log, a.cfg.walDir())
	if oerr != nil {
		return aside, errors.Join(err, oerr)
	}
	a.sec.log = l
	if inPlace {
		a.log.Warn("a copy of the WAL cannot take its place, so the append is made in the WAL itself: "+
			"if this is cut short the claim must be repeated before the other member is started",
			zap.Error(err))
		return "", l.Apply(plan)
	}
	a.log.Info("the append is in force in one step",
		zap.String("id", arbiter.KnownID(plan.Owner.MemberID)), zap.String("replaced", aside))
	if act.ID != 0 && a.watch != nil { // not by hand
		a.watch.reread()
	}
	return aside, nil
}

func (a *Agent) unlock() error {
	a.forget()
	var errs []error
	if a.sec.log != nil {
		errs = append(errs, a.sec.log.Close())
	}
	if a.sec.lock != nil {
		errs = append(errs, a.sec.lock.Release())
	}
	a.sec = section{}
	return errors.Join(errs...)
}

// release gives the locks back and lets etcd run. The locks are gone in any case.
func (a *Agent) release(ctx context.Context, act failover.Action) error {
	a.unblank(act.Empty)
	alone := a.sec.alone
	if err := a.unlock(); err != nil {
		a.log.Warn("releasing the locks", zap.Error(err))
	}
	err := a.cfg.Etcd.Start(ctx)
	if alone != nil && a.watch != nil { // not by hand
		a.beginCampaign(*alone)
	}
	a.post.Flush()
	if err != nil {
		// The core asks again at once, so this limits the rate.
		time.Sleep(200 * time.Millisecond)
	}
	return err
}

// rewrite gives the local WAL its new member ID (P13). If the log is not kept, e.Why says why.
func (a *Agent) rewrite(ctx context.Context, act failover.Action, e *failover.Event) error {
	if a.sec.lock == nil {
		return errors.New("the locks are not held")
	}
	if err := a.sec.lock.Verify(); err != nil {
		return err
	}
	var before *walsurgery.Summary
	if a.sec.log != nil {
		s := a.sec.log.Summary()
		before = &s
		if err := a.sec.log.Close(); err != nil {
			return err
		}
		a.sec.log = nil
	}
	keep, why, kept := act.Keep, act.Why, ""
	if keep {
		aside, err := walsurgery.RewriteID(a.log, a.cfg.walDir(), act.ID)
		switch {
		case err == nil:
			a.log.Info("the WAL carries the new member ID",
				zap.String("id", arbiter.KnownID(act.ID)), zap.String("replaced", aside))
			kept = aside
		case a.unrewritable(err, act.ID):
			// The log can be read, but no copy of it can be verified, so it counts as unreadable (P13).
			a.log.Warn("the log cannot be kept", zap.Error(err))
			keep, why = false, failover.WALUnreadable
		default:
			return err
		}
	}
	if !keep {
		e.Why = why
		md := walsurgery.Metadata{MemberID: act.ID, ClusterID: act.Cluster}
		aside, err := rejoin.Reset(a.log, a.cfg.DataDir, md, why.String()+a.post.GenerationSuffix())
		if err != nil {
			if errors.Is(a.sec.lock.Verify(), member.ErrReplaced) { // after the exchange
				err = errors.Join(err, evictStrays(ctx, a.cfg.DataDir))
			}
			return err
		}
		a.log.Warn("the member directory was set aside and replaced by an empty one",
			zap.String("reason", why.String()), zap.String("kept", aside),
			zap.String("id", arbiter.KnownID(act.ID)))
		kept = aside
		dev, ino := a.sec.lock.Inode()
		if err := etcdproc.Evict(ctx, dev, ino); err != nil {
			return err
		}
	}
	a.post.NoteReturn(before, act, keep, why, kept)
	a.watch.reread()
	return nil
}

// evictStrays ends every etcd that has a replaced database open. If the agent was killed, or
// failed, between the exchange of the member directory and Evict, an etcd that waited for the lock
// goes on with the old database and the new log.
func evictStrays(ctx context.Context, dataDir string) error {
	dbs, err := rejoin.ReplacedDatabases(dataDir)
	if err != nil {
		return err
	}
	var errs []error
	for _, db := range dbs {
		var st unix.Stat_t
		if err := unix.Stat(db, &st); err != nil {
			if !errors.Is(err, fs.ErrNotExist) {
				errs = append(errs, fmt.Errorf("replaced database %s: %w", db, err))
			}
			continue
		}
		errs = append(errs, etcdproc.Evict(ctx, uint64(st.Dev), st.Ino))
	}
	return errors.Join(errs...)
}

// unrewritable says whether RewriteID failed for good, on the content of the log, and
// before anything was exchanged.
func (a *Agent) unrewritable(err error, id uint64) bool {
	if !errors.Is(err, walsurgery.ErrUnexpectedFormat) && !errors.Is(err, walsurgery.ErrCorrupt) {
		return false
	}
	md, merr := walsurgery.ReadMetadata(a.cfg.walDir())
	return merr == nil && md.MemberID != id
}

// discardOldWALs removes all replaced WALs but the newest. That is safe because the pair is whole
// and they are copies that this program made.
func (a *Agent) discardOldWALs() error {
	if err := rejoin.Settle(a.cfg.DataDir); err != nil {
		return err
	}
	if _, err := walsurgery.Settle(a.log, a.cfg.walDir()); err != nil {
		return err
	}
	if _, err := walsurgery.SettleRewrite(a.log, a.cfg.walDir()); err != nil {
		return err
	}
	names, err := walsurgery.Replaced(a.cfg.walDir())
	if err != nil {
		return err
	}
	older := names[:max(len(names)-1, 0)]
	for _, name := range older {
		if err := walsurgery.Discard(name); err != nil {
			a.log.Warn("an older replaced WAL stays there", zap.Error(err))
			continue
		}
		a.log.Info("an older replaced WAL was removed, the pair is whole", zap.String("path", name))
	}
	return nil
}
