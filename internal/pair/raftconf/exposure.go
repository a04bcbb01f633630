package raftconf

import (
	"cmp"
	"fmt"
	"slices"

	"twok/internal/pair/failover"
)

// This file finds a log from which etcd 3.6 may yet write a snapshot with this member as the only
// voter. A takeover makes the loser's etcd exit and start again, so one start without the agent is
// enough for the file, and the next one loads it.

// The defaults of --snapshot-count.
const (
	snapshotCount35 = 100_000
	snapshotCount36 = 10_000
)

// exposure is the finding for files that are right as they are.
func (f Files) exposure(e Etcd) Finding {
	found := Finding{State: failover.RaftAgrees}
	if e.NextVersion != etcd36 {
		return found
	}
	from := f.nextStart()
	found.AloneUntil = f.aloneUntil(from)
	// A replay takes a snapshot at the end of any batch after one of these two entries.
	earliest := from.Index + cmp.Or(e.SnapshotCount, snapshotCount36) + 1
	if f.Log.OlderVersion != 0 {
		earliest = min(earliest, f.Log.OlderVersion)
	}
	if found.AloneUntil < earliest {
		return found
	}
	count := cmp.Or(e.SnapshotCount, snapshotCount36)
	if e.Version == etcd35 {
		count = cmp.Or(e.SnapshotCount, snapshotCount35)
	}
	found.State = failover.RaftExposed
	found.EntriesToSnapshot = count + 1 - min(count, f.Applied-from.Index)
	found.Detail = fmt.Sprintf("etcd 3.6 may take a snapshot when it replays its log from index %d, "+
		"and this member was the only voter there", earliest)
	return found
}

// nextStart is the newest file that has a valid record in the WAL, or the beginning of the log.
func (f Files) nextStart() Snapshot {
	for _, s := range slices.Backward(f.Snapshots) {
		if slices.Contains(f.Log.Snapshots, s.Index) {
			return s
		}
	}
	return Snapshot{}
}

// aloneUntil is the last applied index at which a replay has this member as the only voter, or
// zero.
func (f Files) aloneUntil(from Snapshot) uint64 {
	isAloneAt := func(index uint64) bool {
		then := f
		then.Applied = index
		raft, _ := then.replay(from)
		return index > from.Index && slices.Equal(raft.Voters, []uint64{f.Self})
	}
	if isAloneAt(f.Applied) {
		return f.Applied
	}
	for _, c := range slices.Backward(f.Log.Changes) {
		if c.Index > from.Index && c.Index <= f.Applied && isAloneAt(c.Index-1) {
			return c.Index - 1
		}
	}
	return 0
}
