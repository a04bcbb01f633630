package observe

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	etcdapi "twok/internal/etcd/api"
	etcdprocess "twok/internal/etcd/process"
	"twok/internal/pair/failover"
	"twok/internal/pair/member"
	"twok/internal/pair/raftconf"
	"twok/internal/pair/snapfile"
	"twok/walsurgery"
)

// This file reads what package raftconf decides on (P33). It changes nothing.

// errChanging means that the files were read in the middle of a change.
var errChanging = errors.New("etcd's database, WAL and snapshots are inconsistent with each other")

// RaftReader finds out the voters of etcd's Raft, for the Inspector and for the executor's repair.
type RaftReader struct {
	Config    Config
	StateFile SiteStore
	// Locked says whether the agent holds etcd's locks.
	Locked func() bool
	// Reading counts the calls of Check that are under way.
	Reading *atomic.Int32
}

// readSnapshots reads the snapshot files.
func readSnapshots(dataDir string) ([]raftconf.Snapshot, error) {
	files, err := snapfile.List(dataDir)
	if err != nil {
		return nil, err
	}
	snapshots, err := snapfile.Read(files)
	for i, s := range snapshots {
		if s.Written.After(time.Now()) { // the clock was set back, so any etcd may have loaded it
			snapshots[i].Written = time.Time{}
		}
	}
	return snapshots, err
}

// Files reads the snapshot files, and then the database, which is at least as new.
func (r RaftReader) Files() (f raftconf.Files, err error) {
	f.Snapshots, err = readSnapshots(r.Config.DataDir)
	if err != nil {
		return f, err
	}
	db, err := member.StoredMembership(r.Config.DataDir)
	if err != nil {
		return f, err
	}
	f.Applied = db.Applied
	f.Stored = raftconf.List{Members: db.Members, Removed: db.Removed}
	f.Recorded = raftconf.Configuration(db.Raft)
	received := len(f.Snapshots) > 0 && f.Snapshots[len(f.Snapshots)-1].Index > f.Applied
	if received || f.Applied == 0 {
		return f, errChanging
	}
	return f, nil
}

// Etcd describes the etcd that has read the files, or will. running is the version that the
// running one has reported, or zero.
func (r RaftReader) Etcd(p etcdprocess.Process, running uint32) (raftconf.Etcd, error) {
	e := raftconf.Etcd{NextVersion: cmp.Or(r.StateFile.Site().Version, running)}
	e.Version = cmp.Or(running, e.NextVersion)
	var err error
	switch {
	case e.Version == 0:
		err = errors.New("etcd's version is not known")
	case r.Locked(), p.Waiting: // an etcd reads no file before it has the locks
	case p.Running:
		e.Running = true
		e.Started, err = p.StartedBefore()
	default: // one in another PID namespace shows only by its locks, and its start is not known
		e.Running, err = walsurgery.Locked(r.Config.walDir())
		if errors.Is(err, walsurgery.ErrNoWAL) {
			// etcd has --wal-dir, or the WAL is lost. Held disturbs no claim, because that needs the WAL.
			e.Running, err = member.Held(r.Config.DataDir)
		}
	}
	return e, err
}

// Check reads the WAL, which can take seconds, and compares Raft's voters with the member list.
// log is the open WAL, or nil.
func (r RaftReader) Check(ctx context.Context, f raftconf.Files, e raftconf.Etcd,
	log *walsurgery.Log) (found raftconf.Finding, err error) {
	r.Reading.Add(1)
	defer r.Reading.Add(-1)
	if log == nil {
		log, err = walsurgery.Inspect(r.Config.Logger, r.realWALDir(ctx))
		if err != nil {
			return found, err
		}
		defer func() { err = errors.Join(err, log.Close()) }()
	}
	sum := log.Summary()
	if sum.Last.Index < f.Applied {
		return found, errChanging
	}
	f.Log.Reach = sum.Last.Index
	if sum.First.Index != 0 {
		f.Log.Reach = sum.First.Index - 1
	}
	f.Log.Replaced = sum.Replaced
	for _, s := range sum.Snapshots {
		f.Log.Snapshots = append(f.Log.Snapshots, s.Index)
	}
	f.Log.Changes, err = member.Changes(log)
	if err != nil {
		return found, err
	}
	f.Self = sum.MemberID
	// Each further kind of evidence takes longer than the last, and is rarely needed.
	found = raftconf.Check(f, e)
	if found.AloneUntil != 0 {
		e.SnapshotCount = r.snapshotCount(ctx)
		if f.Log.OlderVersion, err = member.OlderVersion(log, found.AloneUntil); err != nil {
			return raftconf.Finding{}, err
		}
		found = raftconf.Check(f, e)
	}
	if found.Unproven != 0 {
		token, err := member.TokenInLog(r.Config.DataDir, log)
		if err != nil {
			r.Config.Logger.Debug("the pair token shows no member", zap.Error(err))
		}
		f.Present = append(f.Present, token.Members[:]...)
		found = raftconf.Check(f, e)
	}
	if found.Unproven != 0 && r.answers(ctx, f.Stored, found.Unproven) {
		f.Present = append(f.Present, found.Unproven)
		found = raftconf.Check(f, e)
	}
	return found, nil
}

