package failover

import (
	"slices"
	"strings"

	"twok/arbiter"
)

// Operation is something that a member or its agent does, and that a rule may refuse.
// Each is one bit, so a value can be a set of operations.
type Operation uint32

// The operations, in the order of the table in docs/design/rules.md.
const (
	ToStopForClaim  Operation = 1 << iota // etcd is stopped, or steps down, for a claim (P7, P30)
	ToRunOrder                            // the same for an operator's forced claim (P18)
	ToFinishClaim                         // the same for a live claim that etcd does not answer (P30)
	ToClaim                               // any claim is made (Eligible asks more)
	ToClaimUnforced                       // the same without an order, and with an append (P34)
	ToGiveBack                            // etcd is stopped, and a claim given back (P21)
	ToBeArmed                             // the pair is whole; State.Armed asks more
	ToServeAlone                          // a survivor keeps serving alone
	ToRejoin                              // a learner is added, and etcd stopped for its new ID (P12)
	ToBePromoted                          // that learner is promoted
	ToWriteToken                          // the pair token is written (P14)
	ToNoteRaft                            // the record is told of this member's Raft (P34)
	ToRestartRaft                         // etcd is restarted, because its voters differ (P33)
	ToStopOnLoss                          // the loser's etcd is stopped, so its clients leave (P25)
	ToKeepDown                            // an etcd that must not serve is stopped (P16, P24)
	ToChangeData                          // the data are changed, on disk or by a message
	ToTransfer                            // a drain gives the leadership to this member (P19)
	ToPrefer                              // the higher weight gets the leadership (P32)
)

const (
	// toRunAgain are all operations that stop etcd and let it start again.
	toRunAgain = ToStopForClaim | ToRunOrder | ToFinishClaim | ToGiveBack | ToRejoin | ToRestartRaft
	// toUseRecord are all operations that rest on the record being this pair's present one.
	toUseRecord = ToStopForClaim | ToRunOrder | ToClaim | ToGiveBack | ToBeArmed | ToServeAlone |
		ToRejoin | ToNoteRaft
)

var operationNames = [...]string{"interrupt etcd for a claim", "carry out a forced claim",
	"stop etcd to finish a live claim", "claim", "make a regular claim",
	"give a claim back", "be armed", "serve alone", "rejoin", "be promoted",
	"write the token", "write the Raft note",
	"restart etcd to fix its voters", "stop etcd on loss", "keep etcd down", "change the data",
	"take the leadership for a drain", "transfer by weight"}

// String names the operations of a set.
func (d Operation) String() string {
	var names []string
	for i, name := range operationNames {
		if d&(1<<i) != 0 {
			names = append(names, name)
		}
	}
	return strings.Join(names, ", ")
}

// facts are what the refusals are evaluated on: the latest observations, and the state file. The
// timers are left out, so that time cannot decide whether something is allowed (P20).
type facts struct {
	*View
	*Persistent
	Self uint64
	// Peer is the other voter that a claim would remove. Zero: there is none, or only the data show
	// it.
	Peer uint64
}

// facts returns what the table is evaluated on. Data that were read for a decision come first.
func (s *State) facts() facts {
	c := facts{View: &s.View, Persistent: &s.Persistent, Self: s.Obs.Member}
	if s.Data.Member != 0 {
		c.Self = s.Data.Member
		c.Peer = s.Data.Confs.Other
	} else if s.hasToken() && !c.otherGeneration() {
		c.Peer = s.Tok.Other(c.Self)
	}
	return c
}

// Refusal is one row of the table: while its condition holds, it refuses these operations.
type Refusal struct {
	Rule       string // of docs/design/protocol.md
	Why        Reason // RecordUnread stands for whatever the record's status names
	Operations Operation
	When       string // the condition in words, for the manual
	holds      func(facts) bool
}

// Refusals lists the table.
func Refusals() []Refusal { return slices.Clone(refusals) }

// refusal returns the reason of the first row that forbids the operation, or None.
func (c facts) refusal(d Operation) Reason {
	for i := range refusals {
		if r := &refusals[i]; r.Operations&d != 0 && r.holds(c) {
			if r.Why == RecordUnread {
				return c.RecStatus.Reason()
			}
			return r.Why
		}
	}
	return None
}

// Suspended returns the reason of a flag in the record that forbids every claim, or None. Commands
// ask this, and not the flags, so that the table is the only place that knows what a flag forbids.
func Suspended(rec arbiter.Record) Reason {
	return facts{View: &View{Rec: rec}, Persistent: &Persistent{}}.refusal(ToClaim)
}

