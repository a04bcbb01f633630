package watch

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	daemoncheck "twok/internal/daemon/check"
	"twok/internal/kube"
	"twok/internal/kubeadm/change"
	"twok/internal/kubeadm/check"
	"twok/internal/kubeadm/facts"
	"twok/internal/nodeloss"
	"twok/internal/textfile"
	"twok/internal/ui"
	"twok/internal/watch"
)

// intervalPerNode stretches the rounds in a large cluster, since each one reads all nodes.
const intervalPerNode = 100 * time.Millisecond

// Config holds the settings of `twok kubeadm watch`.
type Config struct {
	Interval time.Duration
	Loss     nodeloss.Settings
	// PreferPods selects the pods whose site is to win a partition.
	PreferPods string
	// NotifyURLFile has the webhook for lost nodes. It may be empty.
	NotifyURLFile string
}

// Defaults returns its defaults.
func Defaults() Config {
	return Config{Interval: 5 * time.Second, Loss: nodeloss.Defaults(),
		PreferPods: facts.DefaultPreferPods}
}

// Watcher is `twok kubeadm watch`. It repeats the checks, for alerts and for the other nodes, and
// takes the steps that depend on all nodes.
type Watcher struct {
	*watch.Core
	log    *zap.Logger
	cfg    atomic.Pointer[Config]
	report atomic.Pointer[check.Report]

	flag change.FlagKeeper
	// A replica of CoreDNS was last moved at dnsTriedAt, when so many nodes were ready.
	dnsTriedAt time.Time
	dnsWait    time.Duration
	readyNodes int
	// restartedFor is the version of the ConfigMap for which kube-proxy was restarted. One that
	// ignores its ConfigMap would otherwise be restarted for ever.
	restartedFor string
	// etcdWasDown says that the apiserver may be in a back-off that it is not to blame for.
	etcdWasDown   bool
	lastError     string // an error is logged once
	preferredSite string // likewise
}

// New does nothing before Run.
func New(cfg Config, log *zap.Logger) *Watcher {
	w := &Watcher{log: log, flag: change.FlagKeeper{Log: log}}
	w.cfg.Store(&cfg)
	w.Core = watch.NewCore(func() string { return w.cfg.Load().NotifyURLFile }, log)
	w.report.Store(&check.Report{Checks: []daemoncheck.Result{}})
	w.Patience = func() time.Duration { return change.RestartTimeout + w.cfg.Load().Interval }
	return w
}

// Run implements daemon.Daemon.
func (w *Watcher) Run(ctx context.Context) error {
	w.Repeat(ctx, w.loggedRound, w.watchForLosses)
	return nil
}

func (w *Watcher) loggedRound(ctx context.Context) time.Duration {
	wait, err := w.round(ctx)
	text := ""
	if err != nil && ctx.Err() == nil {
		text = ui.OneLine(err.Error())
	}
	if text != w.lastError && text != "" {
		w.log.Warn("the round failed and will be retried", zap.String("error", text))
	}
	w.lastError = text
	return wait
}

// round returns the time until the next one.
func (w *Watcher) round(ctx context.Context) (wait time.Duration, err error) {
	wait = w.cfg.Load().Interval
	unlock, err := change.TryLock()
	if unlock == nil {
		return wait, err // a command is changing the node, and the facts would be of its middle
	}
	defer unlock()
	copyErr := keepProxyKubeconfig()
	f, a, err := facts.Gather(ctx)
	if err != nil {
		w.publish(check.OfError(err))
		return wait, errors.Join(copyErr, err)
	}
	defer a.Close()
	f.Watcher = facts.Service{HasUnit: true}
	if f.APIErr == nil {
		w.SetService(f.Cluster.Service, f.Cluster.Endpoints)
	}
	f.Steering = w.Steering()
	r := check.OfRound(f)
	w.publish(r)
	err = errors.Join(copyErr, w.startAPIServer(ctx, f), f.APIErr)
	if f.APIErr == nil {
		err = errors.Join(err, w.writeReport(ctx, a, f, r), w.keepKubeProxy(ctx, a, f),
			w.keepDNS(ctx, a, f), w.keepPreference(ctx, a, f),
			w.WriteEvents(ctx, a.Client, f.Cluster.Own))
	}
	soon, flagErr := w.flag.Step(ctx, a, f)
	if soon {
		wait = min(wait, time.Second)
	}
	return max(wait, time.Duration(len(f.Cluster.Nodes))*intervalPerNode), errors.Join(err, flagErr)
}

