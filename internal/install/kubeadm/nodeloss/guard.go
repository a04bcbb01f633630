package nodeloss

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"twok/internal/daemon"
	"twok/internal/kube"
	"twok/internal/roundtrip"
	"twok/internal/suspicion"
)

// The times between two rounds. They are quick for a while after each change around a loss.
const (
	quickInterval = 250 * time.Millisecond
	quickFor      = time.Minute
	slowInterval  = 5 * time.Second
	// slowPerNode stretches the slow rounds in a large cluster, since each one reads all nodes.
	slowPerNode = 100 * time.Millisecond
)

// guard is the loop of a control-plane node.
type guard struct {
	cfg     Config
	log     *zap.Logger
	errors  *errorLog
	metrics Metrics
	process string
	boot    boot

	api     *ways
	meter   roundtrip.Meter
	probes  *probes
	leaders leaderWatch
	fences  fences
	changed chan struct{} // of size one: a probe or a command has a new result

	history history
	plan    plan // of the last round
	nodes   int
}

// Run does a node's part until ctx ends.
func Run(ctx context.Context, cfg Config, log *zap.Logger, metrics Metrics) {
	g := &guard{cfg: cfg, log: log, errors: &errorLog{log: log}, metrics: metrics, process: newID(),
		api: newWays(cfg.Ways), changed: make(chan struct{}, 1)}
	var err error
	g.boot, err = loadBoot(cfg.RunDir)
	g.errors.note("the file of this boot", err)
	var workers sync.WaitGroup
	defer workers.Wait()
	bootID := g.boot.ID
	workers.Go(func() { keepHeartbeat(ctx, cfg, bootID, g.errors) })
	if cfg.APIServerPort == 0 {
		return
	}
	g.probes = newProbes(cfg.APIServerPort, g.wake)
	g.leaders.seen = map[string]suspicion.Tracked{}
	g.fences = fences{Settings: cfg.Settings, onEnd: g.wake,
		commands: map[string]command{}, stops: map[string]context.CancelFunc{}}
	workers.Go(func() { g.leaders.run(ctx, cfg.Ways[len(cfg.Ways)-1], g.errors) })
	g.loop(ctx)
	g.probes.Wait()
	g.fences.running.Wait()
	g.api.Close()
}

func (g *guard) wake() {
	select {
	case g.changed <- struct{}{}:
	default:
	}
}

func (g *guard) loop(ctx context.Context) {
	for changedAt := time.Now(); ctx.Err() == nil; {
		acted, err := g.round(ctx)
		if ctx.Err() == nil {
			g.errors.note("the search for lost nodes", err)
		}
		if acted || err != nil {
			changedAt = time.Now()
		}
		if acted {
			continue
		}
		daemon.Sleep(ctx, quickInterval)
		if err != nil || g.plan.awaitsAnswer || g.plan.busy && time.Since(changedAt) < quickFor {
			continue
		}
		select {
		case <-ctx.Done():
		case <-g.changed:
			changedAt = time.Now()
		case <-time.After(max(slowInterval, time.Duration(g.nodes)*slowPerNode)):
		}
	}
}

// diedAlone are the workers that have long been silent without a suspicion. The next watcher must
// not take them for ones that have just fallen silent with a control-plane node.
func diedAlone(v view) (names []string) {
	for _, n := range v.nodes {
		r := v.reach[n.Meta.Name]
		isSuspected := n.Meta.Annotations[suspicionsAnnotation] != ""
		if !n.IsControlPlane() && !isSuspected && r.Lost() && v.at.Sub(r.SilentSince) > quickFor {
			names = append(names, n.Meta.Name)
		}
	}
	return names
}

// round says whether it has changed anything. Its error is that of a read.
func (g *guard) round(ctx context.Context) (acted bool, err error) {
	v, err := g.read(ctx, g.plan)
	if err != nil {
		return false, err
	}
	g.nodes = len(v.nodes)
	v.commands = g.fences.results()
	v.workerInterval = g.probes.targets.Load().workerInterval
	v.reach = g.probes.results()
	reached := g.probes.reached(diedAlone(v))
	if !slices.Equal(reached, g.boot.Reached) {
		g.boot.Reached = reached
		g.errors.note("the file of this boot", g.boot.save(g.cfg.RunDir))
	}
	g.plan, g.history = decide(v, g.history)
	g.metrics.showLost(g.plan.lost)
	g.fences.keepOnly(g.plan.fencing)

	var done []act
	var failed error
	for i, err := range g.execute(ctx, g.plan.acts) {
		switch {
		case err == nil:
			done = append(done, g.plan.acts[i])
		case !kube.IsConflict(err) && kube.StatusCode(err) != http.StatusNotFound:
			failed = errors.Join(failed, err)
		}
	}
	g.errors.note("a write about a lost node", failed)
	acted = len(done) > 0
	g.report(ctx, done)
	return acted, nil
}