// snapshotCount is etcd's --snapshot-count. Flags that cannot be read bar the member (P22).
func (r RaftReader) snapshotCount(ctx context.Context) uint64 {
	flags, err := r.Config.Etcd.Flags(ctx)
	if err != nil {
		r.Config.Logger.Debug("etcd's --snapshot-count is taken to be the default", zap.Error(err))
	}
	return flags.SnapshotCount
}

// answers says whether an etcd at a member's peer URLs lists that member.
func (r RaftReader) answers(ctx context.Context, list raftconf.List, id uint64) bool {
	i := slices.IndexFunc(list.Members, func(m failover.ConfMember) bool { return m.ID == id })
	if i < 0 {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, MemberTimeout)
	defer cancel()
	listed, _, err := etcdapi.First(ctx, list.Members[i].PeerURLs, r.Config.Dialer.PeerMembers)
	return err == nil && slices.ContainsFunc(listed, func(m etcdapi.Member) bool { return m.ID == id })
}

// realWALDir is where etcd keeps its WAL, also with --wal-dir. That flag bars this member, but the
// other one can still take over.
func (r RaftReader) realWALDir(ctx context.Context) string {
	flags, err := r.Config.Etcd.Flags(ctx)
	if err != nil || flags.WALDir == "" {
		return r.Config.walDir()
	}
	p := r.Config.Etcd.Process()
	switch {
	case !p.Running:
		return flags.WALDir
	case filepath.IsAbs(flags.WALDir):
		return fmt.Sprintf("/proc/%d/root%s", p.PID, flags.WALDir)
	}
	return fmt.Sprintf("/proc/%d/cwd/%s", p.PID, flags.WALDir)
}

// inspectRaft does all of that for the etcd as it is now. If the WAL cannot show that a suspect
// file is harmless, it counts as beyond repair.
func (r RaftReader) inspectRaft(ctx context.Context, p etcdprocess.Process,
	running, next uint32) (raftconf.Finding, error) {
	e, err := r.Etcd(p, running)
	if err != nil {
		return raftconf.Finding{}, err
	}
	e.NextVersion = cmp.Or(next, e.NextVersion)
	f, err := r.Files()
	if err != nil {
		return raftconf.Finding{}, err
	}
	if f.Agrees(e) {
		return raftconf.Finding{State: failover.RaftAgrees}, nil
	}
	found, err := r.Check(ctx, f, e, nil)
	switch {
	case err != nil && !errors.Is(err, errChanging) && !raftconf.AllConsistent(f.Snapshots):
		return raftconf.Finding{State: failover.RaftBeyondRepair,
			Detail: "a snapshot's voters do not match its member list, and " + err.Error()}, nil
	case found.State == failover.RaftDiffers && e.Started.IsZero():
		return raftconf.Finding{State: failover.RaftBeyondRepair, Detail: "a snapshot has outdated " +
			"voters, and the agent cannot see the etcd that may have loaded it: run the agent in " +
			"etcd's PID namespace"}, nil
	}
	return found, err
}

// MayNeedRepair says whether a snapshot file has other voters than its own member list.
func (r RaftReader) MayNeedRepair() bool {
	snapshots, err := readSnapshots(r.Config.DataDir)
	return err == nil && !raftconf.AllConsistent(snapshots)
}
