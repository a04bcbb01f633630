package agent

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"twok/internal/daemon"
	"twok/internal/daemon/check"
	etcdapi "twok/internal/etcd/api"
	etcdprocess "twok/internal/etcd/process"
	"twok/internal/pair/agentreport"
	"twok/internal/pair/failover"
	"twok/internal/pair/maintain"
	"twok/internal/pair/observe"
	"twok/internal/pair/preflight"
	"twok/internal/ui"
)

// verdict is what a status tells a person: whether the member is armed, why not, and what to do.
type verdict struct {
	armed      bool
	planned    bool // a member is away on purpose, which raises no alert
	why        failover.Reason
	remedy     string
	waitingFor string
	stuck      agentreport.Stuck
}

// statusFacts are all that a verdict follows from.
type statusFacts struct {
	name     string // of the member
	mode     daemon.Mode
	hangsFor time.Duration // the agent's loop; zero: it runs

	// Of the core.
	phase          failover.Phase
	armed          bool
	why            failover.Reason
	recordReadable bool
	recordLost     failover.Reason // why the store has no record that these data could use, or None
	drainFlag      bool            // of the record
	handOver       bool            // likewise
	hasLeft        bool            // likewise: the drained member is gone for good
	comingBack     bool            // this member has handed over, and was started again
	heldBack       bool            // see heldBack
	locked         bool            // the agent holds the locks that keep etcd from running
	single         bool            // the cluster has never been a pair
	forcesNew      bool            // etcd has --force-new-cluster
	restored       bool            // its data are a cluster of one that was restored from a snapshot
	record         failover.Reason // why the record is of no use to this member, or None
	byRehearsal    bool            // why is what the read of this member's data has found (P35)

	etcd      etcdprocess.Process
	etcdDown  time.Duration // since etcd's exit; zero: it runs, or none was seen
	lastWords etcdprocess.LastWords

	checks *observe.Results // nil: none have run
	// diskFailure is the error of a disk that has failed or hangs, or nil.
	diskFailure error
	// failure is the error behind the core's reason, or empty.
	failure  string
	hasLogin bool // --user and --password-file were given

	survivor *survivorFailure // nil: its member list was read, or not asked for
	// survivorLost says that this etcd is stopped on purpose, and the survivor gives no sign of life.
	survivorLost   bool
	survivorServes bool // its member list was read
}

// factsOf begins the facts with those of the core and of etcd's process.
func factsOf(s *failover.State, p etcdprocess.Process, now time.Time) statusFacts {
	f := statusFacts{phase: s.Phase, recordReadable: s.RecStatus == failover.Readable, etcd: p,
		drainFlag: s.Rec.Drain, handOver: s.Rec.HandOver, heldBack: heldBack(s), locked: s.Locked}
	f.armed, f.why = s.Armed()
	f.hasLeft = maintain.HasLeft(s.Rec)
	f.recordLost = s.RecordLost()
	f.survivorServes = s.List.OK
	f.single = s.IsSingle()
	f.forcesNew = s.Obs.ForcesNewCluster
	f.restored = s.Obs.Founded && s.Obs.Restored
	f.record = s.RecordUseless()
	f.byRehearsal = s.Whole() && f.why == s.Obs.Ineligible
	f.comingBack = s.Rec.HandOver && s.Obs.Restarted && !s.Phase.HasLeader()
	if !p.Running && !p.Ended.IsZero() {
		f.etcdDown = now.Sub(p.Ended)
	}
	return f
}

