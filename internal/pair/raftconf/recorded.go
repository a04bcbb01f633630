package raftconf

import (
	"slices"

	"twok/internal/pair/failover"
)

// This file finds a Raft that went wrong when it took a leader's snapshot. No file shows that, but
// the database does from the next membership change on. Until then it can only be suspected.

// keptFiles is how many snapshot files etcd keeps by default.
const keptFiles = 5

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

// afterReplacement returns the files of the running etcd's time since which the members have not
// changed, while another voter has come and a member has gone since the file before. It needs no
// WAL.
func (f Files) afterReplacement(e Etcd) (files []Snapshot) {
	var former Snapshot
	for i, s := range f.Snapshots {
		formerIsKnown := i > 0 || len(f.Snapshots) < keptFiles
		isNew := func(id uint64) bool { return id != f.Self && !slices.Contains(former.Raft.Voters, id) }
		replaced := len(s.List.Removed) > len(former.List.Removed) &&
			slices.ContainsFunc(s.Raft.Voters, isNew)
		current := e.Running && !s.Written.Before(e.Started) && !f.Stored.changedSince(s.List)
		if formerIsKnown && replaced && current && len(s.Raft.Learners) == 0 {
			files = append(files, s)
		}
		former = s
	}
	return files
}

// mayBeAltered says whether a leader has sent one of these files in the place of a log. etcd may
// then have been applying the new voter's addition as a learner.
func (f Files) mayBeAltered(e Etcd) bool {
	wasSent := func(s Snapshot) bool { return f.Log.Replaced && s.Index == f.Log.Reach }
	return !e.Started.IsZero() && slices.ContainsFunc(f.afterReplacement(e), wasSent)
}
