package kubeadm

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"twok/internal/daemon"
	"twok/internal/daemon/check"
	"twok/internal/install/kubeadm/nodeloss"
	"twok/internal/install/kubeadm/steer"
	"twok/internal/kube"
	"twok/internal/textfile"
	"twok/internal/ui"
)

// ProxyKubeconfig is admin.conf with the proxy as its server. The watcher keeps it up to date.
const ProxyKubeconfig = "/run/twok-kubeadm/admin.conf"

const (
	// restartTimeout is what kubeadm gives a part of the control plane to become healthy.
	restartTimeout = 4 * time.Minute
	// intervalPerNode stretches the rounds in a large cluster, since each one reads all nodes.
	intervalPerNode = 100 * time.Millisecond
)

// WatcherConfig holds the settings of `twok kubeadm watch`.
type WatcherConfig struct {
	Interval time.Duration
	Loss     nodeloss.Settings
}

// WatcherDefaults returns its defaults.
func WatcherDefaults() WatcherConfig {
	return WatcherConfig{Interval: 5 * time.Second, Loss: nodeloss.Defaults()}
}

// Watcher is `twok kubeadm watch`. It repeats the checks, for alerts and for the other nodes, and
// takes the steps that depend on all nodes.
type Watcher struct {
	log    *zap.Logger
	cfg    atomic.Pointer[WatcherConfig]
	report atomic.Pointer[Report]
	// roundAt is when the last round began.
	roundAt atomic.Pointer[time.Time]
	// service is default/kubernetes, as last read.
	service atomic.Pointer[steer.Service]
	metrics nodeloss.Metrics
	acts    chan ownAct

	settledAt time.Time // see flagView
	// A replica of CoreDNS was last moved at dnsTriedAt, when so many nodes were ready.
	dnsTriedAt time.Time
	dnsWait    time.Duration
	readyNodes int
	// restartedFor is the version of the ConfigMap for which kube-proxy was restarted. One that
	// ignores its ConfigMap would otherwise be restarted for ever.
	restartedFor string
	// etcdWasDown says that the apiserver may be in a back-off that it is not to blame for.
	etcdWasDown bool
	lastError   string // an error is logged once
}

// NewWatcher does nothing before Run.
func NewWatcher(cfg WatcherConfig, log *zap.Logger) *Watcher {
	w := &Watcher{log: log, acts: make(chan ownAct, 32),
		metrics: nodeloss.NewMetrics(slices.Collect(maps.Keys(eventReasons)))}
	w.cfg.Store(&cfg)
	w.service.Store(&steer.Service{})
	w.report.Store(&Report{Checks: []check.Result{}})
	w.roundAt.Store(new(time.Now()))
	return w
}

// Run implements daemon.Daemon.
func (w *Watcher) Run(ctx context.Context) error {
	var beside sync.WaitGroup
	defer beside.Wait()
	beside.Go(func() { w.watchForLosses(ctx) })
	for {
		w.roundAt.Store(new(time.Now()))
		wait, err := w.round(ctx)
		if ctx.Err() != nil {
			return nil
		}
		text := ""
		if err != nil {
			text = ui.OneLine(err.Error())
		}
		if text != w.lastError && err != nil {
			w.log.Warn("the round failed, and is repeated", zap.String("error", text))
		}
		w.lastError = text
		if !daemon.Sleep(ctx, wait) {
			return nil
		}
	}
}

// round returns the time until the next one.
func (w *Watcher) round(ctx context.Context) (wait time.Duration, err error) {
	wait = w.cfg.Load().Interval
	unlock, err := tryLock()
	if unlock == nil {
		return wait, err // a command is changing the node, and the facts would be of its middle
	}
	defer unlock()
	copyErr := keepProxyKubeconfig()
	f, a, err := gather(ctx)
	if err != nil {
		noNode := failed(ui.OneLine(err.Error()), cmp.Or(ui.HintOf(err), "twok kubeadm check"))
		noNode.Name = "node"
		w.publish(Report{Checks: []check.Result{noNode}})
		return wait, errors.Join(copyErr, err)
	}
	defer a.close()
	f.watcher = serviceFacts{hasUnit: true}
	r := reportOf(f)
	// Only Check looks for these, so nothing is known of them here.
	r.Checks = slices.DeleteFunc(r.Checks,
		func(c check.Result) bool { return c.Name == "other-clients" || c.Detail == notSurveyed })
	w.publish(r)
	err = errors.Join(copyErr, w.startAPIServer(ctx, f), f.apiErr)
	if f.apiErr == nil {
		w.service.Store(
			&steer.Service{Address: addressOf(f.cluster.service), Endpoints: f.cluster.endpoints})
		err = errors.Join(err, w.writeReport(ctx, a, f, r), w.keepKubeProxy(ctx, a, f),
			w.keepDNS(ctx, a, f), w.writeEvents(ctx, a, f.cluster.own.Meta))
	}
	soon, flagErr := w.stepFlag(ctx, a, f)
	if soon {
		wait = min(wait, time.Second)
	}
	return max(wait, time.Duration(len(f.cluster.nodes))*intervalPerNode), errors.Join(err, flagErr)
}