// verdicts is the order in which causes hide each other. The first row that applies decides.
var verdicts = []struct {
	applies func(*statusFacts) bool
	verdict func(*statusFacts) verdict
}{
	{(*statusFacts).agentHangs, (*statusFacts).agentStuck},
	{(*statusFacts).isOff, because(failover.ModeOff)},
	{(*statusFacts).diskFails, (*statusFacts).diskFailing},
	{(*statusFacts).isOnlyBarred, (*statusFacts).barred},
	{(*statusFacts).onlyObserves, because(failover.ModeObserve)},
	{(*statusFacts).waitsForStart, (*statusFacts).startWaits},
	{(*statusFacts).isRestoredAlone, (*statusFacts).restoredAlone},
	{(*statusFacts).lacksLeaderAndRecord, (*statusFacts).recordToRemake},
	{(*statusFacts).lacksEtcd, (*statusFacts).etcdNotStarted},
	{(*statusFacts).survivorRefuses, (*statusFacts).survivorError},
	{(*statusFacts).missesSurvivor, (*statusFacts).survivorSilent},
	{(*statusFacts).isByPlan, (*statusFacts).planned},
	{(*statusFacts).drainHasEnded, because(failover.NamedOther)},
	{(*statusFacts).isSingle, because(failover.OneMember)},
	{(*statusFacts).isOnlyCopy, because(failover.OnlyCopy)},
	{(*statusFacts).storeTakesNoWrite, (*statusFacts).writeFailed},
	{(*statusFacts).loginFails, (*statusFacts).loginRefused},
	{(*statusFacts).waitsInVain, (*statusFacts).causedByCheck},
}

// notStopped is part of each remedy of a fenced member whose agent only observes.
const notStopped = "the agent only observes, so it has not stopped this member's etcd, and any " +
	"write that this etcd accepts may be lost: set --mode enforce"

func (f *statusFacts) verdict() verdict {
	v := f.firstVerdict()
	isWithheld := f.mode == daemon.Observe && f.phase == failover.Fenced && !f.locked
	switch {
	case !isWithheld || v.why == failover.ModeObserve:
	case v.why == f.why: // the remedy of a fence says that etcd is stopped
		v.remedy = notStopped + ". In that mode: " + v.remedy
	default:
		v.remedy += "; also, " + notStopped
	}
	return v
}

func (f *statusFacts) firstVerdict() verdict {
	for _, row := range verdicts {
		if row.applies(f) {
			return row.verdict(f)
		}
	}
	v := f.with(f.why, f.failure)
	v.armed = f.armed
	return v
}

// with is the verdict of a member that is not armed. cause comes before the reason's remedy.
func (f *statusFacts) with(why failover.Reason, cause string) verdict {
	v := verdict{why: why, remedy: why.Remedy(), waitingFor: waitingFor(f.phase, why)}
	if cause != "" {
		v.remedy = cause + ": " + v.remedy
	}
	return v
}

func because(why failover.Reason) func(*statusFacts) verdict {
	return func(f *statusFacts) verdict { return f.with(why, "") }
}

func (f *statusFacts) agentHangs() bool { return f.hangsFor > 0 }

func (f *statusFacts) agentStuck() verdict {
	v := f.with(failover.AgentStuck, "")
	v.waitingFor = fmt.Sprintf("the agent itself, for %v", f.hangsFor.Round(time.Second))
	return v
}

func (f *statusFacts) isOff() bool { return f.mode == daemon.Off }

func (f *statusFacts) diskFails() bool { return f.diskFailure != nil }

func (f *statusFacts) diskFailing() verdict {
	return f.with(failover.DiskFailing, f.diskFailure.Error())
}

// isOnlyBarred says whether a check bars the member, and the core has no other reason.
func (f *statusFacts) isOnlyBarred() bool {
	noReason := f.why == failover.None && f.phase != failover.Alone
	return f.checks != nil && len(f.checks.Barring) > 0 && (noReason || f.why == failover.Barred)
}

func (f *statusFacts) barred() verdict {
	v := f.with(failover.Barred, "")
	v.remedy = f.checks.Barring[0].Name + ": " + f.checks.Barring[0].Remedy
	return v
}

// onlyObserves says whether the mode is all that is in the way.
func (f *statusFacts) onlyObserves() bool {
	noFault := f.why == failover.None || f.phase == failover.Alone || f.heldBack
	return f.mode == daemon.Observe && noFault
}

func (f *statusFacts) lacksLeaderAndRecord() bool {
	waits := f.phase == failover.Leaderless || f.phase == failover.Lost || f.phase == failover.Fenced
	isOutranked := f.why == failover.SplitBrain // the other member serves, so no claim may be forced
	isStranded := waits && !isOutranked || f.why == failover.SurvivorSilent
	return f.recordLost != failover.None && isStranded
}