func (w *Watcher) publish(r check.Report) {
	if before := w.report.Swap(&r); before.OK == r.OK && slices.Equal(before.Failed(), r.Failed()) {
		return
	}
	if r.OK {
		w.log.Info("this node and its cluster are protected")
	}
	for _, c := range r.Checks {
		if c.State == daemoncheck.Refused {
			w.log.Warn("a check fails", zap.String("check", c.Name), zap.String("detail", c.Detail),
				zap.String("remedy", c.Remedy))
		}
	}
}

// writeReport also takes the report away if a person has removed the proxy.
func (w *Watcher) writeReport(ctx context.Context, a facts.API, f *facts.Facts,
	r check.Report) error {
	own := f.Cluster.Own
	if !f.Proxy.IsPresent() {
		return change.WriteReport(ctx, a, own, nil)
	}
	return change.WriteReport(ctx, a, own, &facts.Report{
		MachineID: own.Status.NodeInfo.MachineID, Endpoints: f.State.Endpoints,
		Failed: r.FailedOnNode(),
	})
}

func (w *Watcher) keepKubeProxy(ctx context.Context, a facts.API, f *facts.Facts) error {
	did, err := change.StepKubeProxy(ctx, a, f.Cluster)
	if did != "" || err != nil {
		if kube.IsConflict(err) {
			return nil // another watcher was first
		}
		if err == nil {
			w.log.Info(did)
		}
		return err
	}
	config := f.Cluster.KubeProxy
	if config == nil || !config.Server.IsProxy() || f.KubeProxy != facts.Direct ||
		!f.Proxy.IsPresent() || f.Proxy.Problem != "" ||
		w.restartedFor == config.ResourceVersion {
		return nil
	}
	if err := change.RestartKubeProxy(ctx, a, f.Node.Name); err != nil {
		return err
	}
	w.restartedFor = config.ResourceVersion
	w.log.Info("restarted kube-proxy, so that it uses the proxy")
	return nil
}

// startAPIServer ends the apiserver's back-off when its etcd is back. During a long partition it
// exits again and again, and the cluster would have only one apiserver for minutes afterwards.
func (w *Watcher) startAPIServer(ctx context.Context, f *facts.Facts) error {
	if f.Node.Etcd == nil || !f.Node.IsControlPlane() {
		return nil
	}
	guardWorks := (f.Agent.Problem == "" || f.AgentWorks) && f.Leader.Problem == ""
	switch {
	case f.EtcdErr != nil || !guardWorks:
		w.etcdWasDown = true
	case f.APIServerErr == nil:
		w.etcdWasDown = false
	case w.etcdWasDown && f.APIServer.PID == 0:
		w.etcdWasDown = false
		w.log.Info("etcd is back: resetting the kubelet's back-off for the apiserver")
		return change.EndBackOff(ctx, facts.APIServerName, f.Node.APIServer.Flag("tls-cert-file"))
	}
	return nil
}

// keepProxyKubeconfig follows admin.conf through each renewal, and through `kubeadm reset`.
func keepProxyKubeconfig() error {
	text, err := textfile.ReadBytes(facts.AdminKubeconfig)
	if errors.Is(err, fs.ErrNotExist) {
		return os.RemoveAll(facts.ProxyKubeconfig)
	}
	if err == nil {
		text, err = facts.WithServer(text, facts.ProxyServer)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", facts.AdminKubeconfig, err)
	}
	if old, err := os.ReadFile(facts.ProxyKubeconfig); err == nil && bytes.Equal(old, text) {
		return nil
	}
	return textfile.Replace(facts.ProxyKubeconfig, text, func(*os.File) error { return nil })
}

// Reload implements daemon.Daemon.
func (w *Watcher) Reload(_ context.Context, cfg Config) error {
	w.cfg.Store(&cfg)
	return nil
}

// Status implements daemon.Daemon.
func (w *Watcher) Status() check.Report { return *w.report.Load() }
