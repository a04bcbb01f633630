package failover

import (
	"cmp"

	"twok/arbiter"
)

// Params are the agent's settings. All durations count ticks.
type Params struct {
	// ClaimAfter is the time from the last contact with the other member until a claim.
	ClaimAfter uint32
	// HeadStart is a delay. It is added to ClaimAfter once or twice, so that the two agents do not
	// both stop their etcd for the same claim. See headStarts.
	HeadStart uint32
	// ElectionTimeout is one election timeout of etcd.
	ElectionTimeout uint32 `json:"Election"`
	// HealTime is how long a pair may need for a leader because of a cut that is over by then. So a
	// shorter ClaimAfter concerns only a member that is silent.
	HealTime uint32

	// The intervals at which the record and the survivor's member list are polled.
	RecordIdle  uint32 // the record, by an armed member of a pair with a leader
	RecordAlone uint32 // the record, by a survivor that leads alone; at most RecordIdle
	RecordBusy  uint32 // the record otherwise: leaderless, lost, or in a pair that is not armed
	// ListInterval is for the member list. It is also the pause before a failed call is repeated.
	ListInterval uint32 `json:"ListEvery"`

	// ConfirmInterval is the interval at which an agent with a leader writes the record (P1, P10,
	// P15).
	ConfirmInterval uint32 `json:"ConfirmEach"`

	// The token is renewed so that its entry stays in the WAL (P5, P14). That needs at least
	// TokenMinEntries new entries, and never happens if TokenMinEntries is zero. It then happens after
	// about TokenRenewAfter, and at the latest after twice that; or after a sixth of TokenRenewAfter
	// if the WAL has TokenMaxSegments new segments, which also renew a survivor's confirmation. An
	// agent's first renewal waits for nothing.
	TokenRenewAfter  uint32 `json:"TokenEach"`
	TokenMinEntries  uint32 `json:"TokenFew"`
	TokenMaxSegments uint32 `json:"TokenSegs"`

	// MinRun and MaxRun bound the back-off after a failed claim: etcd runs for that long before it is
	// stopped again (P7).
	MinRun uint32
	MaxRun uint32
	// RetryFor is how long a claim repeats calls that the arbiter does not answer. Zero: never.
	RetryFor uint32
	// GiveBackAfter is how long a survivor's etcd may fail to start before the claim is given back
	// (P21). Zero: for ever.
	GiveBackAfter uint32 `json:"GiveBack"`

	// The hold-down delays the promotion of a member that keeps losing (F35). A loss counts if it
	// comes within HoldWindow of the last rejoin. The fourth in a row waits HoldFirst, and each
	// further one twice as long, up to HoldMax. A HoldFirst of zero turns this off,
	// except for a sick member (P12).
	// HoldMax must not exceed HoldWindow, because one timer serves both.
	HoldFirst  uint32
	HoldMax    uint32
	HoldWindow uint32

	// ReturnAfter is how long both agents must be armed before a transfer by weight (P32).
	ReturnAfter uint32

	// FlapThreshold is the number of outages in a row from which their times add up (P26). Zero:
	// never.
	FlapThreshold uint8 `json:"Outages"`
	// StopOnLoss has the loser keep its etcd stopped until it rejoins (P25).
	StopOnLoss bool
	// Live has a claim leave etcd running where it can (P30).
	Live bool
}

// RecordStatus is the outcome of reading the record.
type RecordStatus uint8

// The outcomes.
const (
	Unread RecordStatus = iota
	Readable
	Absent
	Empty
	Garbage
	Foreign
	NewerFormat // of a newer format than this agent knows
	Unavailable
	Forbidden
	Misconfigured
)

// Reason returns why no claim can be made after a read with this outcome, or None.
func (s RecordStatus) Reason() Reason {
	switch s {
	case Readable:
		return None
	case Absent:
		return RecordAbsent
	case Empty, Garbage:
		return RecordGarbage
	case Foreign:
		return RecordForeign
	case NewerFormat:
		return TwokTooOld
	case Unavailable:
		return RecordUnavailable
	case Forbidden:
		return RecordForbidden
	case Misconfigured:
		return RecordMisconfigured
	}
	return RecordUnread
}

