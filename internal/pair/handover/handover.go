package handover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"syscall"
	"time"

	"twok/arbiter"
	"twok/internal/daemon"
	etcdprocess "twok/internal/etcd/process"
	etcdsettings "twok/internal/etcd/settings"
	"twok/internal/pair/agent"
	"twok/internal/pair/clientport"
	"twok/internal/pair/control"
	"twok/internal/pair/maintain"
	"twok/internal/pair/stores"
	"twok/internal/ui"
	"twok/walsurgery"
)

// Options say which member hands over, and how.
type Options struct {
	Arbiter string // the record's URL; empty: the agent does the work
	DataDir string // empty: that of the one etcd that runs here
	Members clientport.Config
	Mode    daemon.Mode   // the agent's
	Wait    time.Duration // for the other member's agent
	Timeout time.Duration // of each call to the arbiter

	// AgentHealth asks the local agent at its health port. It is nil if that port is not known.
	AgentHealth func(context.Context) (agent.Status, error)
	// OnStep is called with a sentence about each step.
	OnStep func(string)
}

// Run hands over.
//
// Errors: maintain.ErrNoProcess if etcd does not run here, those of maintain.Drain.HandOver, or a
// usage error.
func (o Options) Run(ctx context.Context) (maintain.Outcome, error) {
	if o.Mode != daemon.Enforce {
		return maintain.Outcome{}, fmt.Errorf("%w: the agent's mode is %s", maintain.ErrRefused, o.Mode)
	}
	out, err := o.order(ctx)
	closedPort := errors.Is(err, syscall.ECONNREFUSED) && errors.Is(err, maintain.ErrNotRunning)
	if closedPort && !o.etcdRuns(ctx) { // otherwise it is the wrong port
		return out, maintain.ErrNoProcess
	}
	return out, err
}

func (o Options) order(ctx context.Context) (out maintain.Outcome, err error) {
	if o.Arbiter == "" {
		out, err = o.askAgent(ctx, control.HandOverRequest{Wait: o.Wait, Timeout: o.Timeout})
		return out, o.refuseWithoutAgent(ctx, err)
	}
	drain := maintain.Drain{Timeout: o.Timeout, Wait: o.Wait, OnStep: o.OnStep}
	drain.Dialer, drain.Endpoints, err = o.localClientPort(ctx).Resolve(ctx)
	if err != nil {
		return out, err
	}
	if len(drain.Endpoints) != 1 {
		return out, ui.UsageError("--client-url has %d URLs: pass only the local member's URL",
			len(drain.Endpoints))
	}
	register, err := stores.OpenFlag(o.Arbiter, nil)
	if err != nil {
		return out, err
	}
	drain.Register = arbiter.Current(register)
	// The agent is asked first, because it has to learn of the stop also if the pair has no leader.
	// What is wrong with the pair is still reported before its answer.
	answer := o.couldRejoin(ctx)
	drain.Guard = func() error { return answer }
	return drain.HandOver(ctx)
}

// dataDir is DataDir, or that of the one etcd that runs here.
func (o Options) dataDir(ctx context.Context) (string, error) {
	if o.DataDir != "" {
		return o.DataDir, nil
	}
	local, err := etcdprocess.FindLocal(ctx, "")
	return local.DataDir, err
}

// askAgent sends a request to the local agent.
func (o Options) askAgent(ctx context.Context, request control.HandOverRequest,
) (maintain.Outcome, error) {
	dir, err := o.dataDir(ctx)
	if err != nil {
		return maintain.Outcome{}, fmt.Errorf("%w: %w", control.ErrNoAgent, err)
	}
	// The agent needs the wait for a snapshot, Wait and four Timeouts at most, unless it hangs.
	ctx, cancel := context.WithTimeout(ctx, maintain.SnapshotTimeout+request.Wait+4*o.Timeout)
	defer cancel()
	return control.HandOver(ctx, dir, request)
}

// refuseWithoutAgent turns "no agent" into a refusal, because nobody would bring the member back.
func (o Options) refuseWithoutAgent(ctx context.Context, err error) error {
	if !errors.Is(err, control.ErrNoAgent) {
		return err
	}
	_, findErr := etcdprocess.FindLocal(ctx, o.DataDir)
	if o.Arbiter == "" && errors.Is(findErr, etcdprocess.ErrNotRunning) {
		return maintain.ErrNoProcess
	}
	return fmt.Errorf("%w: this member could not rejoin: %w", maintain.ErrRefused, err)
}

// couldRejoin asks the agent. One in another network namespace can only say whether it is armed.
func (o Options) couldRejoin(ctx context.Context) error {
	_, err := o.askAgent(ctx, control.HandOverRequest{OnlyAsk: true})
	if errors.Is(err, control.ErrNoAgent) && o.AgentHealth != nil {
		if st, healthErr := o.AgentHealth(ctx); healthErr == nil {
			return maintain.Leaver{Armed: st.Armed, Reason: st.Reason}.CouldRejoin()
		}
	}
	return o.refuseWithoutAgent(ctx, err)
}

// localClientPort takes the URL and the certificates that were not given from etcd, as the agent
// does. If that etcd is not found, what was given and the defaults count.
func (o Options) localClientPort(ctx context.Context) clientport.Config {
	port := o.Members
	local, err := etcdprocess.FindLocal(ctx, o.DataDir)
	if err != nil {
		return port
	}
	taken := etcdsettings.Take(etcdsettings.Of(local), port.Access()).Values.Client
	if port.URLs == nil && taken.URL != "" {
		port.URLs = []string{taken.URL}
	}
	port.Cert = cmp.Or(port.Cert, taken.Cert)
	port.Key = cmp.Or(port.Key, taken.Key)
	port.CA = cmp.Or(port.CA, taken.CA)
	return port
}

func (o Options) etcdRuns(ctx context.Context) bool {
	_, err := etcdprocess.FindLocal(ctx, o.DataDir)
	return err == nil
}

// StopRemoved stops the local etcd if it is the member that was removed, so that its clients move.
// It does nothing after a hand-over by the agent, which has stopped etcd itself.
func (o Options) StopRemoved(ctx context.Context, id uint64) error {
	if o.Arbiter == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, o.Timeout)
	defer cancel()
	dir, err := o.dataDir(ctx)
	if err != nil {
		return err
	}
	owner, err := walsurgery.ReadMetadata(filepath.Join(dir, "member", "wal"))
	if err != nil {
		return err
	}
	if owner.MemberID != id {
		return fmt.Errorf("%s belongs to another member", dir)
	}
	etcd, err := etcdprocess.NewSignal(etcdprocess.Config{DataDir: dir})
	if err != nil {
		return err
	}
	return etcd.Stop(ctx)
}
