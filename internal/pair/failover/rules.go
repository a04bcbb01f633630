package failover

import (
	"slices"
	"strings"

	"twok/arbiter"
)

// Operation is something that a member or its agent does, and that a rule may refuse.
// Each is one bit, so a value can be a set of operations.
type Operation uint16

// The operations, in the order of the table in docs/design/rules.md.
const (
	ToStopForClaim Operation = 1 << iota // etcd is stopped for a claim (P7)
	ToRunOrder                           // the same for an operator's forced claim (P18)
	ToClaim                              // a claim is made (Eligible asks more) or given back (P21)
	ToBeArmed                            // this member could claim now; ToClaim is asked next
	ToServeAlone                         // a survivor keeps serving alone
	ToRejoin                             // a learner is added, and the local WAL rewritten (P12)
	ToBePromoted                         // that learner is promoted
	ToWriteToken                         // the pair token is written (P14)
	ToRestart                            // etcd is restarted: the peer is back, and nobody leads
	ToStopOnLoss                         // the loser's etcd is stopped, so its clients leave (P25)
)

var operationNames = [...]string{"stop etcd for a claim", "carry out a forced claim", "claim",
	"be armed", "serve alone", "rejoin", "be promoted", "write the token", "restart etcd",
	"stop etcd on loss"}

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
	{"P22", EtcdAuth, ToStopForClaim | ToBeArmed | ToRestart,
		"etcd's authentication refuses the agent",
		func(c facts) bool { return c.Obs.Denied }},
	{"P22", EtcdUnseen, ToStopForClaim | ToBeArmed | ToRestart,
		"etcd runs, and the agent cannot see whether it has a leader",
		func(c facts) bool { return c.Obs.Etcd == EtcdUnobservable }},
	{"P22", EtcdAlarm, ToStopForClaim | ToBeArmed,
		"etcd reports an error, or another alarm than NOSPACE",
		func(c facts) bool { return c.Obs.OtherAlarm }},
	{"A0", EtcdUnsafe, ToStopForClaim | ToRunOrder | ToBeArmed,
		"etcd runs with a flag that breaks the rules",
		func(c facts) bool { return c.Obs.Unsafe }},
	{"A1", StoreNotTried, ToStopForClaim | ToRunOrder | ToBeArmed,
		"the store was not probed yet",
		func(c facts) bool { return c.Obs.Store == StoreNotProbed }},
	{"A1", StoreUntrusted, ToStopForClaim | ToRunOrder | ToBeArmed,
		"the store failed its probe",
		func(c facts) bool { return c.Obs.Store == StoreProbeFailed }},
	{"P3", RecordMissing, ToStopForClaim | ToRunOrder | ToBeArmed,
		"there is neither a record nor a token",
		func(c facts) bool { return c.RecStatus == Absent && c.TokenKnown && !c.Tok.Present }},
	{"P11", RecordUnread, ToStopForClaim | ToRunOrder | ToBeArmed,
		"the last attempt to read the record failed",
		func(c facts) bool { return c.RecStatus != Readable }},
	{"P12", RecordUnread, ToRejoin,
		"the record was never read",
		func(c facts) bool { return !c.RecordKnown }},
	{"P3", RecordForeign, ToStopForClaim | ToRunOrder | ToClaim | ToBeArmed | ToServeAlone | ToRejoin,
		"the record is another cluster's than the data",
		func(c facts) bool { return c.foreign() && !c.founded() }},
	{"P23", FoundedInUse, ToStopForClaim | ToRunOrder | ToClaim | ToBeArmed | ToServeAlone | ToRejoin,
		"a site of the pair has a cluster of its own that is not plainly new",
		func(c facts) bool { return c.foundedInUse() }},
	{"P23", Founded, ToStopForClaim | ToRunOrder | ToClaim | ToBeArmed | ToServeAlone,
		"etcd founded a cluster of its own at a site of the pair",
		func(c facts) bool { return c.founded() }},
	{"P12", RecordForeign, ToRejoin,
		"the record is another cluster's than the survivor",
		func(c facts) bool { return c.Rec.ClusterID != c.List.Cluster }},
	{"P3", RecordElsewhere, ToStopForClaim | ToBeArmed | ToServeAlone,
		"the token belongs to another record",
		func(c facts) bool { return c.hasToken() && c.Tok.RecordID != c.Rec.ID }},
	{"P17", RecordOld, ToStopForClaim | ToRunOrder | ToClaim | ToBeArmed | ToServeAlone | ToRejoin,
		"a higher generation of the record was seen before",
		func(c facts) bool { return c.Rec.Generation < c.HighestGeneration }},
	{"P19", Paused, ToStopForClaim | ToRunOrder | ToClaim | ToRejoin | ToBePromoted | ToRestart,
		"the record has the pause flag",
		func(c facts) bool { return c.Rec.Pause }},
	{"P19", Drained, ToBeArmed | ToRejoin | ToBePromoted | ToWriteToken,
		"the record has the drain flag",
		func(c facts) bool { return c.Rec.Drain }},

	{"P5", ThirdVoter, ToBeArmed,
		"the member list does not have two voters",
		func(c facts) bool { return c.Obs.Voters.Count != 2 }},
	{"P4", TokenMissing, ToBeArmed,
		"there is no token",
		func(c facts) bool { return !c.TokenKnown || !c.Tok.Present }},
	{"P4", TokenMissing, ToStopForClaim,
		"there is no token, and the record does not name this member",
		func(c facts) bool { return c.TokenKnown && !c.Tok.Present && c.Rec.Survivor.ID != c.Self }},
	{"P4", TokenBad, ToBeArmed,
		"the token's key holds something else",
		func(c facts) bool { return c.Tok.Bad }},
	{"P17", RecordOld, ToBeArmed,
		"the token is of a higher generation than the record",
		func(c facts) bool { return c.Tok.Generation > c.Rec.Generation }},
	{"P14", TokenPending, ToBeArmed,
		"the token is of a lower generation than the record",
		func(c facts) bool { return c.Tok.Generation < c.Rec.Generation }},
	{"P4", TokenMisnamed, ToBeArmed,
		"the token names others than the two voters",
		func(c facts) bool { return !c.Tok.Names(c.Obs.Voters.IDs[0], c.Obs.Voters.IDs[1]) }},
	{"P4", TokenGeneration, ToStopForClaim,
		"the token is of another generation, and the record names nobody",
		func(c facts) bool { return c.otherGeneration() && c.Rec.Survivor.ID == 0 }},
	{"P4", NamedOther, ToStopForClaim,
		"the same, and the record names the other member",
		func(c facts) bool { return c.otherGeneration() && c.Rec.Survivor.ID != c.Self }},

	{"A0", EtcdUnsafe, ToServeAlone,
		"the record names nobody, and etcd runs with a flag that made it alone",
		func(c facts) bool { return c.Obs.Unsafe && c.Rec.Survivor.ID == 0 }},
	{"P16", AloneUnclaimed, ToServeAlone,
		"no claim made this member alone: somebody removed the other one (F33)",
		facts.unclaimed},

	{"P12", DiskBlank, ToRejoin,
		"the data directory is empty, the record names nobody, and nobody added this site",
		func(c facts) bool { return c.Obs.Blank && c.Rec.Survivor.ID == 0 && !c.addedByHand() }},
	{"P12", RemovedByHand, ToRejoin,
		"no claim removed this member: somebody did, and has not added it again (F16)",
		func(c facts) bool { return c.removedByHand() && !c.addedByHand() }},
	{"P12", ThirdVoter, ToRejoin,
		"the survivor does not lead alone",
		func(c facts) bool { return c.List.Voters.Count != 1 }},
	{"P12", NamedOther, ToRejoin,
		"the record does not name who leads, and nobody added this site",
		func(c facts) bool { return c.List.Voters.IDs[0] != c.Rec.Survivor.ID && !c.addedByHand() }},
	{"P10", NotConfirmed, ToRejoin,
		"the survivor has not confirmed its claim yet",
		func(c facts) bool { return c.Rec.Confirmed.Index == 0 && !c.addedByHand() }},
	{"P12", VersionUnknown, ToRejoin,
		"the local etcd's version is not known",
		func(c facts) bool { return c.Obs.Version == 0 }},
	{"P12", VersionTooOld, ToRejoin,
		"the local etcd is older than the survivor's",
		func(c facts) bool { return c.Obs.Version < c.List.Version }},
	{"P12", ForeignLearner, ToRejoin,
		"another site's learner takes the place",
		func(c facts) bool { return c.List.Stranger != 0 }},

	// These two leave the token and the notes alone, which the other member needs. Armed asks them.
	{"P22", Barred, ToStopForClaim | ToRunOrder | ToRejoin | ToRestart | ToStopOnLoss,
		"etcd is of a version that twok does not support",
		func(c facts) bool { return c.Obs.Unsupported }},
	{"P22", Barred, ToStopForClaim | ToRejoin | ToRestart | ToStopOnLoss,
		"another check bars this member",
		func(c facts) bool { return c.Obs.BarringCheck != "" }},
}

