package raftconf

import (
	"slices"

	"twok/internal/pair/failover"
)

// This file finds a Raft that went wrong when it took a leader's snapshot. No file shows that, but
// the database does from the next membership change on.

// suspectsRecorded says whether the running etcd may have received the newest file and has changed
// its members since, and its database has other voters for Raft than that. It needs no WAL.
func (f Files) suspectsRecorded(e Etcd) bool {
	if !e.Running || len(f.Snapshots) == 0 || len(f.Recorded.Voters) == 0 {
		return false
	}
	newest := f.Snapshots[len(f.Snapshots)-1]
	return !newest.Written.Before(e.Started) && f.Stored.changedSince(newest.List) &&
		!f.Recorded.Equal(f.Stored.Configuration())
}

// recordedDiffers says whether the log does not explain that either. It explains each configuration
// on the way from the newest file, because a replay records them again.
func (f Files) recordedDiffers(e Etcd) bool {
	if !f.suspectsRecorded(e) {
		return false
	}
	newest := f.Snapshots[len(f.Snapshots)-1]
	explains := func(c failover.PlacedChange) bool {
		then := f
		then.Applied = c.Index
		raft, _ := then.replay(newest)
		return raft.Equal(f.Recorded)
	}
	return !f.Recorded.Equal(newest.Raft) && !slices.ContainsFunc(f.Log.Changes, explains)
}
