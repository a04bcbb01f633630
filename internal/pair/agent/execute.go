package agent

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"twok/arbiter"
	"twok/internal/clock"
	etcdprocess "twok/internal/etcd/process"
	"twok/internal/failpoint"
	"twok/internal/pair/failover"
	"twok/internal/pair/maintain"
	"twok/internal/pair/member"
	"twok/internal/pair/postmortem"
	"twok/internal/pair/statefile"
	"twok/walsurgery"
)

// actionFailpoints has, for each action, a failpoint before it is carried out and one after, named
// agent/<action>/before and agent/<action>/after.
var actionFailpoints = func() map[failover.ActionKind][2]string {
	m := map[failover.ActionKind][2]string{}
	for _, k := range failover.ActionKinds() {
		m[k] = [2]string{
			failpoint.Declare("agent/" + k.String() + "/before"),
			failpoint.Declare("agent/" + k.String() + "/after"),
		}
	}
	return m
}()

// swapFailpoints name the swaps that change the pair's state, among the many that only write notes.
var swapFailpoints = map[failover.Purpose][2]string{
	failover.ForCreate: {failpoint.Declare("agent/swap-create/before"),
		failpoint.Declare("agent/swap-create/after")},
	failover.ForClaim: {failpoint.Declare("agent/swap-claim/before"),
		failpoint.Declare("agent/swap-claim/after")},
	failover.ForWhole: {failpoint.Declare("agent/swap-whole/before"),
		failpoint.Declare("agent/swap-whole/after")},
}

// execute carries out one action and answers it.
func (a *Agent) execute(ctx context.Context, act failover.Action) failover.Event {
	e := failover.Event{Kind: act.Kind.Reply()}
	failpoints, named := swapFailpoints[act.Purpose]
	if !named {
		failpoints = actionFailpoints[act.Kind]
	}
	err := failpoint.Hit(failpoints[0])
	if err == nil {
		err = a.perform(ctx, act, &e)
	}
	if err == nil {
		err = failpoint.Hit(failpoints[1])
	}
	a.failures.note(act.Kind, err)
	if err != nil {
		if e.Outcome == failover.Done {
			e.Outcome = failover.Unknown
		}
		log := a.log.Warn
		switch {
		case act.Kind == failover.ListMembers: // expected while the other side is away
			log = a.log.Debug
		case act.Kind == failover.Compare && (isOnlyBehind(err) || errors.Is(err, context.Canceled)):
			log = a.log.Debug
		case act.Kind == failover.ReadRecord:
			log = a.log.Info
		}
		if repeated, ok := a.logLimit.allow(act.Kind.String()+" "+err.Error(), time.Now()); ok {
			log("action", zap.Stringer("action", act.Kind), zap.Error(err), zap.Int("repeated", repeated))
		}
	}
	return e
}

// perform carries out the actions that talk to etcd, and hands the others to the executor.
func (a *Agent) perform(ctx context.Context, act failover.Action, e *failover.Event) error {
	timeout := memberTimeout
	switch act.Kind {
	case failover.Stop, failover.Halt:
		a.endCampaign()
		defer a.handOver.onHalted()
		defer a.trySyncFence(nil) // afterwards, because no disk may delay the stop
		return a.executor.perform(ctx, act, e)
	case failover.Restart, failover.RepairRaft:
		// A pass of the checks must not take the agent's own locks and stop for faults.
		a.inspector.Checks.DiscardPass()
		defer a.inspector.Checks.DiscardPass()
		if err := a.syncFence(nil); err != nil && act.Kind == failover.Restart {
			return setOutcome(e, err)
		}
		return a.executor.perform(ctx, act, e)
	case failover.Swap:
		defer a.announceRetraction(act)
	case failover.Evict:
		a.mayStray.Store(false)
		return setOutcome(e, evictStrays(ctx, a.cfg().DataDir))
	case failover.Release:
		a.endBlankHold(act.Empty)
		if err := a.syncFence(nil); err != nil && a.starting.latest.Load().Permit {
			clock.Sleep(ctx, releaseRetry)
			return setOutcome(e, err)
		}
		return a.executor.perform(ctx, act, e)
	case failover.ReadData:
		if act.Live {
			return a.readDataLive(act, e)
		}
	case failover.SendVote, failover.SendRemoval, failover.SendCommit, failover.SendStepDown:
		return a.sendMessage(ctx, act, e)
	case failover.Compare:
		timeout = compareTimeout
	case failover.WriteToken, failover.AddLearner, failover.RemoveLearner, failover.Promote:
		timeout = a.writeTimeouts.timeout(act.Kind, timeout)
		defer a.writeTimeouts.observe(act.Kind, time.Now())
	}
	call, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	switch act.Kind {
	case failover.ListMembers:
		return a.readSurvivorList(call, e)
	case failover.RemoveLearner, failover.AddLearner, failover.Promote:
		return a.changeMember(call, act, e)
	case failover.TransferLeadership, failover.RemoveVoter:
		if act.For == failover.ToPrefer {
			return setOutcome(e, a.transferByWeight(ctx, act.ID))
		}
		return setOutcome(e, a.drain(call, act))
	case failover.UpdateURLs:
		_, err := a.local.MemberUpdate(call, act.ID, a.stateFile.Site().PeerURLs)
		return setOutcome(e, err)
	case failover.Compare:
		return a.compare(call, act, e)
	case failover.Sample:
		return a.sample(call, e)
	case failover.WriteToken:
		return a.writeToken(ctx, timeout, act, e)
	}
	return a.executor.perform(ctx, act, e)
}