// Own is this member's last claim. The agent stores it in the state file before the swap, so that
// an agent can distinguish its own claim from one by a copy of its disk, also after a restart
// (P16).
type Own struct {
	RecordID   string
	Generation uint64
	// Nonces are those of this member's claims that the record may show (P1): the newest attempt, the
	// first at this generation, and two earlier ones, among them the one that was last read.
	Nonces [4]string
	// End and Fork are the log end and the fork of the newest claim.
	End, Fork arbiter.Position
	// Mark and Applied are what is needed to give the claim back (P21). Mark is the commit mark of the
	// whole pair that the claim ended, or zero if the pair was not whole. Applied is the database's
	// applied index at the time of the claim.
	Mark, Applied uint64
}

// With returns what to store before claim replaces rec. It keeps the nonces of the earlier attempts
// at the same record.
func (o Own) With(rec, claim arbiter.Record) Own {
	next := Own{RecordID: claim.ID, Generation: claim.Generation, End: claim.ClaimEnd,
		Fork: claim.Fork}
	switch nonce := claim.ClaimNonce; {
	case o.RecordID != claim.ID:
		next.Nonces[0] = nonce
	case o.Nonces[0] == nonce: // the same claim is sent again (P1)
		next.Nonces = o.Nonces
	case o.Generation == claim.Generation: // a cache may hide the first attempt for a long time
		next.Nonces = [4]string{nonce, cmp.Or(o.Nonces[1], o.Nonces[0]), o.Nonces[0], o.Nonces[2]}
	default:
		next.Nonces = [4]string{nonce, nonce, o.Nonces[0], o.Nonces[1]}
	}
	if o.isIn(&rec) && !next.isIn(&rec) {
		next.Nonces[3] = rec.ClaimNonce
	}
	switch {
	case claim.WholeGeneration != 0: // an attempt to give rec's claim back, which may fail (P21)
		next.End = o.End
		next.Fork = o.Fork
		next.Mark = o.Mark
		next.Applied = o.Applied
	case rec.WholeGeneration != 0 && !claim.Drain:
		next.Mark = rec.MarkIndex
	}
	return next
}

// hasNonce says whether this member made the claim with that nonce.
func (o Own) hasNonce(nonce string) bool {
	for _, n := range o.Nonces {
		if n != "" && n == nonce {
			return true
		}
	}
	return false
}

// isIn says whether the record's claim is one that this member made.
func (o Own) isIn(rec *arbiter.Record) bool {
	return o.RecordID == rec.ID && o.hasNonce(rec.ClaimNonce)
}

// State is everything that an agent's decisions depend on. It must stay comparable, because the
// explorer uses it as the key of a map. The golden files in testdata print its fields by name.
type State struct {
	P     Params
	Phase Phase
	// Why is the reason that the agent reports: what the phase waits for, or what keeps the member
	// from being armed. Entering a phase resets it. It is for people, so no decision rests on it.
	Why Reason
	// Lacks is what the pair lacks to be whole, in Following and Leading. It outlasts a tick at which
	// the local member list cannot be read.
	Lacks Reason

	Persistent
	View
	InFlight
	Timers
	Outage
	Flapping
	StopLimits
	CriticalSection
	Admission
	Rejoin
	LeaderState

	// RaftPast decides on the Raft note (P34).
	RaftPast RaftPast

	// LastTakeover is this agent's last one, for its status. It decides nothing.
	LastTakeover Takeover
}

// Persistent is the part of the state that the agent keeps in the state file. It exists to detect a
// rolled-back store and a cloned disk. Losing it changes no member's role (F9).
type Persistent struct {
	// LastClaim is the claim that this member last tried. It is set when the swap is emitted, so the
	// record may never have shown it.
	LastClaim Own
	// HighestGeneration is the highest generation that the record with the ID Rec.ID is known to have
	// had. A record below it was rolled back, and is refused (P17). It never falls, unless the
	// record's ID or the arbiter changes.
	HighestGeneration uint64
}

