package failover

import "twok/arbiter"

// Params are the agent's settings, in ticks. Zero HoldFirst means no hold-down.
type Params struct {
	ClaimAfter  uint32 // from the last contact with the other member until a claim
	HeadStart   uint32 // added once or twice, as headStarts says
	Election    uint32 // one election timeout of etcd
	WakeAfter   uint32 // peer is back, still no leader: restart etcd (lower member ID)
	WakeOther   uint32 // the same for the other member, on top of WakeAfter
	RecordIdle  uint32 // between two reads of the record with a leader in a pair
	RecordAlone uint32 // the same of a survivor that leads alone; no more than RecordIdle
	RecordBusy  uint32 // the same otherwise: leaderless, lost, or a pair that is not armed
	ListEvery   uint32 // between two looks at the survivor's member list
	ConfirmEach uint32 // between two confirmations or marks (P10, P15)
	TokenEach   uint32 // the token is written again after so long, at most twice that, if there are
	TokenFew    uint32 // at least so many new entries (zero: never),
	TokenSegs   uint32 // or after a sixth of that time with so many new WAL segments (P5, P14)
	MinRun      uint32 // etcd runs at least this long between two stops (P7)
	MaxRun      uint32
	RetryFor    uint32 // a claim repeats unanswered calls to the arbiter for so long; zero: never
	GiveBack    uint32 // a survivor's etcd may be down so long before it answers (P21); zero: for ever
	HoldFirst   uint32 // hold-down before promotion, fourth loss within HoldWindow (F35)
	HoldMax     uint32
	HoldWindow  uint32
	Outages     uint8 // from so many outages in a row on, their times add up (P26); zero: never
	StopOnLoss  bool  // the loser keeps its etcd stopped until it returns (P25)
}

// Phase is where an agent is. It follows from its own data, the record and what
// etcd says; nothing but the part called memory below outlives the process.
type Phase uint8

// The phases.
const (
	Starting   Phase = iota // nothing is known yet
	Following               // the other member leads
	Leading                 // this member leads a pair
	Alone                   // this member leads by itself
	Leaderless              // no leader: the claim clock runs
	Stopping                // for a claim: etcd is being stopped, the locks taken
	Deciding                // locks held: record, then data are read
	Claiming                // the swap is out, or its outcome is looked for
	Appending               // the swap is won, the WAL is being written
	Rechecking              // the record is read once more
	Releasing               // the locks are given back, etcd starts
	Fenced                  // locks held, etcd stays down (P10, P16)
	Lost                    // this member is the loser and waits for the survivor
	Joining                 // a learner is removed from or added to the survivor's list
	Preparing               // the local WAL gets the new member ID, under the locks
	CatchingUp              // a learner of the survivor
	Promoting               // caught up and compared: to become a voter
	numPhases
)

var phaseNames = [numPhases]string{
	"starting", "following", "leading", "alone", "leaderless", "stopping", "deciding", "claiming",
	"appending", "rechecking", "releasing", "fenced", "lost", "joining", "preparing",
	"catching-up", "promoting",
}

func (p Phase) String() string {
	if p >= numPhases {
		return "unknown"
	}
	return phaseNames[p]
}

// MarshalText makes phases readable in JSON.
func (p Phase) MarshalText() ([]byte, error) { return []byte(p.String()), nil }

// Phases lists all phases.
func Phases() []Phase {
	ps := make([]Phase, numPhases)
	for i := range ps {
		ps[i] = Phase(i)
	}
	return ps
}

// EtcdState is what the local etcd looks like from outside.
type EtcdState uint8

// The states of etcd.
const (
	EtcdUnknown  EtcdState = iota
	EtcdAway               // not running, hung, or its peer port is silent
	EtcdNoLeader           // it says so, or it has not opened its client port for want of a leader
	EtcdLed
	EtcdBlind // it runs, and the agent cannot see whether it has a leader (P22)
)

// Launch is what etcd's service manager does about an etcd that does not run (P27).
type Launch uint8

