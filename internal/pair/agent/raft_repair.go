package agent

import (
	"context"
	"errors"
	"fmt"

	"go.uber.org/zap"

	etcdprocess "twok/internal/etcd/process"
	"twok/internal/pair/failover"
	"twok/internal/pair/member"
	"twok/internal/pair/raftconf"
	"twok/internal/pair/snapfile"
)

// repairRaft gives etcd's next start the voters of the member list (P33). It finds out anew what is
// to be done, and leaves the files of a running etcd with other voters as they are.
func (x *executor) repairRaft(ctx context.Context) error {
	if !x.raft().MayNeedRepair() {
		return nil
	}
	etcd := x.cfg().Etcd.Process()
	e, err := x.raft().Etcd(etcd, x.hooks.runningVersion(etcd))
	repair := func() error { return x.repairFiles(ctx, e) }
	var suspect etcdprocess.StartID
	switch {
	case err != nil:
	case x.section.lock != nil:
		err = repair()
	case !e.Running:
		err = member.WithLock(x.cfg().DataDir, repair)
		if errors.Is(err, member.ErrHeld) {
			err = nil // an etcd has started, and gets a finding of its own
		}
	default:
		err = repair()
		if now := x.cfg().Etcd.Process(); now.Running && now.StartID != etcd.StartID {
			suspect = now.StartID
		}
	}
	x.hooks.onRepair(err, suspect)
	return err
}

func (x *executor) repairFiles(ctx context.Context, e raftconf.Etcd) error {
	f, err := x.raft().Files()
	if err != nil {
		return err
	}
	found, err := x.raft().Check(ctx, f, e, x.section.log)
	if err != nil || found.State != failover.RaftNextDiffers {
		return err
	}
	for _, s := range found.Repair {
		if err := snapfile.Repair(s); err != nil {
			return err
		}
		x.log.Warn("repaired a snapshot in which Raft's configuration lagged behind the member list",
			zap.String("path", s.Path), zap.String("old-voters", fmt.Sprintf("%x", s.Raft.Voters)),
			zap.String("new-voters", fmt.Sprintf("%x", s.List.Configuration().Voters)))
	}
	return nil
}

// restart ends etcd and lets it start again. The locks keep the next etcd from a file that is not
// repaired yet.
func (x *executor) restart(ctx context.Context, act failover.Action) error {
	if act.For == failover.ToRestartRaft {
		x.log.Warn("restarting etcd: its Raft voters do not match its member list")
	}
	if !act.Repair || !x.raft().MayNeedRepair() {
		return x.cfg().Etcd.Restart(ctx)
	}
	return errors.Join(x.stop(ctx), x.release(ctx, act))
}
