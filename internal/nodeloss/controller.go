package nodeloss

import (
	"context"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"twok/internal/clock"
	"twok/internal/kube"
	"twok/internal/nodeloss/placement"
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
	// quickPerPod stretches the quick rounds around the loss of hundreds of pods, since each one
	// reads them and their stand-ins. An act that has ended still starts a round at once.
	quickPerPod = time.Millisecond
	// The times between two reads beside the loop.
	quickRefresh = time.Second
	slowRefresh  = 20 * time.Second
)

// controller is the loop of a control-plane node.
type controller struct {
	cfg     Config
	errors  *errorLog
	process string
	boot    boot
	workers sync.WaitGroup

	api      *ways
	meter    roundtrip.Meter
	probes   *probes
	leaders  leaderWatch
	catalog  background[*placement.Catalog]
	census   background[census]
	etcd     background[Etcd]
	leftOver background[[]*corev1.Pod]

	executor executor
	reporter *reporter

	changed   chan struct{} // of size one: a probe, a write or a command has a new result
	changedAt time.Time
	history   history
	plan      plan // of the last round
	nodes     int
	pods      int
}

// Run does a node's part until ctx ends.
func Run(ctx context.Context, cfg Config, log *zap.Logger, metrics Metrics) {
	c := newController(cfg, log, metrics)
	var err error
	c.boot, err = loadBoot(cfg.RunDir)
	c.errors.note("reading the state file for this boot", err)
	defer c.workers.Wait()
	bootID := c.boot.ID
	c.workers.Go(func() { keepHeartbeat(ctx, cfg, bootID, c.errors) })
	if cfg.APIServerPort == 0 {
		return
	}
	c.workers.Go(func() { c.leaders.run(ctx, cfg.Ways[len(cfg.Ways)-1], c.errors) })
	c.workers.Go(func() { c.reporter.writeEvents(ctx, newWays(cfg.Ways)) })
	c.loop(ctx)
	c.probes.Wait()
	c.executor.running.Wait()
	c.executor.closeSpare()
	c.executor.commands.running.Wait()
	c.api.Close()
}

func newController(cfg Config, log *zap.Logger, metrics Metrics) *controller {
	c := &controller{cfg: cfg, errors: &errorLog{log: log}, process: newID(), api: newWays(cfg.Ways),
		changed: make(chan struct{}, 1), changedAt: time.Now(),
		leaders: leaderWatch{seen: map[string]suspicion.Tracked{}},
		catalog: background[*placement.Catalog]{read: placement.ReadCatalog,
			what: "reading the workloads, without which no pod is changed,"},
		census: background[census]{read: readCensus,
			what: "reading all pods, without which none is replaced,"},
		leftOver: background[[]*corev1.Pod]{read: readLeftOver, what: "the search for stand-ins"},
		etcd: background[Etcd]{what: "reading etcd's state, without which no pod is moved,",
			read: func(ctx context.Context, _ *kube.Client) (Etcd, error) { return cfg.Etcd.State(ctx) }},
	}
	c.probes = newProbes(cfg.APIServerPort, c.wake)
	c.reporter = newReporter(cfg, c.errors, metrics)
	c.executor = executor{errors: c.errors, onDone: c.wake, underWay: map[types.UID]actKind{},
		outdated: map[types.UID]string{}, failures: map[actKey]failure{}, disconnect: cfg.Disconnect,
		commands: &commands{Settings: cfg.Settings, store: cfg.Etcd, errors: c.errors, onEnd: c.wake,
			byNode: map[string]command{}, stops: map[string]context.CancelFunc{}}}
	return c
}

func (c *controller) wake() {
	select {
	case c.changed <- struct{}{}:
	default:
	}
}

func (c *controller) isQuick() bool { return time.Since(c.changedAt) < quickFor }

func (c *controller) loop(ctx context.Context) {
	for ctx.Err() == nil {
		err := c.round(ctx)
		c.executor.closeSpare()
		c.errors.note("the search for lost nodes", err)
		c.reporter.reportDone(c.executor.takeDone())
		wait := max(slowInterval, time.Duration(c.nodes)*slowPerNode)
		if err != nil {
			c.changedAt = time.Now()
		}
		if err != nil || c.plan.awaitsAnswer {
			wait = quickInterval
		} else if c.plan.busy && c.isQuick() {
			wait = min(wait, max(quickInterval, time.Duration(c.pods)*quickPerPod))
		}
		if pause, isThrottled := kube.Throttled(err); isThrottled {
			clock.Sleep(ctx, pause-wait) // which no probe cuts short
		}
		select {
		case <-ctx.Done():
		case <-c.changed:
			c.changedAt = time.Now()
		case <-time.After(wait):
		}
	}
}

// diedAlone are the workers that have long been silent without a suspicion. The next watcher must
// not fence them as ones that have just fallen silent with a control-plane node.
func diedAlone(v view) (names []string) {
	for _, n := range v.nodes {
		r := v.reach[n.Name]
		isSuspected := n.Annotations[suspicionsAnnotation] != ""
		if !kube.IsControlPlane(n) && !isSuspected && r.Lost() && v.at.Sub(r.SilentSince) > quickFor {
			names = append(names, n.Name)
		}
	}
	return names
}

// round returns the error of a read.
func (c *controller) round(ctx context.Context) error {
	v, err := c.read(ctx)
	if err != nil {
		isBack := func(node string) bool { return c.probes.results()[node].LastProbeOK }
		c.executor.commands.keepOnly(slices.DeleteFunc(slices.Clone(c.plan.commanded), isBack))
		return err
	}
	c.nodes = len(v.nodes)
	c.pods = len(v.pods) + len(v.standIns)
	v.catalog = c.catalog.latest()
	v.census = c.census.latest()
	v.etcd = c.etcd.latest()
	v.commands = c.executor.commands.results()
	v.rejected = c.executor.rejected()
	v.workerInterval = c.probes.targets.Load().workerInterval
	v.reach = c.probes.results()
	reached := c.probes.reached(diedAlone(v))
	if !slices.Equal(reached, c.boot.Reached) {
		c.boot.Reached = reached
		c.errors.note("writing the state file for this boot", c.boot.save(c.cfg.RunDir))
	}

	c.plan, c.history = decide(v, c.history)

	c.executor.commands.keepOnly(c.plan.commanded)
	c.executor.execute(ctx, c.api.Client, c.plan.acts)
	c.reporter.reportPlan(v.nodes, c.plan)
	interval := slowRefresh
	if c.isQuick() {
		interval = quickRefresh
	}
	if len(v.standIns) > 0 { // in each round, because their owners may end them at any time
		c.catalog.refresh(ctx, c, c.plan.wantsCatalog, quickRefresh)
	} else {
		c.catalog.refresh(ctx, c, c.plan.wantsCatalog, interval)
	}
	c.etcd.refresh(ctx, c, c.plan.wantsCatalog, interval)
	c.census.refresh(ctx, c, c.plan.wantsCensus, interval)
	c.leftOver.refresh(ctx, c, true, sweepInterval)
	return nil
}