// The states of the service manager.
const (
	LaunchFree      Launch = iota // etcd runs, or may be started at any moment without notice
	LaunchHalted                  // etcd was stopped, and its next start will be announced
	LaunchAnnounced               // etcd is about to start, with flags that are not known yet
)

// StoreState is what the probe of the arbiter's store said (A1).
type StoreState uint8

// The states of the store.
const (
	StoreTrusted  StoreState = iota // nothing speaks against it
	StoreUntested                   // not tried yet, or it could not be
	StoreFaulty                     // it does not keep its promise
)

// Reason maps a state to why nobody claims.
func (s StoreState) Reason() Reason {
	switch s {
	case StoreTrusted:
		return None
	case StoreUntested:
		return StoreNotTried
	}
	return StoreUntrusted
}

// Obs is what the shell saw since the last tick. Everything in it may be stale:
// it decides when to look, never whether a rule is met (P20).
type Obs struct {
	Etcd    EtcdState
	Start   uint32 // changes with every start of etcd (P7)
	Version uint32 // minor version, major<<16|minor; zero: not known

	Member  uint64 // zero: not known
	Cluster uint64
	Leader  uint64
	Term    uint64
	Commit  uint64 // zero at a new leader, until an entry of its term is committed (P15)
	Learner bool   // this member is a learner in its own list
	Voters  Voters // of its own list; Count zero: not known

	TokenRead bool // Token is known, from the member's own data
	Token     Token

	Runs         bool   // the local etcd has a process, whether it answers or not
	Joins        bool   // etcd is told to join a cluster that exists (--initial-cluster-state)
	Blank        bool   // the data directory holds no WAL, and etcd is kept from starting on it
	Contact      bool   // the other member answered since the last tick
	Peer         bool   // the other member's peer port answers
	Stalled      bool   // that port is silent, and no linearizable read has succeeded since (P26)
	Other        uint64 // the other member's ID, as last known
	OtherVersion uint32 // the version of the other member's etcd, as Version, as last known
	Unsafe       bool   // etcd runs with a flag that A0 excludes
	Store        StoreState
	Alarm        bool   // NOSPACE
	Corrupt      bool   // any other alarm or error, as etcd last reported
	Denied       bool   // etcd's authentication refused the agent, and has not let it in since
	Unfit        string // the check that bars this member; empty: none
	Unsupported  bool   // etcd is of a version whose files twok must not change
	Unjudged     bool   // a lone member's etcd is kept from starting until the record was read (P16)
	Founded      bool   // the data never had another member, and hold no token (P23)
	InUse        bool   // with Founded: that cluster is not plainly new
	Moved        bool   // the own member list has peer URLs that this member has left (P28)
	Launch       Launch
	PeerURL      string // one of this site's peer URLs; empty: not known
	Untried      bool   // etcd's next start is the first with a new program or new settings
	Restarted    bool   // somebody wants etcd to run again, if this member has handed over (P24)
	Lag          uint32 // ticks by which a slow arbiter lengthens the head start (P20)
	Segment      uint64 // number of the newest WAL segment; zero: not known, or the first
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
	Future
	Unavailable
	Forbidden
	Misconfigured
)

// Reason maps a status to why a claim cannot rest on it.
func (s RecordStatus) Reason() Reason {
	switch s {
	case Readable:
		return None
	case Absent:
		return RecordAbsent
	case Empty:
		return RecordEmpty
	case Garbage:
		return RecordGarbage
	case Foreign:
		return RecordForeign
	case Future:
		return RecordFuture
	case Unavailable:
		return RecordUnavailable
	case Forbidden:
		return RecordForbidden
	case Misconfigured:
		return RecordMisconfigured
	}
	return RecordUnread
}