// An Agent supplies its executor's hooks. beginCampaign is in campaign.go.

func (a *Agent) dataIsBlank() bool  { return a.starting.dirEmpty.Load() }
func (a *Agent) onMemberIDChanged() { a.poller.ReloadMemberID() }

func (a *Agent) runningVersion(p etcdprocess.Process) uint32 { return a.poller.RunningVersion(p) }

func (a *Agent) onUsualRead(took time.Duration) { a.poller.OnUsualRead(took) }

func (a *Agent) onRepair(err error, suspect etcdprocess.StartID) {
	a.inspector.OnRepair(err, suspect)
}

func (a *Agent) onRecordRead(rec arbiter.Record) {
	a.starting.mayStartEmpty.Store(false)
	a.poller.LearnFromRecord(rec)
	a.search.record.Store(&rec)
}

// announceRetraction has the other agent read the record soon after a note that disarms it (P34).
func (a *Agent) announceRetraction(swap failover.Action) {
	self, _ := a.poller.Identity()
	if swap.Purpose != failover.ForRaftNote || swap.Record.RaftNoteOf(self).Etcd != 0 {
		return
	}
	cfg := a.cfg()
	go func() {
		ctx, cancel := context.WithTimeout(context.Background(), memberTimeout)
		defer cancel()
		if err := maintain.Notify(ctx, cfg.Dialer, []string{cfg.ClientURL}); err != nil {
			a.log.Debug("the other agent reads the note at its next poll", zap.Error(err))
		}
	}()
}

// adaptiveTimeouts holds how long each action that writes to etcd took the last time. Such an
// action waits for several syncs. On a slow disk a fixed timeout would end every attempt, and the
// pair would never be whole. These actions share a slot of the core, so only one of them runs at a
// time.
type adaptiveTimeouts map[failover.ActionKind]time.Duration

// timeout is twice what the action took the last time, and between one and four times call, the
// timeout of an ordinary call.
func (t *adaptiveTimeouts) timeout(kind failover.ActionKind, call time.Duration) time.Duration {
	return min(max(2*(*t)[kind], call), 4*call)
}

// observe notes how long an action has taken that ends now.
func (t *adaptiveTimeouts) observe(kind failover.ActionKind, begun time.Time) {
	if *t == nil {
		*t = adaptiveTimeouts{}
	}
	(*t)[kind] = time.Since(begun)
}