// View is the latest known of the local etcd, the record and the survivor's member list. Any part
// of it may be stale.
type View struct {
	// Obs is the observation of the last tick.
	Obs Obs

	// RecStatus is the outcome of the last attempt to read the record.
	RecStatus RecordStatus
	// Rec is the record of the last read that succeeded, and RecordVersion its version, which is the
	// condition of the next swap. A failed read changes neither, and nor does this agent's own swap.
	// Both are zero until a read has succeeded.
	Rec           arbiter.Record
	RecordVersion arbiter.Version

	// List is the member list as last read at the other member. It is cleared when a read fails, and
	// when this member becomes a voter with a leader.
	List List

	// Tok is the pair token that this member has applied, if TokenKnown. It comes from etcd or from
	// the data under the locks. Unlike Obs.Token it is kept while etcd cannot be asked, which is when
	// a claim needs it. If the data hold no token, TokenKnown is true and Tok.Present false.
	Tok        Token
	TokenKnown bool

	// WALCheck is the result of the action PrereadWAL, which reads the WAL beside the running etcd.
	// etcd is stopped for a claim only if it is None, so that no stop is in vain (P7). It is
	// DataUnchecked until that action has answered in this outage, and beside this etcd.
	WALCheck Reason
}

// InFlight describes the actions that were emitted and are not answered yet.
type InFlight struct {
	// ArbiterAction and SiteAction are two slots, one for a call to the arbiter and one for any other
	// action, local or at the other member, so that neither kind has to wait for the other. A free
	// slot holds NoAction. emit fills a slot, and only the matching reply frees it.
	ArbiterAction, SiteAction ActionKind
	// Purpose is what the swap in flight is for, because its reply does not say. It is NoPurpose while
	// there is none.
	Purpose Purpose
	// Unverified is the reply to the last swap, until a read has answered after it. That read has to
	// show another version of the record (P1).
	Unverified SwapReply
	// FreshRead says that the latest read of the record began after the locks were taken (P7), or
	// after the token became due (P14). An earlier read may still be in flight at that moment, and
	// neither a claim nor a token may rest on it.
	FreshRead bool
}

// Outage is what the agent remembers during a time without a leader.
type Outage struct {
	// WasLeader says that the last leader was this member. Its agent then claims first, so that
	// leadership stays where it was (P20).
	WasLeader bool
	// PeerGone says that the other member's peer port has been silent at some time since the last
	// leader, or since the agent last stopped etcd. If the port answers now, a partition has healed.
	// That distinguishes it from an election between members that always reached each other.
	PeerGone bool
	// Fallback is why the claims of this outage restart etcd, although Params.Live is set. It stays
	// until there is a leader, so that a live append is tried only once (P30).
	Fallback Fallback
}

// StopLimits keep the agent from stopping etcd again and again for a claim that fails (P7).
type StopLimits struct {
	// Refused is why the last critical section was aborted. While the next stop has to wait, it is
	// reported in place of RateLimited, so that the operator sees the cause (P11).
	Refused Reason
	// StopBackoffExponent is the exponent of the back-off. It grows with failed claims and rejoins up
	// to 16, and is reset by a claim that succeeds or by a leader.
	StopBackoffExponent uint8
	// StopStart and StopVer are Obs.StartID and the record's version at the last stop. While both are
	// unchanged, there is no second stop.
	StopStart uint32
	// In Claiming, StopVer is the version that the claim's swap was made from. If the record still has
	// it, the swap was not applied so far.
	StopVer arbiter.Version
}

// Section is the purpose of a critical section that reads record and data, and decides on them.
type Section uint8

// The purposes.
const (
	// RestartClaim is a claim for which etcd is stopped (P7).
	RestartClaim Section = iota
	// LiveClaim is a claim beside the running etcd, without the locks (P30).
	LiveClaim
	// OrderedClaim has not waited for claim-after. So only a forced claim may follow, and none if the
	// order turns out to be void (P18).
	OrderedClaim
	// GiveBack gives this member's claim back (P21).
	GiveBack
	// StartCheck checks a lone member's data against the record before its etcd starts (P38). No claim
	// follows.
	StartCheck
)