// Own is this member's last claim, stored beside its data before the swap (P16).
type Own struct {
	RecordID   string
	Generation uint64
	Nonces     [4]string        // of the own claims that the record may show, newest first (P1)
	End, Fork  arbiter.Position // of the newest
	// Mark is the commit mark of the whole pair that the newest ended, zero if there was none, and
	// Applied what the database held then (P21).
	Mark, Applied uint64
}

// With is the memory of a new claim after rec, and of the attempts before it at the same record.
func (o Own) With(rec, claim arbiter.Record) Own {
	next := Own{RecordID: claim.ID, Generation: claim.Generation, End: claim.ClaimEnd,
		Fork: claim.Fork}
	switch {
	case o.RecordID != claim.ID:
	case o.Nonces[0] == claim.ClaimNonce: // the same claim is sent again (P1)
		next.Nonces = o.Nonces
	default:
		copy(next.Nonces[1:], o.Nonces[:])
	}
	next.Nonces[0] = claim.ClaimNonce
	switch {
	case claim.WholeGeneration != 0: // an attempt to give rec's claim back, which may fail (P21)
		if !next.made(rec.ClaimNonce) {
			next.Nonces[len(next.Nonces)-1] = rec.ClaimNonce // the next attempt has to know it
		}
		next.End, next.Fork, next.Mark, next.Applied = o.End, o.Fork, o.Mark, o.Applied
	case rec.WholeGeneration != 0 && !claim.Drain:
		next.Mark = rec.MarkIndex
	}
	return next
}

func (o Own) made(nonce string) bool {
	for _, n := range o.Nonces {
		if n != "" && n == nonce {
			return true
		}
	}
	return false
}

// State is everything that an agent's decisions depend on, in groups. It is comparable, and the key
// of a map in the explorer.
type State struct {
	P     Params
	Phase Phase
	Why   Reason // what the phase waits for or what keeps the member from being armed

	Memory
	View
	Out
	Timers
	Election
	Flapping
	Stops
	Section
	Return
	Duties
}

// Memory is what the shell keeps beside the data. Losing it changes no role (F9); it only makes
// rollbacks of the store and clones visible.
type Memory struct {
	LastClaim Own
	Seen      uint64 // the highest generation read for Rec.ID (P17)
}

// View is what was seen last, of whatever age: the own etcd, the record, the survivor's list.
type View struct {
	Obs       Obs
	RecStatus RecordStatus // of the last attempt
	Rec       arbiter.Record
	RecVer    arbiter.Version
	RecKnown  bool // Rec was read at least once
	List      List
	Tok       Token // the own applied token, as last known
	TokKnown  bool
}

// Out are the operations that are out.
type Out struct {
	Arb, Site      ActionKind
	Purpose        Purpose // what the swap is for
	ReadForToken   bool    // the read is for a token
	ReadUnderLocks bool    // the read began after the locks were taken
}

// Timers count ticks. They say when to act, and no rule is given them (P20).
type Timers struct {
	NoLeader uint32 // etcd was up without a leader
	PeerLost uint32 // etcd was up, without contact with the peer
	PeerBack uint32 // the peer has been answering again
	Away     uint32 // no etcd ran, since one answered
	Held     uint32 // etcd has been down for the calls of a claim, which RetryFor limits

	RecAge   uint32 // since the last attempt to read the record ended
	ListAge  uint32 // since the last look at the list
	NoteAge  uint32 // since the last confirmation or mark
	TokenAge uint32 // since this agent's member leads, or the token was last asked for
	LossAge  uint32 // since the last return, saturating at HoldWindow

	PreWait   uint32 // until a failed preflight is tried again
	StopWait  uint32 // of running etcd, until the next stop (P7)
	JoinWait  uint32 // until a failed return is tried again
	HashWait  uint32 // until hashes that differed are compared again
	Hold      uint32 // of hold-down left (F35)
	TokenWait uint32 // until a failed token write is tried again
	SwapWait  uint32 // until a swap that failed (not a claim) is tried again
	MoveWait  uint32 // until the own peer URLs are updated again (P28)
}

