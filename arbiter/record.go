package arbiter

import (
	"slices"
	"strings"
)

// HistoryLen is how many claims a record remembers.
const HistoryLen = 16

// Position is a place in a Raft log.
type Position struct {
	Index uint64 `json:"index"`
	Term  uint64 `json:"term"`
}

// Member names an etcd member. The ID is its identity; the name is for people.
type Member struct {
	ID   uint64 `json:"id"` // encoded as 16 hex digits, as etcdctl prints it
	Name string `json:"name"`
}

// Record is the arbiter's one value (docs/design/protocol.md, "The record"). It is comparable: a
// whole record can be part of a map key or of a core state. Zero values mean "not there". Times are
// Unix milliseconds of the writer's own clock and inform people only; no rule reads them (P20).
type Record struct {
	ID         string // record ID: random, chosen at creation (P3)
	ClusterID  uint64 // the etcd cluster (F38)
	Generation uint64 // G: grows with every claim and with nothing else (P2)
	Survivor   Member // zero: nobody yet
	Nonce      string // fresh in every swap of any kind (ABA)
	ClaimNonce string // the Nonce of the swap that made the last claim (P1, P16)
	Reason     string // why the last claim was made, for people
	CreatedAt  int64
	ClaimedAt  int64
	WrittenAt  int64 // the last swap of any kind

	// ClaimEnd is the end of the claimer's log when it claimed (P7, P4 b).
	ClaimEnd Position
	// Fork is where the survivor's own history begins: its first appended entry (P10).
	Fork Position
	// Confirmed is the applied index, with its entry's term, that the survivor
	// confirmed while alone (P10). It belongs to this generation.
	Confirmed   Position
	ConfirmedAt int64

	// Whole: the pair was whole, with its token, at this generation (P14). Zero: no note.
	WholeGeneration uint64
	WholeMembers    [2]uint64
	WholeAt         int64

	// Mark is the commit mark (P15): the commit index of a whole pair at MarkGeneration.
	MarkGeneration uint64
	MarkIndex      uint64

	Drain    bool   // the other member is meant to stay out (P19)
	Leaving  uint64 // the member that is to be drained; with Drain: that was (P19)
	HandOver bool   // Leaving asked for that itself, and returns at its next start (P24)
	Pause    bool   // no member claims, returns or is promoted (P19)
	PauseFor int64  // milliseconds after which an agent ends the pause; zero: a person does
	Forced   bool   // this generation was claimed by force (P18)

	// Note says who paused the pair or drained a member, why, and until when; or why an agent
	// refused to drain one. It is for people, and left out if the record has no room for it.
	Note string

	// Peers has the peer URLs of both sites, with a blank between two. A site that has lost its disk
	// finds the other one by them. They are left out if the record has no room for them.
	Peers string

	// Raft has the last note of each member's agent, the older one first (P34). Claims keep them.
	Raft [2]RaftNote

	// History has the newest claims, oldest first, unused places zero at the
	// end. The newest entry describes Generation itself, once there was a claim.
	History [HistoryLen]HistoryEntry

	// Extra holds the fields of the encoded record that this version does not
	// know, as one canonical JSON object, so that they survive a rewrite.
	Extra string
}

// RaftNote says whether a member's Raft has the voters of its member list, now and at its next
// start. Only then does each write of that member need the other one.
type RaftNote struct {
	Member uint64 // zero: the place is unused
	// Etcd is the minor version of the etcd for which that holds, as major<<16|minor. Zero means that
	// it does not hold.
	Etcd uint32
}

// RaftNoteOf returns the note of a member, or the zero value.
func (r *Record) RaftNoteOf(member uint64) RaftNote {
	for _, n := range r.Raft {
		if n.Member == member {
			return n
		}
	}
	return RaftNote{}
}

// Era is the lowest generation of a pair token that counts with this record. That is the record's
// generation or, after a claim was given back, the generation in which the pair was whole before
// (P21).
func (r *Record) Era() uint64 {
	if r.WholeGeneration != 0 { // every claim drops the note
		return r.WholeGeneration
	}
	return r.Generation
}

// HasPeer says whether url is one of Peers.
func (r *Record) HasPeer(url string) bool {
	return url != "" && slices.Contains(strings.Fields(r.Peers), url)
}

// HistoryEntry is one claim, or a run of claims by one survivor (P13): it
// covers the generations First to Last and keeps the first fork of the run.
type HistoryEntry struct {
	First, Last uint64
	Survivor    uint64
	Name        string   // the survivor's, for people: a member gets a new ID with each return
	Fork        Position // where this survivor's history left the other's
	Forced      bool
	By          string // who forced it, for people (P18)
	At          int64
	Extra       string // as Record.Extra
}
