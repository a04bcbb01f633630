package agent

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"go.uber.org/zap"
	"golang.org/x/sys/unix"

	"twok/arbiter"
	etcdprocess "twok/internal/etcd/process"
	"twok/internal/pair/failover"
	"twok/internal/pair/member"
	"twok/internal/pair/statefile"
	"twok/rejoin"
	"twok/walsurgery"
)

// plan is what an Append would do to the WAL of the critical section.
func (x *executor) plan(act failover.Action) (walsurgery.Plan, error) {
	opts := []walsurgery.PlanOption{walsurgery.MinTerm(act.Term)}
	if act.ID != 0 {
		urls := x.stateFile.Site().PeerURLs
		opts = append(opts, walsurgery.As(act.ID), walsurgery.Join(urls, int(act.FormerIDs)))
	}
	if act.Forced {
		opts = append(opts, walsurgery.WithSnapshot())
	}
	remove := slices.DeleteFunc(act.Remove[:], func(id uint64) bool { return id == 0 })
	return x.section.log.Plan(remove, opts...)
}

// append writes the entries of a claim to the WAL (P8, P18).
func (x *executor) append(ctx context.Context, act failover.Action) error {
	if x.section.lock == nil || x.section.log == nil {
		return errors.New("the locks are not held")
	}
	if err := x.section.lock.Verify(); err != nil {
		return err
	}
	plan, err := x.plan(act)
	if err != nil {
		return err
	}
	if plan.Term != act.Term {
		return fmt.Errorf("the log is at term %d, not where it was decided on (%d)",
			plan.Term-1, act.Term-1)
	}
	x.log.Info("appending to the WAL", zap.Stringer("plan", plan))
	before := x.section.log.Summary()
	aside := ""
	if act.Forced {
		plan, aside, err = x.appendForced(ctx, plan)
	} else {
		err = x.section.log.Apply(plan)
		if err == nil && len(plan.Remove) > 0 {
			x.section.campaign = campaignAfter(plan, x.section.log)
		}
	}
	var after walsurgery.Summary
	if x.section.log != nil {
		after = x.section.log.Summary()
	}
	x.postmortem.OnAppend(before, plan, after, aside, act.Fallback, err)
	if err != nil && x.section.log != nil { // the log cannot be used after an error
		err = errors.Join(err, x.section.log.Close())
		x.section.log = nil
	}
	return err
}

// undo takes back the append of a claim under which etcd never led (P21).
func (x *executor) undo(act failover.Action) error {
	if x.section.lock == nil || x.section.log == nil {
		return errors.New("the locks are not held")
	}
	if err := x.section.lock.Verify(); err != nil {
		return err
	}
	end := walsurgery.Position(act.Own.End)
	if err := x.section.log.Undo(end, act.Own.Fork.Term); err != nil {
		return err
	}
	x.log.Warn("etcd did not start: the append is undone, and the other member may claim",
		zap.Stringer("end", end))
	return nil
}

// rewrite gives the local WAL its new member ID (P13). If the log is not kept, e.Why says why.
func (x *executor) rewrite(ctx context.Context, act failover.Action, e *failover.Event) error {
	if x.section.lock == nil {
		return errors.New("the locks are not held")
	}
	if err := x.section.lock.Verify(); err != nil {
		return err
	}
	defer x.hooks.onMemberIDChanged() // an error may come after the exchange
	if act.Restore {
		return x.restore(ctx)
	}
	var before *walsurgery.Summary
	var snapshot uint64
	if x.section.log != nil {
		s := x.section.log.Summary()
		before, snapshot = &s, s.Snapshot.Index
		if err := x.section.log.Close(); err != nil {
			return err
		}
		x.section.log = nil
	}
	keep := act.Keep
	why := act.Why
	kept := ""
	if keep {
		aside, err := walsurgery.RewriteIDFrom(x.log, x.cfg().walDir(), act.ID, snapshot)
		switch {
		case err == nil:
			x.log.Info("the WAL carries the new member ID",
				zap.String("id", arbiter.KnownID(act.ID)), zap.String("replaced", aside))
			kept = aside
		case x.unrewritable(err, act.ID):
			// The log can be read, but no copy of it can be verified, so it counts as unreadable (P13).
			x.log.Warn("the log cannot be kept", zap.Error(err))
			keep = false
			why = failover.DataUnreadable
		default:
			return err
		}
	}
	if !keep {
		e.Why = why
		md := walsurgery.Metadata{MemberID: act.ID, ClusterID: act.Cluster}
		label := why.String() + x.postmortem.GenerationSuffix()
		aside, err := rejoin.Reset(x.log, x.cfg().DataDir, md, label)
		if err != nil {
			if errors.Is(x.section.lock.Verify(), member.ErrReplaced) { // after the exchange
				err = errors.Join(err, evictStrays(ctx, x.cfg().DataDir))
			}
			return err
		}
		x.log.Warn("the member directory was set aside and replaced by an empty one",
			zap.String("reason", why.String()), zap.String("kept", aside),
			zap.String("id", arbiter.KnownID(act.ID)))
		kept = aside
		x.noteSetAside()
		dev, ino := x.section.lock.Inode()
		if err := etcdprocess.Evict(ctx, dev, ino); err != nil {
			return err
		}
	}
	x.postmortem.OnRejoin(before, act, keep, why, kept)
	return nil
}

// noteSetAside stores that this rejoin has begun from an empty log.
func (x *executor) noteSetAside() {
	err := x.stateFile.UpdateSite(func(site *statefile.Site) bool {
		site.SetAside = true
		return true
	})
	if err != nil {
		x.log.Warn("failed to record that the data was set aside", zap.Error(err))
	}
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
		errs = append(errs, etcdprocess.Evict(ctx, uint64(st.Dev), st.Ino))
	}
	return errors.Join(errs...)
}

// unrewritable says whether RewriteID failed for good, on the content of the log, and
// before anything was exchanged.
func (x *executor) unrewritable(err error, id uint64) bool {
	if !errors.Is(err, walsurgery.ErrUnexpectedFormat) && !errors.Is(err, walsurgery.ErrCorrupt) {
		return false
	}
	md, merr := walsurgery.ReadMetadata(x.cfg().walDir())
	return merr == nil && md.MemberID != id
}

// discardOldWALs removes all replaced WALs but the newest. That is safe because the pair is whole
// and they are copies that this program made.
func (x *executor) discardOldWALs() error {
	if err := rejoin.Settle(x.cfg().DataDir); err != nil {
		return err
	}
	if _, err := walsurgery.Settle(x.log, x.cfg().walDir()); err != nil {
		return err
	}
	if _, err := walsurgery.SettleRewrite(x.log, x.cfg().walDir()); err != nil {
		return err
	}
	names, err := walsurgery.Replaced(x.cfg().walDir())
	if err != nil {
		return err
	}
	older := names[:max(len(names)-1, 0)]
	for _, name := range older {
		if err := errors.Join(member.UnfenceWAL(name), walsurgery.Discard(name)); err != nil {
			x.log.Warn("failed to remove an older replaced WAL", zap.Error(err))
			continue
		}
		x.log.Info("an older replaced WAL was removed, the pair is whole", zap.String("path", name))
	}
	return nil
}