func (w *Watcher) publish(r Report) {
	if before := w.report.Swap(&r); before.OK == r.OK && slices.Equal(before.failed(), r.failed()) {
		return
	}
	if r.OK {
		w.log.Info("this node and its cluster are protected")
	}
	for _, c := range r.Checks {
		if c.State == check.Refused {
			w.log.Warn("a check fails", zap.String("check", c.Name), zap.String("detail", c.Detail),
				zap.String("remedy", c.Remedy))
		}
	}
}

// writeReport also takes the report away if a person has removed the proxy.
func (w *Watcher) writeReport(ctx context.Context, a api, f *facts, r Report) error {
	own := f.cluster.own
	if !f.proxy.isPresent() {
		return writeReport(ctx, a, own, nil)
	}
	return writeReport(ctx, a, own, &report{
		MachineID: own.Status.NodeInfo.MachineID, Endpoints: f.state.Endpoints,
		Failed: slices.DeleteFunc(r.failed(), isOfCluster),
	})
}

func (w *Watcher) keepKubeProxy(ctx context.Context, a api, f *facts) error {
	did, err := stepKubeProxy(ctx, a, f.cluster)
	if did != "" || err != nil {
		if kube.IsConflict(err) {
			return nil // another watcher was first
		}
		if err == nil {
			w.log.Info(did)
		}
		return err
	}
	config := f.cluster.kubeProxy
	if config == nil || !config.server.isProxy() || f.kubeProxy != direct ||
		!f.proxy.isPresent() || f.proxy.problem != "" ||
		w.restartedFor == config.Meta.ResourceVersion {
		return nil
	}
	if err := restartKubeProxy(ctx, a, f.node.name); err != nil {
		return err
	}
	w.restartedFor = config.Meta.ResourceVersion
	w.log.Info("restarted kube-proxy, so that it uses the proxy")
	return nil
}

// startAPIServer ends the apiserver's back-off when its etcd is back. During a long partition it
// exits again and again, and the cluster would have only one apiserver for minutes afterwards.
func (w *Watcher) startAPIServer(ctx context.Context, f *facts) error {
	if f.node.etcd == nil || !f.node.isControlPlane() {
		return nil
	}
	guardWorks := f.agent.problem == "" && f.leader.problem == ""
	switch {
	case f.etcdErr != nil || !guardWorks:
		w.etcdWasDown = true
	case f.apiserverErr == nil:
		w.etcdWasDown = false
	case w.etcdWasDown && f.apiserver.pid == 0:
		w.etcdWasDown = false
		w.log.Info("etcd is back: ending the kubelet's back-off for the apiserver")
		return endBackOff(ctx, apiserverName, f.node.apiserver.flag("tls-cert-file"))
	}
	return nil
}

// keepProxyKubeconfig follows admin.conf through each renewal, and through `kubeadm reset`.
func keepProxyKubeconfig() error {
	text, err := textfile.ReadBytes(adminKubeconfig)
	if errors.Is(err, fs.ErrNotExist) {
		return os.RemoveAll(ProxyKubeconfig)
	}
	if err == nil {
		text, err = withServer(text, proxyServer)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", adminKubeconfig, err)
	}
	if old, err := os.ReadFile(ProxyKubeconfig); err == nil && bytes.Equal(old, text) {
		return nil
	}
	return textfile.Replace(ProxyKubeconfig, text, func(*os.File) error { return nil })
}

// Reload implements daemon.Daemon.
func (w *Watcher) Reload(_ context.Context, cfg WatcherConfig) error {
	w.cfg.Store(&cfg)
	return nil
}

// Status implements daemon.Daemon.
func (w *Watcher) Status() Report { return *w.report.Load() }

// Live implements daemon.Daemon. Without the API, each request of a round takes its whole time.
func (w *Watcher) Live() error {
	age := time.Since(*w.roundAt.Load())
	if age > restartTimeout+w.cfg.Load().Interval {
		return fmt.Errorf("no round has begun for %v", age.Round(time.Second))
	}
	return nil
}

// Ready implements daemon.Daemon. It does not depend on the checks, which a restart cannot mend.
func (w *Watcher) Ready(context.Context) error { return w.Live() }

// Collectors implements daemon.Daemon.
func (w *Watcher) Collectors() []prometheus.Collector { return w.metrics.Collectors() }

// Healthy implements daemon.Status.
func (r Report) Healthy() bool { return r.OK }

// Gauges implements daemon.Status.
func (r Report) Gauges(gauge daemon.Gauge) {
	for _, c := range r.Checks {
		gauge("twok_kubeadm_check_failed", "1 while this check of twok kubeadm check fails",
			daemon.Truth(c.State == check.Refused), prometheus.Labels{"check": c.Name})
	}
}

// WithReload implements daemon.Status.
func (r Report) WithReload(reload daemon.Reload) Report {
	r.Reload = reload
	return r
}
