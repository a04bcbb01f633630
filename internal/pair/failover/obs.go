package failover

// EtcdState is what the local etcd looks like from outside.
type EtcdState uint8

// The states of etcd.
const (
	EtcdUnknown      EtcdState = iota
	EtcdUnreachable            // not running, hung, or its peer port is silent
	EtcdNoLeader               // it says so, or it has not opened its client port for want of a leader
	EtcdHasLeader              // it has a leader
	EtcdUnobservable           // it runs, and the agent cannot see whether it has a leader (P22)
)

// StartState says whether etcd's service manager may start an etcd that does not run (P27).
type StartState uint8

// The states of the service manager.
const (
	StartAllowed   StartState = iota // etcd runs, or may be started at any moment without notice
	StartStopped                     // etcd was stopped, and its next start will be announced
	StartAnnounced                   // etcd is about to start, with flags that are not known yet
)

// StoreState is the result of the probe of the store's compare-and-swap (A1).
type StoreState uint8

// The states of the store.
const (
	StoreTrusted     StoreState = iota // no fault is known
	StoreNotProbed                     // not probed yet, or the probe could not run
	StoreProbeFailed                   // it failed the probe
)

// Reason returns why no member may claim with a store in this state, or None.
func (s StoreState) Reason() Reason {
	switch s {
	case StoreTrusted:
		return None
	case StoreNotProbed:
		return StoreNotTried
	}
	return StoreUntrusted
}

// RaftCheck says whether the voters of the local etcd's Raft are those of its member list (P33).
type RaftCheck uint8

// The results. From RaftDiffers on, the member is not to be relied on.
const (
	RaftUnchecked    RaftCheck = iota // not worked out for this etcd yet
	RaftAgrees                        // in the running etcd, if there is one, and at its next start
	RaftNextDiffers                   // the next start would get other voters; a repair prevents that
	RaftDiffers                       // the running etcd has other voters; a restart ends that
	RaftBeyondRepair                  // one of the two has other voters, and no repair helps
	// RaftExposed means that both are right, but the next start may write a snapshot from which
	// the one after it leads alone. Only a running agent would repair that.
	RaftExposed
)

// Obs is the agent's observation of the local etcd and the other member at one tick. Everything in
// it may be stale. So it decides when a claim is tried, and never whether the data allow it (P20).
// The tags here and in Params are the fields' released names in a trace.
type Obs struct {
	Etcd    EtcdState
	StartID uint32 `json:"Start"` // changes with every start of etcd (P7)
	Version uint32 // minor version, major<<16|minor; zero: not known
	// RunningVersion is that of the process, if it has reported one. Version may be that of a program
	// which was installed since.
	RunningVersion uint32

	Member  uint64 // zero: not known
	Cluster uint64
	Leader  uint64
	Term    uint64
	Commit  uint64 // zero at a new leader, until an entry of its term is committed (P15)
	Learner bool   // this member is a learner in its own list
	Voters  Voters // of its own list; Count zero: not known

	TokenRead bool // Token is known, from the member's own data
	Token     Token

	// The local etcd's process.

	Running bool `json:"Runs"` // there is one, whether it answers or not
	// JoinsExisting says that etcd has --initial-cluster-state=existing.
	JoinsExisting bool `json:"Joins"`
	Unsafe        bool // it has a flag that A0 excludes, or its next start would
	Raft          RaftCheck
	Unsupported   bool       // it is of a version whose files twok must not change
	LiveTested    bool       // it is of a line on which the live takeover is tested (A4)
	Restarted     bool       // after a hand-over, somebody has started etcd again (P24)
	StartState    StartState `json:"Launch"`
	// CrashLoops says that etcd keeps exiting on data that a rejoin has kept (P13).
	CrashLoops bool
	// PlannedStop says that this etcd is about to be stopped, whether it can hand over or not (P24).
	PlannedStop bool
	// HandedOver says that this etcd's own hand-over has removed it, and it was not halted yet (P24).
	HandedOver bool
	// MayStray says that an earlier agent has replaced the database, and may have ended before it had
	// evicted the etcd that waited for the old one (P13).
	MayStray bool
	// NextStartUntested says that etcd's next start is the first with a new program or new settings.
	NextStartUntested bool `json:"Untried"`

	// etcd's start (P38).

	// Lone says that etcd is the only voter by its data or by its flags, and may be of a pair.
	Lone             bool
	ForcesNewCluster bool // it has --force-new-cluster
	// Aged says that its process is too old to be starting. It counts only at the agent's own start.
	Aged bool
	// OtherProcess says that the process which runs now is a later one than that of StartID.
	OtherProcess bool
	// FenceOnDisk is the reason of the fence in the data directory, which may be an earlier agent's.
	FenceOnDisk Reason
	// LockLost says that a person has replaced the data whose locks the agent holds.
	LockLost bool
	Waiver   Waiver

	// The local member.

	Blank   bool // the data directory holds no WAL, and etcd is kept from starting on it
	Founded bool // the data never had another member (P23)
	InUse   bool // with Founded: it has keys, and is too old or too much written to be new
	// Restored says, with Founded, that the data come from a snapshot.
	Restored bool
	Segment  uint64 // number of the newest WAL segment; zero: not known, or the first
	Alarm    bool   // etcd has the alarm NOSPACE
	Denied   bool   // etcd's authentication refused the agent, and has not let it in since
	// OtherAlarm says that etcd last reported another alarm than NOSPACE, or an error.
	OtherAlarm bool `json:"Corrupt"`
	// BarringCheck is the name of the preflight check that bars this member. Empty: none.
	BarringCheck string `json:"Unfit"`
	// Ineligible is the result of Rehearse on the data beside an etcd with a leader.
	Ineligible Reason
	// Rehearsed is the database as that read has found it (P5).
	Rehearsed Removals
	// Impaired says that this site would be a poor survivor and a poor voter: its disk or its etcd
	// stalls for about an election timeout, or its calls to the arbiter lose packets (P12, P20).
	Impaired bool
	// ChecksPending says that the checks which ask etcd have not run yet, so one of them may bar.
	ChecksPending bool
	// LocalPeerURL is one of this member's own peer URLs. Empty: not known.
	LocalPeerURL string `json:"PeerURL"`
	// PeerURLsChanged says that the local member list has peer URLs that this member has left (P28).
	PeerURLsChanged bool `json:"Moved"`

	// The other member.

	Contact bool // it has answered since the last tick
	Stalled bool // after a sign of trouble, the pair neither commits nor answers a read (P26)
	// StalledBefore is for how many earlier ticks that stall has lasted without being shown.
	StalledBefore uint32
	// LossyLink says that the link to it loses so many packets that Raft's streams stall (P12).
	// For a learner, any recent loss counts.
	LossyLink bool

	// Outranked says that it was seen to lead alone too, by a better Title. That outlasts the agent,
	// and a partition (P37).
	Outranked bool

	PeerReachable bool   `json:"Peer"`         // its peer port answers
	PeerID        uint64 `json:"Other"`        // as last known
	PeerVersion   uint32 `json:"OtherVersion"` // of its etcd, like Version; as last known

	// PeerArmed and PeerPreferred are from its agent's report: it is armed, and it has the higher
	// weight (P32). They are known only while this member leads.
	PeerArmed, PeerPreferred bool
	// PeerWhy is from that report too: why the other member is not armed (P35).
	PeerWhy Reason

	// The arbiter.

	Store StoreState
	// ArbiterDelay is how many ticks a slow arbiter adds to the head start (P20).
	ArbiterDelay uint32 `json:"Lag"`
}