// Live says whether a claim is under way beside the running etcd.
func (s *State) Live() bool { return s.Section == LiveClaim }

// Fence says why the agent keeps etcd down. The zero value means that it does not.
type Fence struct {
	// Why is kept apart from State.Why, which changes with each phase. It is StoppedOnLoss after a
	// confirmed loss, so that clients move to the survivor (P25), or because etcd is stopped or about
	// to start (P27).
	Why Reason
	// Optional says that the fenced data cannot lead alone, so safety does not need the locks. They
	// are then released when a person stops etcd or the settings change (P27, P29).
	Optional bool
}

// Held says whether the member is fenced.
func (f Fence) Held() bool { return f.Why != None }

// endsWithRejoin says whether the record names another member, which this one may rejoin.
func (f Fence) endsWithRejoin() bool { return f.Why == Overridden || f.Why == StoppedOnLoss }

// CriticalSection describes the time in which the agent holds the locks of the data directory, or
// is about to, so that etcd cannot run. A live claim is a critical section without locks.
type CriticalSection struct {
	// Section is what the critical section is for, from Stopping to Rechecking.
	Section Section
	// Candidate is the ID in whose name a live claim has asked for the vote. It is new for each claim,
	// so a WAL with this vote belongs to the etcd that got the message (P31).
	Candidate uint64
	// Locked says that the locks are held: from a Stop that succeeded until a Release that did.
	Locked bool
	// Fence outlasts the phase Fenced: if a rejoin or a forced claim fails, the agent goes back there
	// and does not release the locks (P16). keepDown sets it, and only a release ends it.
	Fence Fence
	// Data is the data directory as read under these locks. The claim is decided on it and the append
	// is computed from it. It is cleared when the locks are released.
	Data Data
	// Retried says that this claim has repeated a call to the arbiter. The first retry is always made,
	// and further ones only on conditions: see retryCall.
	Retried bool
	// TokenWaitReads counts the reads of the record in which a lone member did not know its own token
	// yet. It is not fenced before tokenWaitReads of them, because the token may show that nobody has
	// claimed. It has nothing to do with Retried.
	TokenWaitReads uint8
	// NewID is the member ID that the WAL is about to get: that of the learner in a rejoin, or a fresh
	// one in a forced claim. It is zero otherwise, and after a failure.
	NewID uint64
	// ReplacedID is that of the data which this agent has last replaced for an order (P18). The order
	// names that ID, and is meant for this site.
	ReplacedID uint64
}

// Promotion is how far a learner has come on its way to a voter.
type Promotion uint8

// The stages.
const (
	NotCompared Promotion = iota
	// HashesEqual means that the promotion only waits for the hold-down or for the table. That
	// saves comparisons during the wait. One more follows when the wait ends.
	HashesEqual
	// PromotionPending means that it was requested, and no member list was read since. It may have
	// been applied, so the list is read before anything is repeated (F6).
	PromotionPending
	// Promoted means that the survivor lists this member as a voter. The local etcd may show a learner
	// for a while yet, which must not start the catch-up again.
	Promoted
)

// leave goes back to NotCompared if the promotion is at this stage.
func (p *Promotion) leave(stage Promotion) {
	if *p == stage {
		*p = NotCompared
	}
}

// OldData is what becomes of the data that a loser had. It lets a rejoin begin anew only once
// (P13).
type OldData uint8

// The fates.
const (
	MayBeKept OldData = iota // KeepLog decides
	Unusable                 // etcd does not start on them, so the next rewrite sets them aside
	SetAside
)

// Removal is what this member knows of its own removal.
type Removal uint8

// The stages.
const (
	NotRemoved Removal = iota
	// RemovalListed means that a linearizable member list at the survivor lacked this member. That
	// makes it the loser even if the record cannot be read (P12).
	RemovalListed
	// RemovalLookedUp means that the record was read since. A claim comes before the removal, so only
	// such a record can show that there was none.
	RemovalLookedUp
)

