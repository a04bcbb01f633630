package raftconf

import (
	"fmt"
	"slices"
	"time"

	"twok/internal/pair/failover"
)

// The minor versions that differ here, as major<<16|minor.
const (
	etcd35 = 3<<16 | 5
	etcd36 = 3<<16 | 6
	etcd37 = 3<<16 | 7
)

// Files is what a data directory says about its members.
type Files struct {
	Self      uint64
	Snapshots []Snapshot // the files, oldest first; none is newer than the database
	Applied   uint64     // the database's consistent_index
	Stored    List       // the database's member list
	// Recorded is the database's confState: Raft's configuration after the last change that an etcd
	// has accepted, also in a replay. It can be one change ahead of Stored. No voters: there is none.
	Recorded Configuration
	Log      Log
	// Present are the members that are known to exist by other evidence than Log.Changes.
	Present []uint64
}

// Log is what the WAL says. It is at least as new as the database.
type Log struct {
	// Reach is the lowest index after which the WAL has every entry.
	Reach uint64
	// Replaced says that a leader's snapshot at that index has replaced older entries.
	Replaced bool
	// Snapshots are the indexes of its valid snapshot records, oldest first.
	Snapshots []uint64
	Changes   []failover.PlacedChange
	// OlderVersion is the index of the first entry after the newest snapshot that sets a cluster
	// version below 3.6. Zero: there is none up to Finding.AloneUntil, or nobody has looked.
	OlderVersion uint64
}

// Etcd is the process on that directory.
type Etcd struct {
	Running bool
	Started time.Time // zero: not known
	// Version is the minor version of the running etcd, and NextVersion that of the next one.
	Version, NextVersion uint32
	SnapshotCount        uint64 // its --snapshot-count; zero: the default
}

// Finding is the result of Check.
type Finding struct {
	State  failover.RaftCheck
	Detail string     // what differs, in words
	Repair []Snapshot // the files whose repair gives the next start the right voters
	// Unproven is the member that has to be among Files.Present for a repair. Zero: none.
	Unproven uint64
	// Unstartable says that files are missing, without which etcd does not start. Such an etcd is no
	// second writer, and the files say nothing of the one that runs. So State is RaftUnchecked.
	Unstartable bool
	// AloneUntil is the last index at which a replay by etcd 3.6 has this member as Raft's only voter.
	// Log.OlderVersion matters up to there. Zero: there is no such index.
	AloneUntil uint64
	// EntriesToSnapshot is, for RaftExposed, how many more entries make etcd take a snapshot.
	EntriesToSnapshot uint64
}

// Agrees says whether the voters are right, as far as that shows without the WAL. If it returns
// false, only Check can tell.
func (f Files) Agrees(e Etcd) bool {
	if !AllConsistent(f.Snapshots) {
		return e.NextVersion >= etcd37 && !e.Running
	}
	if f.suspectsRecorded(e) || len(f.afterReplacement(e)) > 0 {
		return false
	}
	if e.NextVersion >= etcd37 && (!e.Running || e.Version >= etcd37) {
		return true
	}
	return len(f.Snapshots) > 0 && !f.Stored.changedSince(f.Snapshots[len(f.Snapshots)-1].List)
}

// Check compares Raft's voters with the member list, for the running etcd and for its next start.
func Check(f Files, e Etcd) Finding {
	if f.lacksStart() && !f.recordedDiffers(e) {
		return Finding{Unstartable: e.NextVersion < etcd37} // 3.7 starts from its database
	}
	var next []Snapshot
	if e.NextVersion < etcd37 {
		next = f.wrongStarts(e.NextVersion)
	}
	found := Finding{State: failover.RaftDiffers, Repair: next}
	subject := "etcd's Raft has"
	var raft Configuration
	var from Snapshot
	switch {
	case e.Running && !f.runsRight(e):
		from = f.wrongStarts(e.Version)[0]
		raft, _ = f.replay(from)
	case f.recordedDiffers(e):
		from = f.lastConsistent()
		raft = f.Recorded
	case f.mayBeAltered(e):
		found.Detail = "etcd received a snapshot from the leader while a member was being replaced, " +
			"so its Raft may lack a voter"
		return f.unlessBeyondRepair(found, e)
	case len(next) > 0:
		found.State = failover.RaftNextDiffers
		subject = "at its next start etcd's Raft would have"
		from = next[0]
		raft, _ = f.replay(from)
	default:
		return f.exposure(e)
	}
	found.Detail = fmt.Sprintf("%s the voters %x, but its member list has %x", subject, raft.Voters,
		f.wanted(from, e.Version).Voters)
	return f.unlessBeyondRepair(found, e)
}

// lacksStart says whether the WAL begins after the newest snapshot file. A file with other voters
// than its own list is still reported, because the running etcd may have loaded it.
func (f Files) lacksStart() bool {
	reached := func(s Snapshot) bool { return s.Index >= f.Log.Reach }
	return f.Log.Reach > 0 && !slices.ContainsFunc(f.Snapshots, reached) && AllConsistent(f.Snapshots)
}