// refusals is the table of what forbids each operation. The rows that concern both members come
// first. What a claim asks of the data is in eligible.go.
var refusals = []Refusal{
	{"P22", EtcdAuth, ToStopForClaim | ToBeArmed | ToRestartRaft | ToTransfer,
		"etcd's authentication rejects the agent",
		func(c facts) bool { return c.Obs.Denied }},
	{"P22", EtcdUnseen, ToStopForClaim | ToBeArmed | ToRestartRaft | ToTransfer,
		"etcd runs, and the agent cannot see whether it has a leader",
		func(c facts) bool { return c.Obs.Etcd == EtcdUnobservable }},
	{"P22", EtcdAlarm, ToStopForClaim | ToBeArmed,
		"etcd reports an error, or an alarm other than NOSPACE",
		func(c facts) bool { return c.Obs.OtherAlarm }},
	{"A0", EtcdUnsafe, toRunAgain | ToBeArmed,
		"etcd has a flag that breaks the rules, or its next start would",
		func(c facts) bool { return c.Obs.Unsafe }},
	{"A1", StoreNotTried, ToStopForClaim | ToRunOrder | ToClaim | ToGiveBack | ToBeArmed,
		"the store has not been probed yet",
		func(c facts) bool { return c.Obs.Store == StoreNotProbed }},
	{"A1", StoreUntrusted, ToStopForClaim | ToRunOrder | ToClaim | ToGiveBack | ToBeArmed,
		"the store failed its probe",
		func(c facts) bool { return c.Obs.Store == StoreProbeFailed }},
	{"P3", RecordMissing, ToStopForClaim | ToRunOrder | ToBeArmed,
		"there is neither a record nor a token",
		func(c facts) bool { return c.RecStatus == Absent && c.relation() == unbound }},
	{"P11", RecordUnread, ToStopForClaim | ToRunOrder | ToBeArmed | ToNoteRaft,
		"the last attempt to read the record failed",
		func(c facts) bool { return c.RecStatus != Readable }},
	{"P19", RecordUnread, ToRestartRaft,
		"no read of the record has completed, so the agent may not know of a pause",
		func(c facts) bool { return c.RecStatus == Unread }},
	{"P12", RecordUnread, ToRejoin,
		"the record was never read",
		func(c facts) bool { return !c.RecordKnown() }},
	{"P3", RecordForeign, toUseRecord,
		"the record and the data belong to different clusters",
		func(c facts) bool { return c.RecordIsForeign() }},
	{"P23", FoundedInUse, toUseRecord,
		"a site of the pair runs a separate cluster that is not clearly new",
		func(c facts) bool { return c.foundedInUse() }},
	{"P23", Founded, toUseRecord &^ ToRejoin,
		"etcd has founded a separate cluster at a site of the pair",
		func(c facts) bool { return c.founded() }},
	{"P23", Founded, ToRejoin,
		"that cluster was restored from a snapshot, which may be the beginning of a rollback",
		func(c facts) bool { return c.founded() && c.Obs.Restored }},
	{"P12", RecordForeign, ToRejoin,
		"the record and the survivor belong to different clusters",
		func(c facts) bool { return c.Rec.ClusterID != c.List.Cluster }},
	{"P3", RecordElsewhere, ToStopForClaim | ToBeArmed | ToServeAlone | ToNoteRaft,
		"the token belongs to another record",
		func(c facts) bool { return c.relation() == elsewhere }},
	{"P17", RecordOld, toUseRecord,
		"a higher generation of the record was seen before",
		func(c facts) bool { return c.Rec.Generation < c.HighestGeneration }},
	{"P19", Paused, toRunAgain | ToClaim | ToBePromoted,
		"the record has the pause flag",
		func(c facts) bool { return c.Rec.Pause }},
	{"P19", Drained, ToBeArmed | ToRejoin | ToBePromoted | ToWriteToken,
		"the record has the drain flag",
		func(c facts) bool { return c.Rec.Drain }},
	{"P33", SnapshotDue, ToBeArmed,
		"two starts of etcd 3.6 without the agent could make this member lead alone",
		func(c facts) bool { return c.Obs.Raft == RaftExposed }},

	{"P4", TokenMissing, ToStopForClaim,
		"there is no token, and the record does not name this member",
		func(c facts) bool { return c.relation() == unbound && c.Rec.Survivor.ID != c.Self }},
	{"P4", TokenGeneration, ToStopForClaim,
		"the token has a different generation, and the record names no member",
		func(c facts) bool { return c.otherGeneration() && c.Rec.Survivor.ID == 0 }},
	{"P4", NamedOther, ToStopForClaim,
		"the token has a different generation, and the record names the other member",
		func(c facts) bool { return c.otherGeneration() && c.Rec.Survivor.ID != c.Self }},

	{"A0", EtcdUnsafe, ToServeAlone,
		"the record names no member, and one of etcd's flags made it the only member",
		func(c facts) bool { return c.Obs.Unsafe && c.Rec.Survivor.ID == 0 }},
	{"P16", AloneUnclaimed, ToServeAlone,
		"the other member was removed manually, and not by a claim (F33)",
		facts.unclaimed},

	{"P12", DiskBlank, ToRejoin,
		"the data directory is empty, the record names no member, and nobody added this site",
		func(c facts) bool { return c.Obs.Blank && c.Rec.Survivor.ID == 0 && !c.addedByHand() }},
	{"P12", RemovedByHand, ToRejoin,
		"this member was removed manually, and has not been added again (F16)",
		func(c facts) bool { return c.removedByHand() && !c.addedByHand() }},
	{"P12", ThirdVoter, ToRejoin,
		"the survivor does not lead alone",
		func(c facts) bool { return c.List.Voters.Count != 1 }},
	{"P12", NamedOther, ToRejoin,
		"the record does not name who leads, and nobody added this site",
		func(c facts) bool { return c.List.Voters.IDs[0] != c.Rec.Survivor.ID && !c.addedByHand() }},
	{"P10", NotConfirmed, ToRejoin,
		"the survivor has not confirmed its claim yet",
		func(c facts) bool { return !isConfirmed(&c.Rec) && !c.addedByHand() }},
	{"P12", EtcdNeverSeen, ToRejoin,
		"the local etcd's version is not known",
		func(c facts) bool { return c.Obs.Version == 0 }},
	{"P12", VersionTooOld, ToRejoin,
		"the local etcd is older than the survivor's",
		func(c facts) bool { return c.Obs.Version < c.List.Version }},
	{"P12", ForeignLearner, ToRejoin,
		"the cluster already has a learner from another site",
		func(c facts) bool { return c.List.Stranger != 0 }},

	// The rest leave the token and the notes alone, which the other member needs. Armed asks them.
	{"P22", Barred, toRunAgain | ToStopOnLoss | ToChangeData,
		"twok does not support etcd's version",
		func(c facts) bool { return c.Obs.Unsupported }},
	{"P22", Barred, ToStopForClaim | ToRejoin | ToRestartRaft | ToStopOnLoss,
		"another check bars this member",
		func(c facts) bool { return c.Obs.BarringCheck != "" }},
	{"P22", Barred, ToRestartRaft,
		"the checks that query etcd have not run yet",
		func(c facts) bool { return c.Obs.ChecksPending }},
	{"P22", Barred, ToRestartRaft,
		"etcd has a leader, and its next start is the first with a new binary or new settings",
		func(c facts) bool { return c.Obs.NextStartUntested && c.Obs.Etcd == EtcdHasLeader }},
	{"P24", HandedOver, ToRestartRaft,
		"etcd is about to be stopped",
		func(c facts) bool { return c.Obs.PlannedStop }},
	{"P7", ApplyingLog, ToStopForClaim,
		"the committed log leaves this member the only voter",
		func(c facts) bool { return c.WALCheck == ApplyingLog }},
	{"P33", VotersDiffer, ToStopForClaim,
		"the running etcd's Raft voters differ from its member list, and a restart fixes that",
		func(c facts) bool { return c.Obs.Raft == RaftDiffers }},
	{"P33", VotersDiffer, ToBePromoted,
		"Raft has other voters than the member list, or would have at the next start, beyond repair",
		func(c facts) bool { return c.Obs.Raft == RaftBeyondRepair }},
	{"P34", VoteUnsure, ToStopForClaim | ToClaimUnforced,
		"nothing shows that the other member's Raft counts this one",
		func(c facts) bool { return c.Peer != 0 && !needsOther(&c.Rec, c.Peer, c.Obs.PeerVersion) }},
	{"P34", PeerServes, ToStopForClaim,
		"the other member answers a linearizable read, and this voter has no leader",
		func(c facts) bool { return c.peerServes() }},
	{"P34", CatchingUpLog, ToBePromoted,
		"nothing shows yet that this learner's Raft counts the survivor",
		func(c facts) bool { return !needsOther(&c.Rec, c.Self, c.Obs.Version) }},
	{"P32", VersionTooOld, ToPrefer,
		"the two etcds are of different minor versions",
		func(c facts) bool { return c.Obs.PeerVersion != c.Obs.Version }},
}