// hasToken says whether this member's token is known and can be read.
func (v *View) hasToken() bool { return v.TokenKnown && v.Tok.Present && !v.Tok.Bad }

// tokenIsBelow says whether this member's token is known to be the record's, of a lower generation.
func (v *View) tokenIsBelow(generation uint64) bool {
	return v.TokenKnown && v.Tok.isFor(&v.Rec) && v.Tok.Generation < generation
}

// namesOther says whether the record names a survivor that is not this member.
func (v *View) namesOther() bool {
	return v.Rec.Survivor.ID != 0 && v.Rec.Survivor.ID != v.Obs.Member
}

// foreign says whether this member's data are known to be of another cluster than the record.
func (v *View) foreign() bool { return v.Obs.Cluster != 0 && v.Rec.ClusterID != v.Obs.Cluster }

// otherGeneration says whether this member's token is known to be of another generation than the
// record.
func (c facts) otherGeneration() bool {
	return c.TokenKnown && (c.Tok.Generation < c.Rec.Era() || c.Tok.Generation > c.Rec.Generation)
}

// unclaimed says whether a lone leader became alone without a claim. Either the record names
// nobody. Or it names another member, but this member holds the token of that very generation, so
// nobody has claimed since the pair was whole. The other member's log then holds its own removal,
// and it cannot claim.
func (c facts) unclaimed() bool {
	wasWhole := c.hasToken() && c.Tok.Generation == c.Rec.Generation
	return c.Rec.Survivor.ID == 0 || c.namesOther() && wasWhole && !c.mayHaveClaimed()
}

