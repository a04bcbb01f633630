package raftconf

import (
	"slices"

	"twok/internal/pair/failover"
)

// This file finds a Raft that went wrong when it took a leader's snapshot. No file shows that, but
// the database does from the next membership change on.

// lastConsistent is the newest file that gives Raft its own member list, or the zero value. A file
// that a wrong etcd writes later is not one, and so hides nothing.
func (f Files) lastConsistent() Snapshot {
	for _, s := range slices.Backward(f.Snapshots) {
		if s.isConsistent() {
			return s
		}
	}
	return Snapshot{}
}

// suspectsRecorded says whether the running etcd may have received that file and has changed its
// members since, and its database has other voters for Raft than those. It needs no WAL.
func (f Files) suspectsRecorded(e Etcd) bool {
	from := f.lastConsistent()
	if !e.Running || from.Index == 0 || len(f.Recorded.Voters) == 0 {
		return false
	}
	return !from.Written.Before(e.Started) && f.Stored.changedSince(from.List) &&
		!f.Recorded.Equal(f.Stored.Configuration())
}

// recordedDiffers says whether the log does not explain that either. It explains each configuration
// on the way from that file, because a replay records them again.
func (f Files) recordedDiffers(e Etcd) bool {
	if !f.suspectsRecorded(e) {
		return false
	}
	from := f.lastConsistent()
	explains := func(c failover.PlacedChange) bool {
		then := f
		then.Applied = c.Index
		raft, _ := then.replay(from)
		return raft.Equal(f.Recorded)
	}
	return !f.Recorded.Equal(from.Raft) && !slices.ContainsFunc(f.Log.Changes, explains)
}
