package failover

// Reason names why an agent does not do something, or what a state lacks (P11).
// The zero value means that nothing is in the way.
type Reason uint8

// The reasons. Each has a remedy; reasonText is checked to be complete.
const (
	None Reason = iota

	// The record.
	RecordUnread        // not read yet, or the last attempt failed
	RecordUnavailable   // the arbiter does not answer
	RecordForbidden     // the arbiter refuses our credentials
	RecordMisconfigured // the arbiter cannot work as configured
	RecordAbsent        // no record, and the data hold a token or are not known yet
	RecordGarbage       // empty, or not readable as a record
	RecordForeign       // not a twok record, or of another cluster (F38)
	TwokTooOld          // the record or a configuration change is of a newer version
	RecordElsewhere     // the data are bound to another record (P3)
	RecordOld           // of a lower generation than one seen, or than the token's (P17)
	StoreUntrusted      // the store failed its probe
	StoreNotTried       // the store has not passed its probe yet
	RecordMissing       // no record and no token yet: the pair was never armed

	// The token and the configuration.
	TokenMissing    // the data hold no token, or something else under its key
	TokenGeneration // the token is of another generation
	TokenLate       // the token's entry is of another term than it names
	TokenTail       // an operation after the applied token speaks against it
	ThirdVoter      // a configuration has more than two voters, or another one than the token names
	ForeignLearner  // a learner that is not of this pair blocks the way

	// The data.
	DataUnreadable // the WAL or the database is damaged, or they contradict each other
	WALOld         // from before etcd 3.5
	RolledBack     // the data end before something that they once held (P4, P6)
	DiskFull       // not enough space for an append or a rewrite

	// Etcd.
	EtcdUnsafe     // runs with --force-new-cluster, --unsafe-no-fsync or --pre-vote=false (A0)
	EtcdDown       // etcd does not run, or does not answer on its peer port
	EtcdAlarm      // etcd reports an alarm or an error (F31)
	EtcdNeverSeen  // the local etcd's version or peer URLs are not known (P12, P18)
	VersionTooOld  // the local etcd is older than the survivor's cluster version
	LockFailed     // etcd could not be stopped, or the locks not be taken
	AppendFailed   // the append to the WAL failed
	DataUnwritable // the state file or the WAL of a rejoin could not be written (P13, P16)
	HashDiffers    // the key spaces differ at the same revision (F24)

	// The other side and the operator.
	NoLeader        // no leader yet, claim-after not reached
	NamedOther      // the record names the other member, or the log holds this one's removal (F3)
	NotConfirmed    // the survivor has not confirmed in the record yet (P10)
	SurvivorSilent  // the survivor does not answer
	SwapLost        // another swap won
	SwapUnknown     // the outcome of the claim is not known yet
	RateLimited     // etcd was stopped a short while ago
	Paused          // the record's pause flag
	Drained         // the record's drain flag: the other member is meant to stay out
	HoldDown        // promotion waits, since losses were frequent (F35)
	CatchingUpLog   // the learner is not caught up
	TokenPending    // the token does not name the present voters yet (P14)
	Clone           // the record shows a claim that a copy of a member's disk has made (P16)
	Overridden      // alone, and the record names somebody else (P16)
	AloneUnclaimed  // alone without a claim: somebody removed the other member (F33)
	RemovedByHand   // removed while the pair was whole, by no claim: stays out (F16, F33)
	ThirdVoterSince // a third voter came and went after the token was written (P5)
	LogCompacted    // the log no longer reaches back to the token's entry, or to the claim (P5)
	DiskBlank       // the data directory holds no data, and there may be a record of a pair
	ForcedLearner   // an order names a learner whose survivor answers or whose log is empty (P18)
	VoteUnsure      // the other member's Raft may not count this one, and lead without it (P5, P34)
	WriteFailed     // the store answers reads, and has refused a write or does not show it (P1)
	OnlyCopy        // the survivor leads alone as it should; for people, no rule asks for it
	EtcdUnseen      // etcd runs, and its client port refuses the agent or does not answer
	EtcdAuth        // etcd's authentication refuses the agent
	Barred          // one of the agent's checks forbids it to touch etcd (P22)
	Founded         // etcd founded a new cluster at this site, empty or from a snapshot (P23)
	HandedOver      // a member stopped by plan, and rejoins at its next start (P24)
	StoppedOnLoss   // the loser's etcd is kept stopped, so that its clients leave (P25)
	FoundedInUse    // a site of the pair has a cluster of its own that is not plainly new (P23)
	SurvivorError   // the survivor answers, with an error; for people, no rule asks for it
	ApplyingLog     // etcd is the only voter by its committed log, and leads when it has applied that
	VotersDiffer    // the local etcd's Raft has other voters than its member list (P33)
	PeerServes      // the other member serves linearizable reads, and this one has no leader (P34)
	StartFailed     // the learner's etcd kept exiting on the data that were kept for it (P13)
	DataUnchecked   // the data beside the running etcd have changed, and were not read again yet
	NotKeepingUp    // as a voter this learner would stop the writes again (P12)
	SnapshotDue     // starts of etcd without the agent could give its Raft other voters (P33)
	SplitBrain      // the other member leads alone too, by a better title (P37)
	StartWaits      // etcd would lead alone, and the record has not allowed its start (P38)

	// Only a status has these. No rule asks for them.
	DiskFailing    // the data directory's file system returns errors, or has turned read-only
	EtcdNotStarted // the member needs its etcd, and none has run for a while
	AgentStuck     // the agent has not polled anything for a while (F13)
	ModeObserve
	ModeOff
	OneMember // the cluster has never been a pair
	numReasons
)