// executor carries out the actions on the record, on etcd's process and on its files. It needs no
// running etcd, so it serves an agent and a claim by hand alike.
type executor struct {
	// config is replaced as a whole by a reload, while no action is in flight. See cfg.
	config     *atomic.Pointer[Config]
	log        *zap.Logger
	stateFile  *statefile.File
	postmortem postmortem.Recorder
	logLimit   logLimiter
	hooks      executorHooks
	lastRecord atomic.Pointer[arbiter.Record] // that was read

	// section belongs to the site action that runs. There is one at a time, so it needs no lock. It is
	// zero outside a critical section.
	section criticalSection
	// prereadLog is the WAL as it was read before etcd's stop, so that only newer entries have to be
	// read while etcd is down. Nil: it was not read. It belongs to the site action too.
	prereadLog *walsurgery.Log

	// locked says whether section has the locks, for those who run beside the site action.
	locked atomic.Bool
	// lockedDB is the database that the section has locked, or nil.
	lockedDB atomic.Pointer[member.Lock]
	// earlyLock is that of inspectStart, until a critical section takes it over. Nil: there is none.
	earlyLock atomic.Pointer[member.Lock]
	// raftChecks counts the checks of Raft's voters that are reading the WAL.
	raftChecks atomic.Int32
	// dryRun has the WAL opened for reading only, so that not even a torn end is cut off.
	dryRun bool

	pause pauseTimer // belongs to the arbiter action that runs
	// readLatency is how long the last answered read of the record took, in nanoseconds. hedgeDelay
	// and lag follow from it.
	readLatency atomic.Int64
}

// executorHooks connect an executor to whoever polls the member while the executor changes it.
type executorHooks interface {
	// dataIsBlank says whether etcd is kept from starting on an empty data directory.
	dataIsBlank() bool
	// onRecordRead is called after each read of a valid record.
	onRecordRead(arbiter.Record)
	// onUsualRead is called with the time of a read that has opened its own connection.
	onUsualRead(time.Duration)
	// onMemberIDChanged is called after the WAL got another member ID.
	onMemberIDChanged()
	// beginCampaign is called after etcd was released to take over.
	beginCampaign(campaign)
	// runningVersion is the minor version that this process has reported, or zero.
	runningVersion(etcdprocess.Process) uint32
	// onRepair is called after each attempt to repair Raft's voters, with an etcd that has started
	// during it, if any.
	onRepair(err error, suspect etcdprocess.StartID)
}

// newExecutor returns an executor whose state file the caller still has to load.
func newExecutor(cfg Config, hooks executorHooks) executor {
	config := new(atomic.Pointer[Config])
	config.Store(&cfg)
	return executor{config: config, log: cfg.Logger, hooks: hooks,
		postmortem: postmortem.Recorder{DataDir: cfg.DataDir, Logger: cfg.Logger}}
}

// cfg returns the configuration that is in force.
func (x *executor) cfg() *Config { return x.config.Load() }

// fileTimeout is for local work on files, which ends when the disk lets it.
const fileTimeout = 5 * time.Minute

// perform carries out one action within its timeout, and puts the outcome into e.
func (x *executor) perform(ctx context.Context, act failover.Action, e *failover.Event) error {
	if act.Kind == failover.Append { // a forced one may download a backup, which takes its own time
		return setOutcome(e, x.append(ctx, act))
	}
	timeout := fileTimeout
	switch act.Kind {
	case failover.ReadRecord, failover.Swap:
		timeout = arbiterTimeout
	case failover.Stop, failover.Restart, failover.Halt:
		timeout = stopTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	switch act.Kind {
	case failover.ReadRecord:
		return x.readRecord(ctx, e)
	case failover.Swap:
		return x.swap(ctx, act, e)
	case failover.PrereadWAL:
		return x.prereadWAL(e)
	case failover.Stop:
		return setOutcome(e, x.stop(ctx))
	case failover.ReadData:
		return x.readData(ctx, act, e)
	case failover.Undo:
		return setOutcome(e, x.undo(act))
	case failover.Release:
		if act.Halted {
			return setOutcome(e, x.unlock())
		}
		return setOutcome(e, x.release(ctx, act))
	case failover.Restart:
		return setOutcome(e, x.restart(ctx, act))
	case failover.Halt:
		return setOutcome(e, x.cfg().Etcd.Stop(ctx))
	case failover.RepairRaft:
		return setOutcome(e, x.repairRaft(ctx))
	case failover.Rewrite:
		return setOutcome(e, x.rewrite(ctx, act, e))
	case failover.DiscardOldWALs:
		return setOutcome(e, x.discardOldWALs())
	}
	return fmt.Errorf("unknown action %v", act.Kind)
}

// setOutcome sets the outcome of an action for which an error certainly means "not done".
func setOutcome(e *failover.Event, err error) error {
	if err == nil {
		e.Outcome = failover.Done
	} else {
		e.Outcome = failover.Failed
	}
	return err
}
