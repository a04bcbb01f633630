package kubeadm

import (
	"context"
	"encoding/json"
	"errors"
	"net/netip"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	"go.uber.org/zap"

	"twok/internal/daemon"
	"twok/internal/install"
	"twok/internal/install/kubeadm/nodeloss"
	"twok/internal/install/kubeadm/steer"
	"twok/internal/kube"
	"twok/internal/pair/agent"
	"twok/internal/pair/failover"
	"twok/internal/proxy"
)

// This file runs what keeps applications working when a node is lost. None of it takes the lock, or
// waits for a round of the checks.

// lossRole is what that depends on. The zero value means that it is off.
type lossRole struct {
	nodeloss.Settings
	name       string
	apiserver  string // HOST:PORT; empty on a worker
	port       uint16 // of that
	agentInPod bool
}

// readLossRole returns the present role if the node's files cannot be read just now.
func (w *Watcher) readLossRole(present lossRole) lossRole {
	n, nodeErr := readNode()
	s, err := readState()
	switch {
	case errors.Is(nodeErr, errNoNode), err == nil && !s.Applications:
		return lossRole{}
	case nodeErr != nil || err != nil: // the round reports it
		return present
	}
	role := lossRole{Settings: w.cfg.Load().Loss, name: n.name,
		agentInPod: n.inPod[install.Agent().Name]}
	if n.isControlPlane() {
		port, _ := strconv.ParseUint(n.apiserverPort(), 10, 16) // without one no apiserver runs
		role.apiserver = n.apiserverAddress()
		role.port = uint16(port)
	}
	return role
}

// watchForLosses starts anew when the role changes, as it does by kubeadm reset and join.
func (w *Watcher) watchForLosses(ctx context.Context) {
	for role := w.readLossRole(lossRole{}); ctx.Err() == nil; {
		var running sync.WaitGroup
		ctx, stop := context.WithCancel(ctx)
		if role.name != "" {
			cfg := role.config()
			running.Go(func() { nodeloss.Run(ctx, cfg, w.log, w.metrics) })
			pods := steer.Config{Service: w.service.Load, Servers: proxyServers, Done: w.did}
			running.Go(func() { steer.Run(ctx, pods, w.log) })
		}
		for was := role; role == was && daemon.Sleep(ctx, w.cfg.Load().Interval); {
			role = w.readLossRole(role)
		}
		stop()
		running.Wait()
	}
}

func (r lossRole) config() nodeloss.Config {
	cfg := nodeloss.Config{Settings: r.Settings, Node: r.name, RunDir: filepath.Dir(ProxyKubeconfig),
		Pair: r.askAgent, Ways: []kube.Client{*through(install.KubeletKubeconfig, proxyServer).Client}}
	if r.apiserver != "" {
		cfg.Ways = []kube.Client{
			*through(adminKubeconfig, proxyServer).Client, *apiserverAt(r.apiserver).Client,
		}
		cfg.APIServerPort = r.port
	}
	return cfg
}

// askAgent also asks where twok has installed none, because a person may have.
func (r lossRole) askAgent(ctx context.Context) (nodeloss.Pair, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	var st agent.Status
	_, health, err := install.Agent().Ask(ctx, "/health")
	if err == nil {
		st, err = parseAgentHealth(health)
	}
	switch {
	case err == nil:
		return pairOf(st), nil
	case r.agentInPod, install.Agent().IsInstalled(), install.IsSupervising():
		return nodeloss.PairUnsure, err
	}
	return nodeloss.PairAllows, nil
}

func parseAgentHealth(body []byte) (st agent.Status, err error) {
	if err = json.Unmarshal(body, &st); err == nil && st.Role == "" {
		err = errors.New("another program answers at the agent's port")
	}
	return st, err
}

func pairOf(st agent.Status) nodeloss.Pair {
	switch why := st.Why(); {
	case st.Paused, st.Drain, why == failover.Drained, why == failover.HandedOver,
		why == failover.AloneUnclaimed:
		return nodeloss.PairByPlan
	case st.Phase() == failover.Alone:
		return nodeloss.PairAllows
	}
	return nodeloss.PairWhole
}

func proxyServers(ctx context.Context) (servers []steer.Server, err error) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	var st proxy.Status
	_, health, err := install.Proxy().Ask(ctx, "/health")
	if err == nil {
		err = json.Unmarshal(health, &st)
	}
	for _, s := range st.Servers {
		address, err := netip.ParseAddrPort(s.Address)
		if err == nil && !address.Addr().IsLoopback() && s.State != proxy.Foreign {
			servers = append(servers,
				steer.Server{Address: address, InUse: s.Ready && s.Address == st.Current})
		}
	}
	return servers, err
}

func addressOf(s kube.Service) netip.AddrPort {
	ip, err := netip.ParseAddr(s.Spec.ClusterIP)
	if err != nil || len(s.Spec.Ports) == 0 {
		return netip.AddrPort{}
	}
	return netip.AddrPortFrom(ip, uint16(s.Spec.Ports[0].Port))
}

// ownAct is an act of this node that waits for its Event, because the API may be away.
type ownAct struct{ name, text string }

// did reports an act that concerns no lost Node.
func (w *Watcher) did(name, text string) {
	w.log.Info(text, zap.String("act", name))
	w.metrics.Count(name)
	select {
	case w.acts <- ownAct{name, text}:
	default: // the API has been away for long, and the log has it
	}
}

// eventReasons are those of the acts that did is given.
var eventReasons = map[string]string{
	"steer": "PodsSteered", "end-steering": "SteeringEnded", "end-connections": "ConnectionsEnded",
	"spread-dns": "DNSSpread",
}

func (w *Watcher) writeEvents(ctx context.Context, a api, own kube.Meta) error {
	for len(w.acts) > 0 {
		act := <-w.acts
		err := nodeloss.WriteEvent(ctx, a.Client, own.Name, own, eventReasons[act.name], act.text, false)
		if err != nil {
			return err
		}
	}
	return nil
}

// A replica of CoreDNS may come back to the same node, so the tries are ever further apart.
const (
	firstDNSWait = 15 * time.Second
	lastDNSWait  = time.Hour
)

func (w *Watcher) keepDNS(ctx context.Context, a api, f *facts) error {
	c := f.cluster
	isReady := func(n clusterNode) bool { return n.ready }
	ready := len(c.names(isReady))
	if ready != w.readyNodes || whereaboutsOf(serving(c.dns), c.objects) == (whereabouts{}) {
		w.dnsWait = 0
	}
	w.readyNodes = ready
	if !f.state.Applications || !c.dnsIsCrowded() || time.Since(w.dnsTriedAt) < w.dnsWait {
		return nil
	}
	w.dnsTriedAt = time.Now()
	pod, err := spreadDNS(ctx, a, c)
	if pod == nil { // no node takes it yet
		w.dnsWait = max(w.dnsWait, firstDNSWait)
		return err
	}
	w.dnsWait = min(max(2*w.dnsWait, firstDNSWait), lastDNSWait)
	if err == nil {
		w.did("spread-dns", spreadText(pod))
	}
	return err
}
