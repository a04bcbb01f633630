package kubeadm

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"twok/internal/daemon"
	"twok/internal/daemon/check"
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
type WatcherConfig struct{ Interval time.Duration }

// WatcherDefaults returns its defaults.
func WatcherDefaults() WatcherConfig { return WatcherConfig{Interval: 5 * time.Second} }

// Watcher is `twok kubeadm watch`. It repeats the checks, for alerts and for the other nodes, and
// takes the steps that depend on all nodes.
type Watcher struct {
	log      *zap.Logger
	interval atomic.Int64
	report   atomic.Pointer[Report]
	// roundAt is when the last round began.
	roundAt atomic.Pointer[time.Time]

	// restartedFor is the version of the ConfigMap for which kube-proxy was restarted. One that
	// ignores its ConfigMap would otherwise be restarted for ever.
	restartedFor string
	// etcdWasDown says that the apiserver may be in a back-off that it is not to blame for.
	etcdWasDown bool
	lastError   string // an error is logged once
}

// NewWatcher does nothing before Run.
func NewWatcher(cfg WatcherConfig, log *zap.Logger) *Watcher {
	w := &Watcher{log: log}
	w.interval.Store(int64(cfg.Interval))
	w.report.Store(&Report{Checks: []check.Result{}})
	w.roundAt.Store(new(time.Now()))
	return w
}

// Run implements daemon.Daemon.
func (w *Watcher) Run(ctx context.Context) error {
	for {
		w.roundAt.Store(new(time.Now()))
		nodes, err := w.round(ctx)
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
		interval := max(time.Duration(w.interval.Load()), time.Duration(nodes)*intervalPerNode)
		if !daemon.Sleep(ctx, interval) {
			return nil
		}
	}
}

// round returns the number of nodes that it has read.
func (w *Watcher) round(ctx context.Context) (nodes int, err error) {
	unlock, err := tryLock()
	if unlock == nil {
		return 0, err // a command is changing the node, and the facts would be of its middle
	}
	defer unlock()
	copyErr := keepProxyKubeconfig()
	f, a, err := gather(ctx)
	if err != nil {
		noNode := failed(ui.OneLine(err.Error()), cmp.Or(ui.HintOf(err), "twok kubeadm check"))
		noNode.Name = "node"
		w.publish(Report{Checks: []check.Result{noNode}})
		return 0, errors.Join(copyErr, err)
	}
	defer a.close()
	f.watcher = serviceFacts{hasUnit: true}
	r := reportOf(f)
	// Only Check looks for these, so nothing is known of them here.
	r.Checks = slices.DeleteFunc(r.Checks,
		func(c check.Result) bool { return c.Name == "other-clients" })
	w.publish(r)
	err = errors.Join(copyErr, w.startAPIServer(ctx, f))
	if f.apiErr != nil {
		return 0, errors.Join(err, f.apiErr)
	}
	return len(f.cluster.nodes), errors.Join(err, w.writeReport(ctx, a, f, r),
		w.keepKubeProxy(ctx, a, f), w.takeFlag(ctx, a, f))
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
		Failed: slices.DeleteFunc(r.failed(), func(name string) bool { return name == nodesCheck }),
	})
}

func (w *Watcher) keepKubeProxy(ctx context.Context, a api, f *facts) error {
	did, err := stepKubeProxy(ctx, a, f.cluster)
	if did != "" || err != nil {
		if isConflict(err) {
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
		w.restartedFor == config.Metadata.ResourceVersion {
		return nil
	}
	if err := restartKubeProxy(ctx, a, f.node.name); err != nil {
		return err
	}
	w.restartedFor = config.Metadata.ResourceVersion
	w.log.Info("restarted kube-proxy, so that it uses the proxy")
	return nil
}

// takeFlag restarts the apiserver with the flag when it is this node's turn. It tries that once.
func (w *Watcher) takeFlag(ctx context.Context, a api, f *facts) error {
	switch {
	case !f.node.isControlPlane() || flagWaitsFor(f.cluster, f.node.name) != "":
		return nil
	case f.state.Endpoints == endpointsOn:
		return setClusterFlag(ctx, a, true) // Remove takes it out, also on a node that then leaves
	case f.state.Endpoints != endpointsPublishing:
		return nil
	}
	if err := takeTurn(ctx, a, f.node.name); err != nil {
		return err
	}
	// With the flag in kubeadm's configuration first, an upgrade at the same time cannot lose it.
	err := errors.Join(setClusterFlag(ctx, a, true), setTrafficDistribution(ctx, a, true))
	if err != nil {
		return err
	}
	w.log.Info("restarting the apiserver with " + reconcilerFlag)
	err = setFlag(ctx, true, restartTimeout, io.Discard)
	if ctx.Err() != nil {
		return ctx.Err() // the next watcher goes on waiting
	}
	f.state.Endpoints = endpointsOn
	if err != nil {
		f.state.Endpoints = endpointsFailed
		err = errors.Join(err, setFlag(ctx, false, restartTimeout, io.Discard),
			setClusterFlag(ctx, a, false))
	}
	return errors.Join(err, endTurn(ctx, a), f.state.save())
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
	case w.etcdWasDown && f.apiserverPID == 0:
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
	w.interval.Store(int64(cfg.Interval))
	return nil
}

// Status implements daemon.Daemon.
func (w *Watcher) Status() Report { return *w.report.Load() }

// Live implements daemon.Daemon. A round may restart the apiserver twice.
func (w *Watcher) Live() error {
	age := time.Since(*w.roundAt.Load())
	if age > 3*restartTimeout+time.Duration(w.interval.Load()) {
		return fmt.Errorf("no round has begun for %v", age.Round(time.Second))
	}
	return nil
}

// Ready implements daemon.Daemon. It does not depend on the checks, which a restart cannot mend.
func (w *Watcher) Ready(context.Context) error { return w.Live() }

// Collectors implements daemon.Daemon.
func (w *Watcher) Collectors() []prometheus.Collector { return nil }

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
