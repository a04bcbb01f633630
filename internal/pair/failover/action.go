package failover

import "twok/arbiter"

// ActionKind is what the agent is asked to do.
type ActionKind uint8

// The actions, with the event that answers each.
const (
	NoAction ActionKind = iota

	// ReadRecord reads the record. Answer: RecordRead.
	ReadRecord
	// Swap stores Record if the record is still at Prev. With Claim set, Own is stored durably
	// beside the data first. Answer: Swapped.
	Swap

	// PrereadWAL reads the WAL beside the running etcd (P7). Answer: WALPreread, with as much of the
	// Data as concerns the members, if that could be read.
	PrereadWAL
	// Stop ends etcd and takes the locks; nothing to do if they are held. Answer: Stopped.
	Stop
	// ReadData reads the data under the locks, or with Live beside the running etcd, with the term at
	// Index. Answer: DataRead.
	ReadData
	// Append appends the removal of every member in Remove (P8). With ID set the WAL gets that member
	// ID first and the append begins with its addition as a voter (P18). Answer: Appended.
	Append
	// Undo truncates what Append wrote for the claim Own, under which nobody has led: the log ends at
	// Own.End again (P21). Answer: Undone.
	Undo
	// Release releases the locks and lets etcd start. With Repair it does RepairRaft first, and with
	// Campaign it then has etcd lead without an election timeout (P8). Answer: Released.
	Release
	// Restart is Stop and Release in one action, with Repair. Answer: Restarted.
	Restart

	// ListMembers reads the survivor's member list. Answer: Listed.
	ListMembers
	// RemoveLearner removes the learner ID from the survivor's list. Answer: MemberChanged.
	RemoveLearner
	// AddLearner adds this site as a learner. Answer: MemberChanged, with the new ID.
	AddLearner
	// Rewrite gives the local WAL the member ID, and keeps the log if Keep is
	// set; else the directory is set aside whole, named after Why, and replaced by an
	// empty prepared log. With Restore the directory that was set aside takes the place of the
	// present one, whose locks are then void. Answer: Rewritten.
	Rewrite
	// Compare writes a key through the survivor, waits until the learner has that revision, and
	// compares the key spaces. Answer: Compared.
	Compare
	// Promote makes the learner ID a voter, at the survivor. Answer: MemberChanged.
	Promote

	// Sample writes an entry through this member. It returns an applied position at or after that
	// entry, with its term (P10, P16), and then this member's token and voters. Answer: Sampled.
	Sample
	// WriteToken writes the pair token of Generation for RecordID by P14. Answer: TokenWritten.
	WriteToken
	// DiscardOldWALs keeps at most one replaced WAL. Answer: OldWALsDiscarded.
	DiscardOldWALs

	// TransferLeadership makes the member ID the leader: this one (P19), or the other one (P32).
	// Answer: MemberChanged.
	TransferLeadership
	// RemoveVoter removes the voter ID through the local member, which leads (P19). Answer:
	// MemberChanged.
	RemoveVoter
	// UpdateURLs gives the local member, the voter ID, its present peer URLs in the member list (P28).
	// Answer: MemberChanged.
	UpdateURLs

	// The three messages of a live append are of Term, and follow the entry After (P31). Each is
	// answered by MessageSaved, with Done when the synced WAL answers it: see RaftState.Answers.

	// SendVote asks the local etcd to vote for Candidate.
	SendVote
	// SendRemoval has it append the removal of the member ID.
	SendRemoval
	// SendCommit has it commit After, and then lead.
	SendCommit
	// SendStepDown has the local etcd enter Term, in the name of Candidate, and so forget a leader
	// that it still names (P30). Answer: MessageSaved.
	SendStepDown

	// RepairRaft gives the next start of etcd the voters of the member list, unless a running etcd has
	// other ones (P33). Answer: RaftRepaired.
	RepairRaft
	// Halt ends an etcd that has handed over, without taking the locks (P24). Answer: Halted.
	Halt
	// Evict ends each etcd that has a database open which a Rewrite has replaced (P13). Answer:
	// Halted.
	Evict
	numActions
)

var actionTable = [numActions]struct {
	name    string
	reply   EventKind
	touches bool
}{
	NoAction:           {"none", NoEvent, false},
	ReadRecord:         {"read-record", RecordRead, false},
	Swap:               {"swap", Swapped, false},
	PrereadWAL:         {"preflight", WALPreread, false},
	Stop:               {"stop", Stopped, true},
	ReadData:           {"read-data", DataRead, false},
	Append:             {"append", Appended, true},
	Undo:               {"undo", Undone, true},
	Release:            {"release", Released, false},
	Restart:            {"restart", Restarted, true},
	ListMembers:        {"look-at-list", Listed, false},
	RemoveLearner:      {"remove-learner", MemberChanged, false},
	AddLearner:         {"add-learner", MemberChanged, false},
	Rewrite:            {"rewrite", Rewritten, true},
	Compare:            {"compare", Compared, false},
	Promote:            {"promote", MemberChanged, false},
	Sample:             {"sample", Sampled, false},
	WriteToken:         {"write-token", TokenWritten, false},
	DiscardOldWALs:     {"tidy", OldWALsDiscarded, true},
	TransferLeadership: {"take-lead", MemberChanged, true},
	RemoveVoter:        {"remove-voter", MemberChanged, false},
	UpdateURLs:         {"update-urls", MemberChanged, false},
	SendVote:           {"send-vote", MessageSaved, true},
	SendRemoval:        {"send-removal", MessageSaved, true},
	SendCommit:         {"send-commit", MessageSaved, true},
	SendStepDown:       {"send-step-down", MessageSaved, true},
	RepairRaft:         {"repair-raft", RaftRepaired, true},
	Halt:               {"halt", Halted, true},
	Evict:              {"evict", Halted, true},
}