// unlessBeyondRepair returns the finding as it is if each of its files may be repaired.
func (f Files) unlessBeyondRepair(found Finding, e Etcd) Finding {
	for _, s := range found.Repair {
		if why, unproven := f.whyNoRepair(s, e.NextVersion); why != "" {
			return Finding{State: failover.RaftBeyondRepair, Detail: found.Detail + "; " + why,
				Unproven: unproven}
		}
	}
	return found
}

// wanted is the configuration of the member list that an etcd shows after a start from the
// snapshot.
func (f Files) wanted(from Snapshot, version uint32) Configuration {
	if version == etcd35 {
		_, list := f.replay(from)
		return list.Configuration()
	}
	return f.Stored.Configuration()
}

// leadsRight says whether Raft has the right configuration after a replay from the snapshot.
func (f Files) leadsRight(from Snapshot, version uint32) bool {
	raft, _ := f.replay(from)
	return from.Index >= f.Log.Reach && len(raft.Voters) > 0 && raft.Equal(f.wanted(from, version))
}

// wrongStarts returns the snapshots that the next start may load, and from which it goes wrong.
// etcd loads the newest file that has a valid record in the WAL. A newer file may get one at any
// moment.
func (f Files) wrongStarts(version uint32) []Snapshot {
	starts := []Snapshot{{}}
	for _, s := range f.Snapshots {
		if slices.Contains(f.Log.Snapshots, s.Index) {
			starts = nil
		}
		starts = append(starts, s)
	}
	return slices.DeleteFunc(starts, func(s Snapshot) bool {
		return f.leadsRight(s, version) || f.forgetsOwnVote(s, version)
	})
}

// forgetsOwnVote says whether Raft lacks only this member's own vote, and no repair changes that.
// Such an etcd commits nothing without the other voter, and P5 keeps it from claiming.
func (f Files) forgetsOwnVote(from Snapshot, version uint32) bool {
	raft, _ := f.replay(from)
	isSelf := func(id uint64) bool { return id == f.Self }
	others := slices.DeleteFunc(f.wanted(from, version).Voters, isSelf)
	lacksOnlySelf := from.Index >= f.Log.Reach && len(others) > 0 && slices.Equal(raft.Voters, others)
	return lacksOnlySelf && !f.leadsRight(from.repaired(), version)
}

// runsRight says whether the running etcd has the right voters. Each file that it has written or
// received shows its configuration at that index, and so does the one that it has loaded. It is
// right if the replay from any of them is, because etcd validates a new change by a list that is
// right.
func (f Files) runsRight(e Etcd) bool {
	if len(f.wrongStarts(e.Version)) == 0 {
		return true
	}
	if e.Started.IsZero() {
		return false
	}
	older := len(f.Snapshots)
	for older > 0 && !f.Snapshots[older-1].Written.Before(e.Started) {
		older--
	}
	shown := slices.Clone(f.Snapshots[older:])
	switch {
	case e.Version >= etcd37 && len(shown) == 0:
		return true // it has started from its database, and no leader has sent it a snapshot
	case e.Version >= etcd37:
	case older > 0:
		shown = append(shown, f.Snapshots[older-1])
	case !f.purged():
		shown = append(shown, Snapshot{})
	}
	return slices.ContainsFunc(shown, func(s Snapshot) bool { return f.leadsRight(s, e.Version) })
}

// purged says whether a snapshot's file is gone, which the running etcd may have loaded.
func (f Files) purged() bool {
	return slices.ContainsFunc(f.Log.Snapshots, func(index uint64) bool {
		return index > 0 && !slices.ContainsFunc(f.Snapshots, func(s Snapshot) bool {
			return s.Index == index
		})
	})
}

// whyNoRepair returns why the file must not be repaired, or the empty string.
func (f Files) whyNoRepair(s Snapshot, version uint32) (why string, unproven uint64) {
	want := f.wanted(s, version)
	if !f.leadsRight(s.repaired(), version) {
		return "repairing a snapshot would not fix that", 0
	}
	if len(want.Voters) > 2 {
		return "twok repairs that only in a pair", 0
	}
	has, _ := f.replay(s)
	for _, id := range want.Voters {
		if !slices.Contains(has.Voters, id) && !f.exists(id) {
			return fmt.Sprintf("there is no evidence that the member %x still exists", id), id
		}
	}
	return "", 0
}

// exists says whether there is evidence that a listed member is no zombie.
func (f Files) exists(id uint64) bool {
	present := id == f.Self || slices.Contains(f.Present, id)
	for _, c := range f.Log.Changes {
		if c.ID != id || c.Index > f.Applied {
			continue
		}
		if c.Kind == failover.ChangeRemove {
			return false
		}
		present = true
	}
	return present
}