// Rejoin is the progress of a loser on its way back into the pair.
type Rejoin struct {
	Removal   Removal // a list that has the member clears it
	Promotion Promotion
	OldData   OldData
	// RecentLosses counts the losses in a row that came within HoldWindow of the last rejoin, up to
	// 32. It sets the length of the hold-down (F35).
	RecentLosses uint8
	// Excused says that this member's health was not seen to stop the writes: since it last voted, it
	// was drained, a sound link was silent for claim-after, or this agent has started. Its symptoms
	// are then only a guess, and do not delay its promotion (P12).
	Excused bool
}

// LeaderState is what the agent remembers of its periodic work, most of which it does while its
// member leads: the token, the notes in the record, and the removal of old WALs.
type LeaderState struct {
	// TokenStale says that the token must be written again although it matches the record, because it
	// may not allow a claim. Its entry may be of a later term than it names (P14), a third voter was
	// seen (P5), or both members were restored (P15). Only a token write in the right term clears it.
	TokenStale bool
	// TokenWritten says that this agent has written the token since it started. Until then a third
	// voter may have come and gone unseen (P5), so the renewal is urgent.
	TokenWritten bool
	// TokenAt is the commit index at this agent's last token write, and ProofSegment the newest WAL
	// segment at that write or at its last confirmation. The growth of the log since then decides when
	// they are renewed. Both are zero until the first write in this role.
	TokenAt      uint64
	ProofSegment uint64
	// SwapWhy is why the last swap failed, or None after one that the store has shown. It disarms,
	// because a store that loses these writes would lose a claim too (P1).
	SwapWhy Reason
	// DiscardedAt is the generation in which replaced WALs were last discarded, so that this happens
	// once in each.
	DiscardedAt uint64
}

// SwapReply is what the store, or something before it, has said of a swap.
type SwapReply uint8

// The replies.
const (
	NoReply      SwapReply = iota // there is nothing to verify
	MaybeApplied                  // a conflict, or no answer
	SaidApplied
)

// Purpose says what a swap is for.
type Purpose uint8

// The purposes.
const (
	NoPurpose        Purpose = iota
	ForCreate                // the first record (P3)
	ForClaim                 // a claim under the locks, which an append follows (P7)
	ForConfirm               // the survivor's confirmation (P10)
	ForWhole                 // the whole note (P14)
	ForMark                  // the commit mark (P15), or a follower's test of the store (P1)
	ForUnlockedClaim         // a claim without locks or append (P16, P17)
	ForFlags                 // the end of a pause or of a drain (P19, P24)
	ForGiveBack              // the claim that gives an earlier one back (P21)
	ForDrain                 // the claim of a drain (P19)
	ForRaftNote              // the note on this member's Raft (P34)
)

// claims says whether the swap raises the generation.
func (p Purpose) claims() bool {
	return p == ForClaim || p == ForUnlockedClaim || p == ForGiveBack || p == ForDrain
}

// periodic says whether the swap is one of those that Params.ConfirmInterval makes due.
func (p Purpose) periodic() bool { return p == ForConfirm || p == ForWhole || p == ForMark }

// Offline returns the state and the first action of a claim that an operator makes without a
// running agent. It begins with the stop. known is what the state file says of both etcds.
func Offline(p Params, mine Own, known Obs) (State, Action) {
	p.RetryFor = 0 // there are no ticks
	s := New(p, mine)
	s.Obs = known
	s.Phase = Stopping
	s.SiteAction = Stop
	return s, Action{Kind: Stop, For: ToStopForClaim}
}

// New is the state of an agent that has just started.
func New(p Params, mine Own) State {
	s := State{P: p}
	s.LastClaim = mine
	s.WALCheck = DataUnchecked
	s.Excused = true
	s.LossAge = p.HoldWindow
	s.RecordAge = p.RecordIdle
	s.ListAge = p.ListInterval
	s.NoteAge = p.ConfirmInterval
	return s
}
