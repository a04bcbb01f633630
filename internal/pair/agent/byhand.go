package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"go.uber.org/zap"

	"twok/arbiter"
	etcdprocess "twok/internal/etcd/process"
	"twok/internal/pair/failover"
	"twok/internal/pair/member"
	"twok/internal/pair/preflight"
	"twok/internal/pair/statefile"
	"twok/walsurgery"
)

var (
	// ErrEtcdRuns: a claim by hand does not stop etcd. Nothing was changed.
	ErrEtcdRuns = errors.New("etcd runs on this data directory")
	// ErrAnotherSurvivor: the WAL was written, but the record names somebody else by
	// now: etcd must not be started here (P16).
	ErrAnotherSurvivor = errors.New("the record now names another survivor: do not start etcd here")
)

// RefusedError is a claim that the rules do not allow, or that was not won. Nothing was
// appended, unless Reason is AppendFailed.
type RefusedError struct {
	Reason failover.Reason
	Cause  error // of the last action that failed; nil: the rules alone
}

func (e *RefusedError) Error() string {
	s := "the claim is refused: " + e.Reason.String()
	if e.Cause != nil {
		s += ": " + e.Cause.Error()
	}
	return s
}

func (e *RefusedError) Unwrap() error { return e.Cause }

// Survival is what a claim by hand did, or would do.
type Survival struct {
	Record  arbiter.Record  // as swapped
	Before  arbiter.Record  // as read
	Data    failover.Data   // of the member
	Plan    walsurgery.Plan // what is appended
	Applied bool            // false for a dry run
}

// Survive is the agent's claim by hand: the same critical section, decided by the same core, with
// the same refusals (P4 to P8). It needs DataDir and Arbiter of cfg, refuses while etcd or an agent
// runs (ErrEtcdRuns, member.ErrHeld), and starts nothing. A dry run changes neither record nor
// data.
//
// Errors: *RefusedError with the rule's reason; ErrAnotherSurvivor.
func Survive(ctx context.Context, cfg Config, dryRun bool) (res Survival, err error) {
	cfg = cfg.Default()
	if _, err := walsurgery.ReadMetadata(cfg.walDir()); err != nil {
		return res, err
	}
	lock, err := member.AgentLock(cfg.DataDir)
	if err != nil {
		return res, err
	}
	defer func() { err = errors.Join(err, lock.Close()) }()
	state, err := stateByHand(cfg, dryRun)
	if err != nil {
		return res, err
	}
	if v := state.Site().Version; v != 0 && !preflight.SupportedLine(v) {
		return res, &RefusedError{failover.Barred,
			fmt.Errorf("these are the files of etcd %d.%d, which twok does not support: "+
				"upgrade twok", v>>16, v&0xffff)}
	}
	etcd, err := etcdprocess.NewSignal(etcdprocess.Config{DataDir: cfg.DataDir, Logger: cfg.Logger})
	if err != nil {
		return res, err
	}
	cfg.Etcd = &readOnlyEtcd{Etcd: etcd}
	x := newExecutor(cfg, noHooks{})
	trace := &tracer{w: cfg.Trace}
	x.stateFile = state
	x.dryRun = dryRun
	defer func() { err = errors.Join(err, x.unlock()); x.postmortem.Close() }()

	// The other member's version may never have been seen. Here a person vouches for the pair.
	site := state.Site()
	known := failover.Obs{Version: site.Version, PeerVersion: cmp.Or(site.OtherVersion, site.Version)}
	s, stop := failover.Offline(cfg.Params(), state.OwnClaim(), known)
	trace.step(startLine(s, x.stateFile.GenerationsSeen(), true))
	defer trace.flush()
	todo := []failover.Action{stop}
	var cause error
	for len(todo) > 0 {
		act := todo[0]
		act.Repair = act.Repair && !dryRun
		if act.Kind == failover.Swap {
			res.Before = s.Rec
			res.Record = act.Record
			res.Data = s.Data
			if err := x.checkSpaceFor(act); err != nil {
				return res, &RefusedError{failover.DiskFull, err}
			}
			if err := x.refuseUnseenCopy(act.Record); err != nil {
				return res, err
			}
			res.Plan, err = x.plan(failover.AppendFor(s.Data, act.Record))
			if err != nil || dryRun {
				return res, err
			}
		}
		e := failover.Event{Kind: act.Kind.Reply()}
		actErr := x.perform(ctx, act, &e)
		unread := act.Kind == failover.ReadData && e.Outcome != failover.Done
		if actErr != nil && (act.Kind == failover.Stop || unread) {
			return res, actErr
		}
		if dryRun && act.Kind == failover.ReadData {
			if err := x.refuseWaitingBump(); err != nil {
				return res, err
			}
		}
		if actErr != nil {
			cause = actErr
			cfg.Logger.Warn("action", zap.Stringer("action", act.Kind), zap.Error(actErr))
		}
		e.Stamp = failover.Stamp{Nonce: arbiter.NewNonce(), Now: time.Now().UnixMilli()}
		e.Random = rand.Uint32()
		e.FreshID = rand.Uint64() | 1
		next, actions := failover.Step(s, e)
		trace.step(lineOf(s, e, next, actions))
		s = next
		todo = append(todo[1:], actions...)
		switch {
		case s.Phase == failover.Fenced && s.ReplacedID != 0 && !res.Applied:
			return res, &RefusedError{s.Why, cause}
		case s.Phase == failover.Fenced:
			return res, errors.Join(ErrAnotherSurvivor, member.Fence(cfg.DataDir, s.Why))
		case act.Kind == failover.Append && e.Outcome == failover.Done:
			res.Applied = true
		case s.Phase == failover.Leaderless && act.Kind == failover.Release:
			todo = nil
		}
	}
	if !res.Applied {
		return res, &RefusedError{s.Why, cause}
	}
	return res, member.Unfence(cfg.DataDir)
}

// stateByHand loads the state file. A dry run gets a copy that is never written.
func stateByHand(cfg Config, dryRun bool) (*statefile.File, error) {
	if dryRun {
		state, err := statefile.Copy(cfg.DataDir)
		if err != nil {
			cfg.Logger.Warn("deciding without the state file", zap.Error(err))
		}
		return state, nil
	}
	state, warning, err := statefile.Load(cfg.DataDir)
	if warning != nil {
		cfg.Logger.Warn("state file set aside", zap.Error(warning))
	}
	return state, err
}

// readOnlyEtcd is an etcd that is inspected, but never stopped or started.
type readOnlyEtcd struct{ etcdprocess.Etcd }

func (h *readOnlyEtcd) Stop(context.Context) error {
	if p := h.Process(); p.Running {
		return fmt.Errorf("%w (process %d)", ErrEtcdRuns, p.PID)
	} else if p.Err != nil {
		return p.Err
	}
	return nil
}

func (h *readOnlyEtcd) Start(context.Context) error { return nil }

// noHooks are the hooks of a claim by hand, where no agent runs.
type noHooks struct{}

func (noHooks) dataIsBlank() bool           { return false }
func (noHooks) onRecordRead(arbiter.Record) {}
func (noHooks) onUsualRead(time.Duration)   {}
func (noHooks) onMemberIDChanged()          {}
func (noHooks) beginCampaign(campaign)      {}

func (noHooks) runningVersion(etcdprocess.Process) uint32 { return 0 }
func (noHooks) onRepair(error, etcdprocess.StartID)       {}
