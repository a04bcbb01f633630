package proxy

import (
	"fmt"
	"slices"
	"time"

	"twok/internal/daemon"
)

// Status is the answer to GET /health.
type Status struct {
	// Ready: new clients go to a server that can serve.
	Ready  bool   `json:"ready"`
	Kind   Kind   `json:"kind"`
	Listen string `json:"listen"`
	// Current is the address that new clients try first. It is empty if there is none.
	Current        string         `json:"current"`
	Connections    int            `json:"connections"`
	Held           int            `json:"held"`
	MaxConnections int            `json:"max_connections"`
	Servers        []ServerStatus `json:"servers"`
	Warnings       []Warning      `json:"warnings"`
	// DiscoveryError is why the last discovery failed.
	DiscoveryError string `json:"discovery_error,omitempty"`
	// SettingsError is why changed settings are not used.
	SettingsError string        `json:"settings_error,omitempty"`
	Reload        daemon.Reload `json:"reload,omitzero"`

	at time.Time
}

// ServerStatus is one address of a server. A name without an address has one with no Address.
type ServerStatus struct {
	Server      string    `json:"server"`
	Address     string    `json:"address"`
	Ready       bool      `json:"ready"`
	State       Condition `json:"state"`
	Detail      string    `json:"detail,omitempty"`
	RoundTrip   float64   `json:"round_trip_seconds"`
	Local       bool      `json:"local"`
	Discovered  bool      `json:"discovered"`
	Connections int       `json:"connections"`
	// Unlisted is set for a discovered server that has left the Endpoints.
	Unlisted bool `json:"unlisted,omitempty"`
	// Cluster is etcd's cluster ID, or the UID of an apiserver's Service default/kubernetes.
	Cluster string `json:"cluster,omitempty"`
	// ClusterError is why the cluster is not known. Such a server counts as one of the cluster in use.
	ClusterError string `json:"cluster_error,omitempty"`
}

func serverStatus(m member, s server, t trust) ServerStatus {
	if s.cond.usable() { // any other state says more than that the server was foreign
		s = t.apply(s, false)
	}
	return ServerStatus{
		Server: m.target.String(), Address: m.addr,
		Discovered: m.discovered, Unlisted: m.unlistedAt != 0,
		Ready: s.cond.usable(), State: s.cond, Detail: s.detail,
		RoundTrip: s.rtt.Seconds(), Local: s.local,
		Cluster: s.cluster, ClusterError: s.unlocated,
	}
}

func unresolved(t Target, err error) ServerStatus {
	if err == nil {
		return ServerStatus{Server: t.String(), State: Unknown}
	}
	return ServerStatus{Server: t.String(), State: Wrong, Detail: err.Error()}
}

// Status may be called at any time.
func (p *Proxy) Status() Status {
	st := *p.status.Load()
	st.Connections, st.Held = int(p.forward.clients.Load()), int(p.forward.held.Load())
	st.Servers = slices.Clone(st.Servers)
	for i, s := range st.Servers {
		st.Servers[i].Connections = p.forward.connections(s.Address)
	}
	return st
}

// Live fails if the loop does not turn, which it does each second whatever the servers do.
func (p *Proxy) Live() error {
	if age := time.Since(p.status.Load().at); age > 30*time.Second {
		return fmt.Errorf("the proxy has decided nothing for %v", age.Round(time.Second))
	}
	return nil
}

func (p *Proxy) publish(now time.Time) {
	st := &Status{
		Ready: p.plan.ready, Kind: p.kind(), Listen: p.listener.Addr().String(),
		MaxConnections: p.maxConns, at: now,
	}
	if len(p.plan.order) > 0 {
		st.Current = p.plan.order[0]
	}
	for _, b := range p.backends {
		st.Servers = append(st.Servers, serverStatus(b.member, b.server, p.clusters.trust))
	}
	for _, t := range p.directory.targets {
		if s := p.directory.sources[t]; len(s.members) == 0 {
			st.Servers = append(st.Servers, unresolved(t, s.err))
		}
	}
	if err := p.directory.discovery.err; err != nil {
		st.DiscoveryError = err.Error()
	}
	st.Warnings = p.warnings(st.Servers, now)
	p.status.Store(st)
}