// Election is what is known of a time without a leader.
type Election struct {
	WasLeader bool   // the last leader was this member
	PeerGone  bool   // the peer was silent since the last leader, or stop for a claim
	Woken     bool   // etcd was restarted for this return of the peer
	Preflight Reason // what the last preflight found; notRun: there was none in this time
}

// Stops are what the rate limits remember (P7).
type Stops struct {
	Refused   Reason // what ended the last section; shown until the next one (P11)
	StopLevel uint8
	StopStart uint32          // Obs.Start at the last stop
	StopVer   arbiter.Version // of the record at the last stop, or before the last claim
}

// Section is the time in which the locks are held, or etcd is down for another reason.
type Section struct {
	Locked      bool
	KeepDown    bool   // etcd has to stay down, whatever else fails (P16)
	KeepDownFor Reason // why, while KeepDown
	OnLoss      bool   // with KeepDown: only so that clients leave (P25)
	Optional    bool   // with KeepDown: these data cannot lead, so safety needs no lock (P27)
	Forced      bool   // the claim under way is a forced one
	ByOrder     bool   // etcd was stopped for an order, so only a forced claim may follow (P18)
	Data        Data   // as read in this section
	GivingBack  bool   // to give the own claim back (P21)
	Judging     bool   // to judge the data before etcd starts (P16)
	Retried     bool   // a call of this claim was repeated
	Retries     uint8  // reads of the record in which a lone member's token was not known yet
	NewID       uint64 // this member's next ID, as a learner or by a forced claim
}

// Return is how far a loser is on its way back.
type Return struct {
	Removed          bool // a linearizable list at the survivor lacked this member
	Equal            bool // the hashes were equal, promotion waits for Hold
	PromotionPending bool // a promotion was asked for, and no list has been read since (F6)
	Promoted         bool // the survivor lists a voter, where the own etcd may still show a learner
	HoldLevel        uint8
}

// Duties are what a leader's agent remembers of the token and of its notes.
type Duties struct {
	TokStale    bool   // write the token again: its term moved (P14), or a third voter came (P5)
	TokenAt     uint64 // commit index at this agent's last token write; zero: none as this leader
	TokenSeg    uint64 // the newest WAL segment then
	SwapWhy     Reason // why the last swap failed: an arbiter that refuses writes would refuse a claim
	DiscardedAt uint64 // the generation in which old WALs were last discarded
}

// Purpose says what a swap is for.
type Purpose uint8

// The purposes.
const (
	NoPurpose Purpose = iota
	ForCreate
	ForClaim
	ForConfirm
	ForWhole
	ForMark
	ForReassert
	ForFlags
	ForGiveBack
)

// List is a linearizable member list at the other member, through its client port,
// as it concerns this site.
type List struct {
	OK       bool // the list was read, and the answering member leads or follows a leader
	Leader   uint64
	Cluster  uint64
	Version  uint32 // cluster version, major<<16|minor
	Voters   Voters
	Self     Listing // of the ID that the own WAL carries
	Leftover uint64  // a learner with this site's peer URLs and another ID (F7)
	Stranger uint64  // a learner of neither

	Unstarted bool // Leftover has published no name, so no etcd has run under that ID
}

// Listing is what a list says of a member.
type Listing uint8

// The standings.
const (
	NotListed Listing = iota
	ListedLearner
	ListedVoter
)

// Offline is the state of a claim by hand, which begins with a stop, and that stop.
func Offline(p Params, mine Own) (State, Action) {
	p.RetryFor = 0 // there are no ticks
	s := New(p, mine)
	s.Phase, s.Site = Stopping, Stop
	return s, Action{Kind: Stop}
}

// New is the state of an agent that has just started.
func New(p Params, mine Own) State {
	s := State{P: p}
	s.LastClaim, s.Preflight = mine, notRun
	s.LossAge, s.RecAge, s.ListAge, s.NoteAge = p.HoldWindow, p.RecordIdle, p.ListEvery, p.ConfirmEach
	return s
}