// recordToRemake replaces a remedy that needs a leader.
func (f *statusFacts) recordToRemake() verdict {
	v := f.with(f.recordLost, "")
	if f.survivorServes || f.survivor != nil && f.survivor.alive {
		v.remedy = "the store has no record for this member, and the other one is running: follow the " +
			"advice of twok status there, and do not force a claim"
		return v
	}
	v.remedy = "the store has lost the record, or the URL is wrong, and this member has no leader: " +
		"start the other member, and run twok status there; only if it is permanently gone, run `twok " +
		"arbiter claim --accept-data-loss --record-lost --member " +
		ui.ShellWord(cmp.Or(f.name, "NAME")) + "`: docs/tasks/force-claim.md"
	return v
}

// notStartedAfter is longer than systemd and a kubelet need to start etcd.
const notStartedAfter = 10 * time.Second

func (f *statusFacts) lacksEtcd() bool {
	waits := f.phase == failover.Leaderless || f.phase == failover.Lost
	needed := f.phase == failover.CatchingUp || waits && f.why == failover.EtcdDown
	neverSeen := !f.etcd.Running && f.etcd.Starts == 0
	return needed && (f.etcdDown > notStartedAfter || neverSeen && f.lastWords.Fatal != "")
}

// etcdNotStarted cannot tell an etcd that nobody starts from one that exits before it opens its
// database, as it does after a mistake in its settings.
func (f *statusFacts) etcdNotStarted() verdict {
	v := f.with(failover.EtcdNotStarted, "")
	switch w := f.lastWords; {
	case w.Fatal != "":
		v.remedy = "etcd exits on startup with " + w.Fatal + ": fix that error"
	case w.Pod:
		v.remedy = "the kubelet cannot start etcd: look for an error in its " +
			"manifest, with " + w.Command() + " and journalctl -u kubelet"
	case w.Unit != "":
		v.remedy = "start " + w.Unit + "; if etcd exits immediately, fix the error in its log: " +
			w.Command()
	}
	how := "it exited"
	if f.etcd.Stopped {
		how = "twok stopped it"
	}
	v.waitingFor = "an administrator to start etcd"
	if f.etcdDown > 0 {
		v.waitingFor += fmt.Sprintf(": %s %v ago, and none has run since", how,
			f.etcdDown.Round(time.Second))
	}
	if f.etcd.NotStarted != nil {
		v.waitingFor += " (" + f.etcd.NotStarted.Error() + ")"
	}
	return v
}

// isHaltedByPlan says whether a drained member whose etcd is stopped does not reach the survivor.
// That is no fault while it has no need to.
func (f *statusFacts) isHaltedByPlan() bool {
	silent := f.phase == failover.Lost && f.why == failover.SurvivorSilent
	return silent && f.drainFlag && !f.comingBack
}

func (f *statusFacts) missesSurvivor() bool {
	return f.survivorLost || f.why == failover.SurvivorSilent && !f.isHaltedByPlan()
}

// survivorRefuses says whether the survivor lives, so that no forced claim may be suggested.
func (f *statusFacts) survivorRefuses() bool {
	waits := f.missesSurvivor() || f.why == failover.StoppedOnLoss || f.why == failover.Overridden
	return waits && f.survivor != nil && f.survivor.alive
}

func (f *statusFacts) survivorError() verdict {
	return f.with(failover.SurvivorError, f.survivor.text)
}

func (f *statusFacts) survivorSilent() verdict {
	if f.survivor == nil {
		return f.with(failover.SurvivorSilent, "")
	}
	return f.with(failover.SurvivorSilent, f.survivor.text)
}

func (f *statusFacts) isSingle() bool { return f.single }

func (f *statusFacts) isOnlyCopy() bool {
	return f.phase == failover.Alone && f.why == failover.None
}

func (f *statusFacts) isByPlan() bool {
	isOut := f.why == failover.Drained || f.why == failover.StoppedOnLoss && !f.comingBack
	return f.drainFlag && (isOut || f.isOnlyCopy() || f.isHaltedByPlan())
}

