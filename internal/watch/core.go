package watch

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"
	corev1 "k8s.io/api/core/v1"

	"twok/internal/clock"
	"twok/internal/daemon"
	"twok/internal/daemon/check"
	"twok/internal/kube"
	"twok/internal/nodeloss"
	"twok/internal/nodeloss/steer"
	"twok/internal/notify"
	"twok/internal/proxy"
	"twok/internal/ui"
)

// Node is all that a watcher has to be told. nodeloss.Config describes the fields that it shares.
type Node struct {
	nodeloss.Settings
	Host
	Name          string
	APIServerPort uint16
	Ways          []kube.Client
	Etcd          nodeloss.Store
	MayBeDown     bool
	CheckCommand  string
	// ProxyHealth returns the /health of the node's proxy.
	ProxyHealth func(context.Context) ([]byte, error)
	// AwaitAccess returns when Ways have credentials, or with false when ctx ends. It may be nil.
	AwaitAccess func(context.Context) bool
}

// Core outlasts a change of the settings, as its counters and unsent messages must.
type Core struct {
	// Patience is how long after the start of one round the next has to start. [Core.Live] needs it.
	Patience func() time.Duration

	roundAt  atomic.Pointer[time.Time] // when the last round began
	log      *zap.Logger
	service  atomic.Pointer[steer.Service] // as last read
	steering atomic.Pointer[check.Result]
	metrics  nodeloss.Metrics
	acts     chan ownAct
	outbox   *notify.Outbox
	// unwritten is the act whose Event the API has not taken yet. Only WriteEvents uses it.
	unwritten *ownAct
}

// NewCore asks urlFile for the webhook's file before each notification.
func NewCore(urlFile func() string, log *zap.Logger) *Core {
	hook := func() notify.Hook { return notify.NewHook(urlFile(), os.Getenv) }
	c := &Core{log: log, acts: make(chan ownAct, 32), outbox: notify.NewOutbox(hook, log),
		metrics: nodeloss.NewMetrics(slices.Collect(maps.Keys(eventReasons)))}
	c.service.Store(&steer.Service{})
	c.roundAt.Store(new(time.Now()))
	return c
}

// Collectors implements daemon.Daemon.
func (c *Core) Collectors() []prometheus.Collector {
	return append(c.metrics.Collectors(), prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "twok_kubeadm_notifications_undelivered", Help: notify.UndeliveredHelp},
		func() float64 { return float64(c.outbox.Delivery().Undelivered) }),
		prometheus.NewCounterFunc(prometheus.CounterOpts{
			Name: "twok_kubeadm_notifications_given_up_total", Help: notify.GivenUpHelp},
			c.outbox.GivenUp))
}

// SetService takes default/kubernetes. Nothing is steered before that.
func (c *Core) SetService(s corev1.Service, endpoints []netip.AddrPort) {
	known := &steer.Service{Endpoints: endpoints}
	if ip, err := netip.ParseAddr(s.Spec.ClusterIP); err == nil && len(s.Spec.Ports) > 0 {
		known.Address = netip.AddrPortFrom(ip, uint16(s.Spec.Ports[0].Port))
	}
	c.service.Store(known)
}

// Guard acts on lost nodes and dead apiservers until ctx ends.
func (c *Core) Guard(ctx context.Context, n Node) {
	var beside sync.WaitGroup
	defer beside.Wait()
	if n.Mode != daemon.Off {
		pods := steer.Config{Host: n.Host.Host, Service: c.service.Load, Servers: n.servers, Done: c.Did,
			Enforce: n.Mode == daemon.Enforce}
		beside.Go(func() { steer.Run(ctx, pods, c.log) })
		beside.Go(func() { c.keepTryingSteering(ctx, n.Host) })
	}
	if n.AwaitAccess != nil && !n.AwaitAccess(ctx) {
		return
	}
	nodeloss.Run(ctx, nodeloss.Config{Settings: n.Settings, Node: n.Name, RunDir: n.RunDir,
		APIServerPort: n.APIServerPort, Ways: n.Ways, Etcd: n.Etcd, MayBeDown: n.MayBeDown,
		Disconnect: n.Disconnect, Notify: c.outbox.Add, CheckCommand: n.CheckCommand,
		Responds: func(ctx context.Context) error { return n.responds(ctx, c.log) },
	}, c.log, c.metrics)
}

func (n Node) proxyStatus(ctx context.Context) (st proxy.Status, err error) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	health, err := n.ProxyHealth(ctx)
	if err != nil {
		return st, err
	}
	return st, json.Unmarshal(health, &st)
}

func (n Node) servers(ctx context.Context) (servers []steer.Server, err error) {
	st, err := n.proxyStatus(ctx)
	for _, s := range st.Servers {
		address, err := netip.ParseAddrPort(s.Address)
		if err == nil && !address.Addr().IsLoopback() && s.State != proxy.Foreign {
			servers = append(servers, steer.Server{Address: address,
				InUse:   s.Ready && s.Address == st.Current,
				Failing: s.State == proxy.Stuck || s.State == proxy.Failing})
		}
	}
	return servers, err
}

// SteeringCheck names the result of [Core.Steering].
const SteeringCheck = "steering"

// Steering says whether the kernel lets this process move pods' connections. It is nil until that
// has been tried, and in the mode off.
func (c *Core) Steering() *check.Result { return c.steering.Load() }

func (c *Core) keepTryingSteering(ctx context.Context, h Host) {
	defer c.steering.Store(nil)
	// Each try reads all sockets, and what it finds changes mostly after a boot.
	const firstWait, lastWait = time.Second, 10 * time.Minute
	for wait := firstWait; clock.Sleep(ctx, wait); {
		if service := *c.service.Load(); service.Address.IsValid() {
			c.steering.Store(new(trySteering(h, service)))
			wait = min(2*wait, lastWait)
		}
	}
}

func trySteering(h Host, service steer.Service) check.Result {
	if err := h.Check(service); err != nil {
		return check.Result{State: check.Warning, Remedy: "read docs/network-plugins.md#the-kernel",
			Detail: fmt.Sprint("pods may wait for a dead apiserver: ", ui.OneLine(err.Error()))}
	}
	return passed("the watcher can move pods' connections off a dead apiserver")
}

// ownAct is an act of this node that waits for its Event, because the API may be away.
type ownAct struct{ name, text string }

// eventReasons are those of the acts that Did is given.
var eventReasons = map[string]string{
	"steer": "PodsSteered", "end-steering": "SteeringEnded", "end-connections": "ConnectionsEnded",
	"spread-dns": "DNSSpread",
}

// Did reports an act that concerns no lost Node.
func (c *Core) Did(name, text string) {
	c.log.Info(text, zap.String("act", name))
	c.metrics.Count(name)
	select {
	case c.acts <- ownAct{name, text}:
	default: // the API has been away for long, and the log has it
	}
}

// WriteEvents writes those of the acts that Did was given. One goroutine calls it.
func (c *Core) WriteEvents(ctx context.Context, api *kube.Client, own *corev1.Node) error {
	for c.unwritten != nil || len(c.acts) > 0 {
		if c.unwritten == nil {
			c.unwritten = new(<-c.acts)
		}
		err := nodeloss.WriteEvent(ctx, api, own, eventReasons[c.unwritten.name], c.unwritten.text)
		if nodeloss.IsFinal(err) {
			c.unwritten = nil
		}
		if err != nil {
			return err
		}
	}
	return nil
}
