package leader

import (
	"cmp"
	"slices"
	"strconv"
	"time"
)

// Observation is the result of one poll of all members.
type Observation struct {
	Now     time.Duration // on a monotonic clock
	Self    Member        // the local member; its ID is zero until it has answered
	Members []Member      // by the local member's list, with the local member; nil: not known

	RoundTrip time.Duration // the longest one to another voter
}

// Member is what a poll has found out about one member.
type Member struct {
	ID      uint64
	Name    string
	Learner bool
	Weight  int // as WeightsKey has it

	Answered             bool   // at its client port, with the next three fields
	Leader, Term, Commit uint64 // Leader is zero if it has none
	Denied               bool   // its client port has refused the credentials

	Peer   Reach // its peer port
	Serves bool  // it has made a linearizable read for a request to its peer port

	Metrics   Reach    // its /metrics, from which the next two fields come
	Links     []uint64 // the members with which it has a Raft connection
	Snapshots []uint64 // the members to which it is sending a snapshot
}

// Reach is the result of a request that is not sent at every poll.
type Reach uint8

// The results.
const (
	NotAsked Reach = iota
	Reached
	NotReached
)

// String is how a sentence names a member.
func (m Member) String() string { return cmp.Or(m.Name, formatID(m.ID)) }

func formatID(id uint64) string { return strconv.FormatUint(id, 16) }

// member returns only the ID for a member that is not in the list.
func (obs Observation) member(id uint64) Member {
	if i := slices.IndexFunc(obs.Members, func(m Member) bool { return m.ID == id }); i >= 0 {
		return obs.Members[i]
	}
	return Member{ID: id}
}

func (obs Observation) selfIsLeader() bool {
	return obs.Self.ID != 0 && obs.Self.Leader == obs.Self.ID
}

// leader is the leader of the newest term that any member names, or zero.
func (obs Observation) leader() (id uint64) {
	var term uint64
	for _, m := range obs.Members {
		if m.Answered && m.Leader != 0 && m.Term >= term {
			id = m.Leader
			term = m.Term
		}
	}
	return id
}

// MemberState is a member's relation to the leader, as it is observed from here.
type MemberState string

// The states. StateNoLeader, StateMute and StateStalled are the symptoms of being cut off.
const (
	StateLeader   MemberState = "leader"
	StateFollower MemberState = "follower"
	StateLearner  MemberState = "learner"
	// StateNoLeader: it answers, and names no leader.
	StateNoLeader MemberState = "no-leader"
	// StateMute: only its peer port answers, because etcd has started without a leader.
	StateMute MemberState = "mute"
	// StateStalled: it names the leader, and gets no new entries.
	StateStalled MemberState = "stalled"
	// StateUnreached: neither port answers.
	StateUnreached MemberState = "unreached"
	// StateUnclear: it refuses the credentials, or names a former leader.
	StateUnclear MemberState = "unclear"
)

// CutOff says whether the state shows that the member is cut off from the leader.
func (s MemberState) CutOff() bool {
	return s == StateNoLeader || s == StateMute || s == StateStalled
}

// hasLeader says whether the member leads, or follows the leader.
func (s MemberState) hasLeader() bool { return s == StateLeader || s == StateFollower }
