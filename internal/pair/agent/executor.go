package agent

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"twok/arbiter"
	"twok/internal/pair/failover"
	"twok/internal/pair/postmortem"
	"twok/walsurgery"
)

// executor carries out the actions on the record, on etcd's process and on its files. It needs no
// running etcd, so it serves an agent and a claim by hand alike.
type executor struct {
	// config is replaced as a whole by a reload, while no action is in flight. See cfg.
	config     *atomic.Pointer[Config]
	log        *zap.Logger
	stateFile  *stateFile
	postmortem postmortem.Recorder
	logLimit   logLimiter
	hooks      executorHooks

	// section belongs to the site action that runs. There is one at a time, so it needs no lock. It is
	// zero outside a critical section.
	section criticalSection
	// preflightLog is the WAL as it was read before etcd's stop, so that only newer entries have to be
	// read while etcd is down. Nil: it was not read. It belongs to the site action too.
	preflightLog *walsurgery.Log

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
	// onMemberIDChanged is called after the WAL got another member ID.
	onMemberIDChanged()
	// beginCampaign is called after etcd was released to take over.
	beginCampaign(campaign)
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

// perform carries out one action within its deadline, and puts the outcome into e.
func (x *executor) perform(ctx context.Context, act failover.Action, e *failover.Event) error {
	timeout := fileTimeout
	switch act.Kind {
	case failover.ReadRecord, failover.Swap:
		timeout = arbiterTimeout
	case failover.Stop, failover.Restart:
		timeout = stopTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	switch act.Kind {
	case failover.ReadRecord:
		return x.readRecord(ctx, e)
	case failover.Swap:
		return x.swap(ctx, act, e)
	case failover.Preflight:
		return x.preflight(e)
	case failover.Stop:
		return setOutcome(e, x.stop(ctx))
	case failover.ReadData:
		return x.readData(act, e)
	case failover.Append:
		return setOutcome(e, x.append(act))
	case failover.Undo:
		return setOutcome(e, x.undo(act))
	case failover.Release:
		if act.Halted {
			return setOutcome(e, x.unlock())
		}
		return setOutcome(e, x.release(ctx))
	case failover.Restart:
		return setOutcome(e, x.cfg().Etcd.Restart(ctx))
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
