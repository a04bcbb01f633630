package leader

import (
	"cmp"
	"slices"
	"strconv"
	"time"
)

// Look is what one poll has seen.
type Look struct {
	At      time.Duration // on a monotonic clock
	Self    Member        // the local member; its ID is zero until it has answered
	Members []Member      // by the local member's list, with the local member; nil: not known

	RoundTrip time.Duration // the longest one to another voter
}

// Member is what was seen of one member.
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

// Reach is the result of a question that is not asked at every poll.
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
func (l Look) member(id uint64) Member {
	if i := slices.IndexFunc(l.Members, func(m Member) bool { return m.ID == id }); i >= 0 {
		return l.Members[i]
	}
	return Member{ID: id}
}

func (l Look) selfLeads() bool { return l.Self.ID != 0 && l.Self.Leader == l.Self.ID }

// leader is the leader of the newest term that any member names, or zero.
func (l Look) leader() (id uint64) {
	var term uint64
	for _, m := range l.Members {
		if m.Answered && m.Leader != 0 && m.Term >= term {
			id, term = m.Leader, m.Term
		}
	}
	return id
}

// Standing is a member's relation to the leader, as it is seen from here.
type Standing string

// The standings. NoLeader, Mute and Stalled are the signs that a member is cut off.
const (
	Leads     Standing = "leader"
	Follows   Standing = "follower"
	Learns    Standing = "learner"
	NoLeader  Standing = "no-leader" // it answers, and names no leader
	Mute      Standing = "mute"      // only its peer port answers: etcd has started without a leader
	Stalled   Standing = "stalled"   // it names the leader, and gets no new entries
	Unreached Standing = "unreached" // neither port answers
	Unclear   Standing = "unclear"   // it refuses the credentials, or names a former leader
)

// CutOff says whether the standing is a sign that the member is cut off from the leader.
func (s Standing) CutOff() bool { return s == NoLeader || s == Mute || s == Stalled }

func (s Standing) served() bool { return s == Leads || s == Follows }
