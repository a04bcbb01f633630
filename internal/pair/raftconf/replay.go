package raftconf

import (
	"maps"
	"slices"
	"time"

	"twok/internal/pair/failover"
)

// Configuration is a set of voters and one of learners, both sorted.
type Configuration struct{ Voters, Learners []uint64 }

// Equal says whether both have the same voters and learners.
func (c Configuration) Equal(o Configuration) bool {
	return slices.Equal(c.Voters, o.Voters) && slices.Equal(c.Learners, o.Learners)
}

// with returns the configuration after a change that etcd has given to Raft.
func (c Configuration) with(change failover.ConfChange) Configuration {
	if change.Kind == failover.ChangeUpdate {
		return c
	}
	is := func(id uint64) bool { return id == change.ID }
	voters := slices.DeleteFunc(slices.Clone(c.Voters), is)
	learners := slices.DeleteFunc(slices.Clone(c.Learners), is)
	switch change.Kind {
	case failover.ChangeAdd, failover.ChangePromote:
		voters = append(voters, change.ID)
	case failover.ChangeAddLearner:
		learners = append(learners, change.ID)
	}
	slices.Sort(voters)
	slices.Sort(learners)
	return Configuration{voters, learners}
}

// List is a member list, with the IDs that were removed from it.
type List struct {
	Members []failover.ConfMember
	Removed []uint64
}

// Configuration is the one that Raft should have.
func (l List) Configuration() (c Configuration) {
	for _, m := range l.Members {
		if m.Learner {
			c.Learners = append(c.Learners, m.ID)
		} else {
			c.Voters = append(c.Voters, m.ID)
		}
	}
	slices.Sort(c.Voters)
	slices.Sort(c.Learners)
	return c
}

// changedSince says whether a member has come, gone or been promoted since an earlier list.
func (l List) changedSince(earlier List) bool {
	return !l.Configuration().Equal(earlier.Configuration()) || len(l.Removed) != len(earlier.Removed)
}

// knows says whether etcd has ever accepted the addition of a member.
func (l List) knows(id uint64) bool {
	is := func(m failover.ConfMember) bool { return m.ID == id }
	return slices.Contains(l.Removed, id) || slices.ContainsFunc(l.Members, is)
}

// Snapshot is what one snapshot file says about the members. The zero value stands for the
// beginning of the log.
type Snapshot struct {
	Path    string
	Index   uint64
	Written time.Time
	Raft    Configuration
	List    List
	V2Data  bool // it holds keys or users of etcd's v2 API
}

// AllConsistent says whether each file gives Raft its own member list, so that no repair changes
// it.
func AllConsistent(snapshots []Snapshot) bool {
	return !slices.ContainsFunc(snapshots, func(s Snapshot) bool { return !s.isConsistent() })
}

func (s Snapshot) isConsistent() bool { return s.Raft.Equal(s.List.Configuration()) }

// repaired is the file after a repair.
func (s Snapshot) repaired() Snapshot {
	s.Raft = s.List.Configuration()
	return s
}

// replay returns Raft's configuration and the list by which etcd validates, when an etcd that has
// started from the snapshot has applied what its database holds. Raft has no voters in the result
// if it would have panicked on the way.
func (f Files) replay(from Snapshot) (raft Configuration, list List) {
	members := map[uint64]failover.ConfMember{}
	for _, m := range from.List.Members {
		members[m.ID] = m
	}
	list.Removed = slices.Clone(from.List.Removed)
	raft = from.Raft
	for _, c := range f.Log.Changes {
		replayed := c.Index > from.Index && c.Index <= f.Applied
		if !replayed || slices.Contains(list.Removed, c.ID) || !f.isValid(members, c.ConfChange) {
			continue
		}
		raft = raft.with(c.ConfChange)
		if len(raft.Voters) == 0 {
			break
		}
		m := members[c.ID]
		switch c.Kind {
		case failover.ChangeRemove:
			delete(members, c.ID)
			list.Removed = append(list.Removed, c.ID)
			continue
		case failover.ChangePromote:
			m.Learner = false
		case failover.ChangeUpdate:
			// 3.6 copies the member from its database, and older releases of both lines forget that it
			// is a learner. Its promotion is rejected then, and Raft keeps a learner.
			m.PeerURLs = c.PeerURLs
			m.Learner = m.Learner && slices.Contains(f.Stored.Configuration().Learners, c.ID)
		default:
			m = failover.ConfMember{ID: c.ID, PeerURLs: c.PeerURLs,
				Learner: c.Kind == failover.ChangeAddLearner}
		}
		members[c.ID] = m
	}
	list.Members = slices.Collect(maps.Values(members))
	return raft, list
}

// isValid says whether etcd accepts a change of these members, whose ID was never removed.
func (f Files) isValid(members map[uint64]failover.ConfMember, c failover.ConfChange) bool {
	m, listed := members[c.ID]
	urlTaken := false
	hasLearner := false
	for _, other := range members {
		shared := func(url string) bool { return slices.Contains(c.PeerURLs, url) }
		urlTaken = urlTaken || other.ID != c.ID && slices.ContainsFunc(other.PeerURLs, shared)
		hasLearner = hasLearner || other.Learner
	}
	switch c.Kind {
	case failover.ChangeAdd:
		return !listed && !urlTaken
	case failover.ChangeAddLearner: // only the database shows what --max-learners has allowed
		return !listed && !urlTaken && (!hasLearner || f.Stored.knows(c.ID))
	case failover.ChangePromote:
		return m.Learner
	case failover.ChangeUpdate:
		return listed && !urlTaken
	case failover.ChangeRemove:
		return listed
	}
	return false
}