func (k ActionKind) String() string {
	if k >= numActions {
		return "unknown"
	}
	return actionTable[k].name
}

// MarshalText makes actions readable in JSON.
func (k ActionKind) MarshalText() ([]byte, error) { return []byte(k.String()), nil }

// ActionKinds lists all actions.
func ActionKinds() []ActionKind {
	var ks []ActionKind
	for k := NoAction + 1; k < numActions; k++ {
		ks = append(ks, k)
	}
	return ks
}

// onArbiter says whether the action takes the arbiter's slot of InFlight, and not the site's.
func (k ActionKind) onArbiter() bool { return k == ReadRecord || k == Swap }

// Touches says whether the action stops, restarts or sends a message to etcd, transfers the
// leadership, or changes the data directory. Such an action names the operation that it is for, and
// is emitted only if the table of refusals allows that one.
func (k ActionKind) Touches() bool { return actionTable[k].touches }

// Reply is the kind of event that answers an action.
func (k ActionKind) Reply() EventKind { return actionTable[k].reply }

// Action is one thing to do. Only the fields that its kind names are set.
type Action struct {
	Kind       ActionKind
	For        Operation       // if the kind Touches
	Record     arbiter.Record  // Swap
	Prev       arbiter.Version // Swap
	Purpose    Purpose         // Swap
	Claim      bool            // Swap
	Own        Own             // Swap with Claim; Undo
	Index      uint64          // ReadData: the index whose term is asked for
	Remove     [MaxRemove]uint64
	FormerIDs  uint8  // Append with ID: how many of Remove come before the addition
	Term       uint64 // Append and the messages: the term of the appended entries
	Forced     bool   // Append: of a forced claim, so in force in one step or not at all (P18)
	Empty      bool   // Release: etcd may start on an empty data directory
	Halted     bool   // Release: a person has stopped etcd, so the agent must not start it
	Repair     bool   // Release, Restart
	Campaign   bool   // Release
	ID         uint64 // the member, for the kinds that name one
	Keep       bool   // Rewrite
	Restore    bool   // Rewrite
	Cluster    uint64 // Rewrite: the cluster ID of the prepared log
	Why        Reason // Rewrite without Keep
	Generation uint64 // WriteToken
	RecordID   string // WriteToken, Compare

	Live      bool             // ReadData
	Fallback  Fallback         // Append: for the post-mortem
	After     arbiter.Position // SendVote, SendRemoval, SendCommit
	Candidate uint64           // SendVote, SendStepDown
}

// EventKind is what happened.
type EventKind uint8

// The events.
const (
	NoEvent EventKind = iota
	Tick
	RecordRead
	Swapped
	WALPreread
	Stopped
	DataRead
	Appended
	Undone
	Released
	Restarted
	Listed
	MemberChanged
	Rewritten
	Compared
	Sampled
	TokenWritten
	OldWALsDiscarded
	MessageSaved
	RaftRepaired
	Halted
	numEvents
)

var eventNames = [numEvents]string{
	"none", "tick", "record-read", "swapped", "preflighted", "stopped", "data-read", "appended",
	"undone", "released", "restarted", "listed", "member-changed", "rewritten", "compared", "sampled",
	"token-written", "tidied", "message-saved", "raft-repaired", "halted",
}

func (k EventKind) String() string {
	if k >= numEvents {
		return "unknown"
	}
	return eventNames[k]
}

// MarshalText makes events readable in JSON.
func (k EventKind) MarshalText() ([]byte, error) { return []byte(k.String()), nil }

// EventKinds lists all events.
func EventKinds() []EventKind {
	var ks []EventKind
	for k := Tick; k < numEvents; k++ {
		ks = append(ks, k)
	}
	return ks
}

// Outcome is how an action ended, as far as the agent knows.
type Outcome uint8

// The outcomes. The zero value is the one that promises nothing.
const (
	Unknown  Outcome = iota // may have happened, or may yet
	Done                    // happened
	Conflict                // did not happen: something else had changed
	Failed                  // did not happen
)

// Event is something that happened. Only the fields that its kind names are set;
// Stamp and Random may be set on all.
type Event struct {
	Kind    EventKind
	Outcome Outcome // all replies
	Why     Reason  // with Failed: what was in the way; Rewritten: why the log was not kept

	Obs     Obs    // Tick
	Ticks   uint32 // Tick: how many have passed since the last one; zero counts as one
	ReadNow bool   // Tick: read the record now, before its interval is over

	Status    RecordStatus    // RecordRead
	Record    arbiter.Record  // RecordRead, with Readable
	Version   arbiter.Version // RecordRead
	Seen      uint64          // RecordRead: the highest generation read before for this record ID
	PauseOver bool            // RecordRead: the record's pause has lasted its time here (P19)

	Data Data      // DataRead, WALPreread
	Raft RaftState // MessageSaved with Done

	List List   // Listed
	ID   uint64 // MemberChanged after AddLearner

	Equal    bool             // Compared with Done: the hashes were equal
	Position arbiter.Position // Sampled
	Voters   Voters           // Sampled
	Token    Token            // TokenWritten, Sampled: this member's; Compared: the survivor's

	Stamp    Stamp  // a fresh nonce and the clock
	RecordID string // a fresh record ID, for Create
	FreshID  uint64 // a member ID that was never used, not zero (P18, P31)
	Random   uint32 // a random number
}