func (f *statusFacts) planned() verdict {
	v := f.with(failover.Drained, "")
	if f.handOver {
		v = f.with(failover.HandedOver, "")
	}
	if f.hasLeft && f.phase == failover.Alone {
		v.remedy = maintain.AfterLeave
	}
	if f.comingBack {
		v.remedy = "wait: this member has restarted and is rejoining"
		v.waitingFor = "the end of the hand-over"
	}
	v.planned = true
	return v
}

func (f *statusFacts) drainHasEnded() bool { return f.why == failover.Drained }

func (f *statusFacts) storeTakesNoWrite() bool {
	return f.why == failover.RecordUnavailable && f.recordReadable
}

func (f *statusFacts) writeFailed() verdict { return f.with(failover.WriteFailed, f.failure) }

func (f *statusFacts) loginFails() bool { return f.why == failover.EtcdAuth && f.hasLogin }

func (f *statusFacts) loginRefused() verdict {
	v := f.with(failover.EtcdAuth, "")
	v.remedy = "etcd refuses the agent's user, who needs the root role: " + etcdapi.PasswordRemedy
	return v
}

// causingCheck finds a check whose refusal shows that the wait for the reason will not end.
func (f *statusFacts) causingCheck() int {
	if f.checks == nil {
		return -1
	}
	return slices.IndexFunc(f.checks.All, func(r check.Result) bool {
		return r.State == check.Refused && slices.Contains(preflight.Lookup(r.Name).HoldsUp, f.why)
	})
}

func (f *statusFacts) waitsInVain() bool { return f.causingCheck() >= 0 }

func (f *statusFacts) causedByCheck() verdict {
	r := f.checks.All[f.causingCheck()]
	v := f.with(f.why, "")
	v.remedy = r.Name + ": " + r.Detail + ": " + r.Remedy
	return v
}

// waitingFor says in words what the agent's next move depends on.
func waitingFor(p failover.Phase, why failover.Reason) string {
	switch {
	case p.InPair() && why == failover.None:
		return "nothing: the pair is whole"
	case why == failover.OnlyCopy:
		return "the other member to come back"
	}
	return cmp.Or(waitingForByPhase[p], waitingForByReason[why], why.String())
}

var waitingForByPhase = map[failover.Phase]string{
	failover.Starting:   "the first poll of etcd",
	failover.Stopping:   "etcd to stop and release its locks",
	failover.Deciding:   "the arbiter",
	failover.Claiming:   "the arbiter",
	failover.Rechecking: "the arbiter",
	failover.Appending:  "the append to the WAL",
	failover.Releasing:  "etcd to start",
	failover.Joining:    "the survivor's member list",
	failover.Preparing:  "the WAL under its new member ID",
	failover.Promoting:  "the promotion",
}

var waitingForByReason = map[failover.Reason]string{
	failover.NoLeader:       "a leader, or claim-after",
	failover.NamedOther:     "the survivor",
	failover.OneMember:      "a second member",
	failover.SurvivorSilent: "the survivor to respond",
	failover.SurvivorError:  "that error to be corrected",
	failover.NotConfirmed:   "the survivor's confirmation",
	failover.NotKeepingUp:   "the learner to keep up",
	failover.HoldDown:       "the hold-down",
	failover.CatchingUpLog:  "the learner to catch up",
	failover.TokenPending:   "the pair token",
	failover.TokenMissing:   "the pair token",
	failover.DataUnchecked:  "the data to be read",
	failover.RecordMissing:  "the record to be created",
	failover.RecordAbsent:   "a record in the store",
	failover.RecordUnread:   "the record to be read",
	failover.EtcdDown:       "etcd",
	failover.EtcdUnseen:     "etcd's client port to respond",
	failover.EtcdAuth:       "etcd to accept the agent's credentials",
	failover.SwapUnknown:    "the outcome of the claim",
	failover.RateLimited:    "etcd to have run for a while",
	failover.StoppedOnLoss:  "the survivor to respond",
	failover.StartWaits:     "the record to allow etcd's start",
	failover.ApplyingLog:    "etcd to apply its log",
	failover.VoteUnsure:     "the other member's agent to check its Raft configuration",
	failover.WriteFailed:    "the store to accept a write",
	failover.Drained:        "an administrator to run twok undrain",
	failover.HandedOver:     "the member that handed over to be started",
}