type text struct{ name, remedy string }

var reasonText = [numReasons]text{
	None: {"none", ""},
	RecordUnread: {"record-unread", "wait: the agent has not yet read the record, or has not yet " +
		"stored its generation on disk"},
	RecordUnavailable: {"arbiter-unavailable", "check that the arbiter runs and is reachable from " +
		"this site; a healthy pair works without it; " + JoinAnew},
	RecordForbidden: {"arbiter-forbidden", "check the arbiter's credentials and permissions; " +
		JoinAnew},
	RecordMisconfigured: {"arbiter-misconfigured", "check the arbiter URL and the store's settings; " +
		"see the log for the store's response; " + JoinAnew},
	RecordAbsent: {"record-absent", "this pair is bound to a record, but the store has none under " +
		"this name: check the name at the end of the arbiter URL; if the record is gone, or the pair " +
		"was restored from a snapshot, run twok arbiter init --rebind"},
	RecordGarbage: {"record-garbage", "the record is empty or cannot be read: while the pair has " +
		"a leader, run twok arbiter init --rebind --yes with the same arbiter URL"},
	RecordForeign: {"record-foreign", "the arbiter URL points to another cluster's record or to " +
		"something else: give each pair its own URL; if this member was restored from a snapshot, see " +
		"docs/tasks/restore.md; if that cluster is permanently gone, retire its record with twok " +
		"arbiter forget"},
	TwokTooOld: {"twok-too-old", "the record, or a membership change in the log, needs a newer " +
		"twok: upgrade this agent"},
	RecordElsewhere: {"record-elsewhere", "the pair is bound to another record: point both agents " +
		"to the same arbiter URL, the one that the pair was last moved to; after a move, run `twok " +
		"service install agent --join` here too, unless the agent runs in a container"},
	RecordOld: {"record-old", "the record is older than one seen before, so the store was rolled " +
		"back: while the pair has a leader, run twok arbiter init --rebind with the same arbiter URL"},
	StoreUntrusted: {"store-untrusted", "the store cannot be this pair's arbiter, because its " +
		"compare-and-swap is not atomic or it depends on the pair itself: twok agent --check reports " +
		"which; use another store"},
	StoreNotTried: {"store-not-tried", "wait: the store has not passed its probe yet; if this " +
		"persists, see the log, or run twok arbiter probe"},
	RecordMissing: {"record-missing", "the leader's agent creates the record: wait for a leader, " +
		"and if the other member leads, install or start its agent"},
	TokenMissing: {"token-missing", "wait until the pair is whole: the leader's agent writes the " +
		"token; check that it runs, and that nothing else writes the key /twok/pair"},
	TokenGeneration: {"token-generation", "this member's data is from a different generation than " +
		"the record: once the survivor leads, this member rejoins automatically"},
	TokenLate: {"token-late", "the Raft term changed while the token was being written: wait until " +
		"the leader's agent rewrites it"},
	TokenTail: {"token-tail", "the log ends with, or may come to end with, a request that could " +
		"change /twok/pair: the other member has to lead"},
	ThirdVoter: {"third-voter", "this is not a pair of two voters: remove the third member, or run " +
		"`twok leader` instead of the agents"},
	ForeignLearner: {"foreign-learner", "a learner that does not belong to this pair blocks the " +
		"rejoin: remove it with etcdctl member remove"},
	DataUnreadable: {"data-unreadable", "the WAL or the database is damaged, or they do not match: " +
		"run twok wal inspect; let the other member lead, so that this one can rejoin with a " +
		"fresh copy of the data"},
	WALOld: {"wal-old",
		"the WAL was written by an etcd older than 3.5: upgrade etcd while the pair is whole"},
	RolledBack: {"rolled-back", "the data is older than what this member once held: its disk was " +
		"restored, or a copy of its disk is running elsewhere and must be stopped; let the other " +
		"member lead, or force a claim, which is the only fix if the record names this member"},
	DiskFull: {"disk-full", "free up space on the data volume: twok needs the size of the WAL plus " +
		"128 MB, and a forced claim also needs the size of the database plus 64 MB"},
	EtcdUnsafe: {"etcd-unsafe", "do not restart etcd until you have removed --force-new-cluster, " +
		"--unsafe-no-fsync and --pre-vote=false from its settings; then restart etcd if it is " +
		"running with one of these flags"},
	EtcdDown: {"etcd-down",
		"etcd is not running, or its peer port does not respond: see its log"},
	EtcdAlarm: {"etcd-alarm", "etcd has an alarm (etcdctl alarm list): for NOSPACE, compact, " +
		"defragment and disarm it; for CORRUPT, replace the data of the affected member, then disarm it"},
	EtcdUnseen: {"etcd-unseen", "etcd is running, but its client port rejects the agent or does not " +
		"respond (see etcd.error in /health): wait if etcd is being defragmented; otherwise check " +
		"--client-url and the client certificate"},
	EtcdAuth: {"etcd-auth", "etcd's authentication rejects the agent: set --user and " +
		"--password-file for a user with the root role, or use a --client-cert whose common name " +
		"is such a user"},
	Barred: {"preflight", "a failed check prevents the agent from stopping etcd: twok agent --check " +
		"reports which one, and how to fix it"},
	Founded: {"founded-anew", "etcd would serve a new cluster at a site of the pair, so the agent " +
		"keeps it stopped: after an empty disk, it rejoins automatically when the other member leads " +
		"alone; to keep the new cluster instead, stop the other member and retire the old record with " +
		"twok arbiter forget"},
	FoundedInUse: {"own-cluster", "this etcd is a separate cluster that holds data, but the record " +
		"belongs to a pair that had a member here; twok changes nothing: to keep this cluster, give " +
		"the agent another --arbiter; to discard it and rejoin that pair, stop etcd and move the " +
		"member directory out of its data directory"},
	SurvivorError: {"survivor-error", "the survivor is running, but this member cannot use its " +
		"ports: fix the error that twok status shows, and this member rejoins; do not force a claim"},
	EtcdNeverSeen: {"etcd-never-seen", "the agent needs etcd's version and peer URLs: run etcd " +
		"once while the agent is running, or run it in supervise mode with " +
		"--initial-advertise-peer-urls"},
	VersionTooOld: {"version-too-old",
		"upgrade etcd here to the survivor's version: it then rejoins automatically"},
	LockFailed: {"lock-failed", "etcd could not be stopped, or another process holds its files: " +
		"see the log"},
	AppendFailed: {"append-failed",
		"the WAL could not be written: check the disk; the claim will be retried"},
	DataUnwritable: {"data-unwritable", "the agent cannot write its state file, or the WAL for a " +
		"rejoin, in the data directory: check permissions, free space and the disk; it will try " +
		"again"},
	HashDiffers: {"hash-differs", "the two keyspaces differ at the same revision: keep both data " +
		"directories and compare them; only then empty this member's data directory manually"},
	NoLeader: {"no-leader",
		"wait: the agent claims once claim-after has elapsed, but not within 30s after twok hand-over"},
	NamedOther: {"named-other", "the other member has taken over, or has removed this one: this " +
		"one rejoins when the survivor responds"},
	NotConfirmed: {"not-confirmed", "wait: the survivor has not yet confirmed in the record that it " +
		"leads"},
	SurvivorSilent: {"survivor-silent", "the survivor does not respond: check the link and the " +
		"survivor; if it is permanently gone, twok arbiter claim lets this member take over: " +
		"docs/tasks/force-claim.md"},
	SwapLost: {"swap-lost", "another write to the record came first: the record is read again"},
	OnlyCopy: {"alone", "this member has the only copy of the newest writes: bring the other member " +
		"back, and check its backups (docs/backup.md); if its disk is lost, see " +
		"docs/tasks/replace-machine.md"},
	OneMember: {"one-member", "one member, not protected: `twok pair init` here prints the " +
		"command to run on a second machine; with kubeadm, see docs/tasks/grow-kubeadm.md"},
	SwapUnknown: {"swap-unknown",
		"wait: the agent rereads the record until the claim's outcome is known"},
	RateLimited: {"rate-limited", "wait: etcd was stopped a short while ago"},
	Paused: {"paused", "the pair was paused for maintenance (twok arbiter show reports by whom, and " +
		"until when): twok resume ends the pause"},
	Drained: {"drained",
		"an administrator took one member out of service: twok undrain lets it rejoin"},
	HandedOver: {"handed-over",
		"one member handed over when it was stopped: start it, and it rejoins automatically"},
	StoppedOnLoss: {"stopped-on-loss", "the other member leads alone, and this etcd stays stopped " +
		"(--on-loss stop): it rejoins automatically when it reaches the other member"},
	HoldDown:      {"hold-down", "wait: the link was lost several times within ten minutes"},
	CatchingUpLog: {"catching-up", "wait: the learner is catching up with the survivor"},
	TokenPending: {"token-pending", "wait: the leader's agent writes the token, which can take up " +
		"to two minutes after a node's fence command has failed; check that the agent is running"},
	Clone: {"clone", "a copy of a member's data directory is running somewhere, and has claimed " +
		"the record: find it, and keep only one; a pair that still works then takes the record " +
		"back automatically"},
	Overridden: {"overridden", "the record names another survivor: this member's etcd stays " +
		"stopped, and rejoins when that survivor leads; if the survivor is permanently gone, the only " +
		"fix is a forced claim by an administrator"},
	ThirdVoterSince: {"third-voter-since", "a third member was added and removed after the token " +
		"was written: wait until the leader's agent rewrites it; if no leader is elected, the other " +
		"member has to lead"},
	DiskBlank: {"disk-blank", "the data directory is empty: if this member's disk was replaced, it " +
		"rejoins automatically when the other one leads alone; if both disks are lost, see " +
		"docs/tasks/restore.md; if both members were wiped to start over, retire the old record with " +
		"twok arbiter forget, or give the new pair another --arbiter"},
	ForcedLearner: {"forced-learner", "a forced claim names this member, which was rejoining: if " +
		"the survivor still responds, stop its etcd; if this member's log is empty, see " +
		"docs/tasks/force-claim.md"},
	VoteUnsure: {"vote-unsure", "twok cannot confirm that the other member needs this one for each " +
		"write: run its agent in enforce mode, at this release and with the same arbiter, and check " +
		"twok status there; see docs/operations.md#rafts-voters"},
	VotersDiffer: {"voters-differ", "the voters in this etcd's Raft configuration differ from its " +
		"member list: the agent repairs that and restarts etcd, unless the pair is paused, a check " +
		"bars this member, or etcd's binary or settings have changed since it started"},
	PeerServes: {"other-member-serves", "wait if this etcd is still starting; otherwise the other " +
		"member's Raft configuration does not have this one as a voter: run its agent, which " +
		"repairs that"},
	ApplyingLog: {"applying-log", "wait: this member has taken over, and its etcd leads as soon as " +
		"it has applied its log; a restart would make it start over"},
	LogCompacted: {"log-compacted", "the log entries that followed the pair token were compacted on " +
		"this member: if there is a leader, its agent rewrites the token within about a minute; " +
		"otherwise the other member has to lead; if that member is permanently gone, force a claim"},
	RemovedByHand: {"removed-by-hand", "this member was removed while the pair was whole: add it " +
		"again with etcdctl, or retire it"},
	AloneUnclaimed: {"alone-unclaimed", "the other member was removed outside twok: add a member " +
		"again, or stop using twok; if it was lost during a move to another store, run twok arbiter " +
		"init --rebind again"},
	StartFailed: {"start-failed", "wait: etcd does not start on this member's old data, so that " +
		"data is set aside, and the member rejoins with a fresh copy"},
	DataUnchecked: {"data-unchecked",
		"wait: the agent is checking this member's data, as it would for a claim"},
	NotKeepingUp: {"not-keeping-up", "this member has blocked writes before, so it stays a learner " +
		"until it can keep up or its hold-down ends: docs/operations.md#a-member-is-slow"},
	SnapshotDue: {"snapshot-due", "wait: etcd 3.6 could save outdated voters when it replays this " +
		"log, so the agent makes etcd take a snapshot first; if this persists, restart etcd while its " +
		"agent runs in enforce mode: docs/operations.md#rafts-voters"},
	SplitBrain: {"split-brain", "the other member leads alone too, by a newer record or claim, so " +
		"this etcd stays stopped: it rejoins when both agents use the arbiter by which the other " +
		"member leads, which is the newer one after a move; to keep this member's data instead, see " +
		"docs/tasks/split-brain.md"},
	StartWaits: {"start-waits", "this etcd would accept writes alone, so it starts when the record " +
		"shows that the other member does not; if you are sure that the other member is down and that " +
		"nobody has forced a claim for it, run `twok allow-start` here"},
	WriteFailed: {"write-failed", "the store serves reads but does not store this agent's writes: " +
		"check its disk, its quota and its log, and any firewall, proxy or cache in front of it; " +
		"the write will be retried"},
	DiskFailing: {"disk-failing", "the disk of the data directory has failed or hangs: see dmesg; " +
		"repair its file system and mount it again, or give this member an empty disk: " +
		"docs/tasks/replace-machine.md#repair-a-disk"},
	EtcdNotStarted: {"etcd-not-started", "start etcd, and configure it to restart whenever it exits"},
	AgentStuck: {"agent-stuck", "the agent is blocked on the data directory's file system or on the " +
		"process that reads its log: check both, then restart the agent"},
	ModeObserve: {"mode-observe", setModeEnforce},
	ModeOff:     {"mode-off", setModeEnforce},
}

// JoinAnew is the remedy for an arbiter that will not answer again.
const JoinAnew = "if it is permanently gone, see docs/tasks/move-store.md; with a new or " +
	"reinstalled twok arbiter, run `twok service install agent --join` on both members, unless " +
	"the agents run in containers"

const setModeEnforce = "set --mode enforce on both members, or write enforce to the file named " +
	"mode in --config-dir"

// String is the reason's name, as status, metrics and log show it.
func (r Reason) String() string {
	if r >= numReasons {
		return "unknown"
	}
	return reasonText[r].name
}

// Remedy says what a person can do; empty for None.
func (r Reason) Remedy() string {
	if r >= numReasons {
		return ""
	}
	return reasonText[r].remedy
}

// MarshalText makes reasons readable in JSON.
func (r Reason) MarshalText() ([]byte, error) { return []byte(r.String()), nil }

// Reasons lists all reasons but None, for status pages and tests.
func Reasons() []Reason {
	var rs []Reason
	for r := None + 1; r < numReasons; r++ {
		rs = append(rs, r)
	}
	return rs
}
