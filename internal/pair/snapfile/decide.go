package snapfile

import (
	"slices"
	"time"
)

// Configuration is a set of voters and one of learners, both sorted.
type Configuration struct{ Voters, Learners []uint64 }

func (c Configuration) has(id uint64) bool {
	return slices.Contains(c.Voters, id) || slices.Contains(c.Learners, id)
}

// Snapshot is what one file says about the members.
type Snapshot struct {
	Path    string
	Index   uint64
	Written time.Time
	Raft    Configuration
	List    Configuration
	Removed []uint64
	V2Data  bool // it holds keys or users of etcd's v2 API
}

// differing are the members that Raft and the list see differently. An ID may be repeated.
func (s Snapshot) differing() []uint64 {
	all := slices.Concat(s.Raft.Voters, s.Raft.Learners, s.List.Voters, s.List.Learners)
	return slices.DeleteFunc(all, func(id uint64) bool {
		return s.Raft.has(id) == s.List.has(id) &&
			slices.Contains(s.Raft.Voters, id) == slices.Contains(s.List.Voters, id)
	})
}

// Stale says whether Raft's configuration lags behind the member list of a pair.
func (s Snapshot) Stale() bool {
	if len(s.List.Voters) == 0 || len(s.List.Voters) > 2 {
		return false
	}
	differing := s.differing()
	for _, id := range differing {
		if slices.Contains(s.Raft.Voters, id) && !slices.Contains(s.Removed, id) {
			return false
		}
	}
	return len(differing) > 0
}

// Loaded says whether an etcd that was started then has loaded a stale file, and has not got a
// right configuration since. The snapshots are sorted by index, here and in Inherited.
func Loaded(snapshots []Snapshot, started time.Time) bool {
	var loaded Snapshot
	for _, s := range snapshots {
		if s.Written.Before(started) {
			loaded = s
		}
	}
	return loaded.Stale() && snapshots[len(snapshots)-1].Stale()
}

// Inherited says whether the newest file is stale because the running etcd is. An etcd that wrote
// it in the middle of its replay is not, and has the missing changes later in its log. lastChange
// has the index of each member's last change there.
func Inherited(snapshots []Snapshot, lastChange map[uint64]uint64) bool {
	if len(snapshots) == 0 {
		return false
	}
	newest := snapshots[len(snapshots)-1]
	return newest.Stale() && slices.ContainsFunc(newest.differing(), func(id uint64) bool {
		return lastChange[id] <= newest.Index
	})
}