// mayHaveClaimed says whether this member may be alone by a later claim than the record shows. It
// is not if the pair has committed an entry behind the log end of that claim, because the claim's
// append would have ended the pair there.
func (c facts) mayHaveClaimed() bool {
	own, rec := &c.LastClaim, &c.Rec
	pairWentOn := rec.MarkGeneration == rec.Generation && rec.MarkIndex > own.End.Index
	return own.RecordID == rec.ID && own.Generation > rec.Generation && !pairWentOn
}

// removedByHand says whether a member that the survivor's list lacks was removed by no claim: the
// record names nobody or itself, or the pair was whole with it in this generation.
func (c facts) removedByHand() bool {
	rec := &c.Rec
	byNote := rec.WholeGeneration == rec.Generation && slices.Contains(rec.WholeMembers[:], c.Self)
	byToken := c.TokenKnown && c.Tok.Present && c.Tok.RecordID == rec.ID &&
		c.Tok.Generation == rec.Generation
	return rec.Survivor.ID == 0 || rec.Survivor.ID == c.Self || byNote || byToken
}

// invited says whether a site without data finds a learner that waits for it, as kubeadm join adds
// one. The site takes that ID, because whoever added the learner will promote it.
func (v *View) invited() bool {
	return v.Obs.Blank && v.Obs.JoinsExisting && v.List.Leftover != 0 && v.List.Unstarted
}

// addedByHand says whether the site is invited while no claim is open. A person then changes the
// members, and there is no survivor for the record to name.
func (c facts) addedByHand() bool {
	return c.invited() && (c.Rec.Survivor.ID == 0 || c.Rec.WholeGeneration == c.Rec.Generation)
}
