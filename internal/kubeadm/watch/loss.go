package watch

import (
	"context"
	"errors"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	"twok/internal/clock"
	"twok/internal/daemon"
	"twok/internal/install"
	"twok/internal/kube"
	"twok/internal/kubeadm/change"
	"twok/internal/kubeadm/facts"
	"twok/internal/nodeloss"
	"twok/internal/watch"
)

// This file runs what keeps applications working when a node is lost. None of it takes the lock, or
// waits for a round of the checks.

// lossRole is what that depends on. The zero value means that it is off.
type lossRole struct {
	nodeloss.Settings
	name      string
	apiserver string // HOST:PORT; empty on a worker
	port      uint16 // of that
}

// readLossRole returns the present role if the node's files cannot be read just now.
func (w *Watcher) readLossRole(present lossRole) lossRole {
	n, nodeErr := facts.ReadNode()
	s, err := facts.ReadState()
	switch {
	case errors.Is(nodeErr, facts.ErrNoNode), err == nil && !s.Applications:
		return lossRole{}
	case nodeErr != nil || err != nil: // the round reports it
		return present
	}
	role := lossRole{Settings: w.cfg.Load().Loss, name: n.Name}
	if n.IsControlPlane() {
		port, _ := strconv.ParseUint(n.APIServerPort(), 10, 16) // without one no apiserver runs
		role.apiserver = n.APIServerAddress()
		role.port = uint16(port)
	}
	return role
}

// watchForLosses starts anew when the role changes, as it does by kubeadm reset and join.
func (w *Watcher) watchForLosses(ctx context.Context) {
	for role := w.readLossRole(lossRole{}); ctx.Err() == nil; {
		var running sync.WaitGroup
		ctx, stop := context.WithCancel(ctx)
		w.start(ctx, role, &running)
		for was := role; role == was && clock.Sleep(ctx, w.cfg.Load().Interval); {
			role = w.readLossRole(role)
		}
		stop()
		running.Wait()
	}
}

func (w *Watcher) start(ctx context.Context, role lossRole, running *sync.WaitGroup) {
	if role.name == "" {
		return
	}
	if role.apiserver != "" {
		running.Go(func() { w.keepAccess(ctx, role) })
	}
	running.Go(func() { w.Guard(ctx, role.node()) })
}

func (r lossRole) node() watch.Node {
	n := watch.Node{Settings: r.Settings, Name: r.name, Host: watch.DefaultHost(),
		ProxyHealth: proxyHealth, CheckCommand: "twok kubeadm check on another node",
		Ways: []kube.Client{*facts.Through(install.KubeletKubeconfig, facts.ProxyServer).Client}}
	n.RunDir = filepath.Dir(facts.ProxyKubeconfig)
	n.DiskDir = facts.StateDir
	if r.apiserver != "" {
		own := facts.Server{URL: "https://" + r.apiserver, Name: facts.ProxyServer.Name}
		n.AwaitAccess = awaitAccess
		n.Etcd = clusterEtcd
		n.Ways = []kube.Client{
			*facts.Through(facts.ControllerKubeconfig, facts.ProxyServer).Client,
			*facts.Through(facts.ControllerKubeconfig, own).Client,
		}
		n.APIServerPort = r.port
	}
	return n
}

var clusterEtcd = watch.Store{Find: facts.FindEtcd}

func proxyHealth(ctx context.Context) ([]byte, error) {
	_, health, err := install.Proxy().Ask(ctx, "/health")
	return health, err
}

// A replica of CoreDNS may come back to the same node, so the tries are ever further apart.
const (
	firstDNSWait = 15 * time.Second
	lastDNSWait  = time.Hour
)

func (w *Watcher) keepDNS(ctx context.Context, a facts.API, f *facts.Facts) error {
	c := f.Cluster
	isReady := func(n facts.ClusterNode) bool { return n.Ready }
	ready := len(c.Names(isReady))
	if ready != w.readyNodes ||
		facts.WhereaboutsOf(facts.Serving(c.DNS), c.Objects) == (facts.Whereabouts{}) {
		w.dnsWait = 0
	}
	w.readyNodes = ready
	if !f.State.Applications || !change.DNSIsCrowded(c) || time.Since(w.dnsTriedAt) < w.dnsWait {
		return nil
	}
	w.dnsTriedAt = time.Now()
	if w.cfg.Load().Loss.Mode != daemon.Enforce {
		return nil // the check dns says so
	}
	pod, err := change.SpreadDNS(ctx, a, c)
	if pod == nil { // no node takes it yet
		w.dnsWait = max(w.dnsWait, firstDNSWait)
		return err
	}
	w.dnsWait = min(max(2*w.dnsWait, firstDNSWait), lastDNSWait)
	if err == nil {
		w.Did("spread-dns", change.SpreadText(pod))
	}
	return err
}
