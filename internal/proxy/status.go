package proxy

import (
	"fmt"
	"slices"
	"time"

	"twok/internal/daemon"
)

// Status is the answer to GET /health.
type Status struct {
	// Ready: new clients go to an upstream that can serve.
	Ready  bool   `json:"ready"`
	Kind   Kind   `json:"kind"`
	Listen string `json:"listen"`
	// Current is the address that new clients try first. It is empty if there is none.
	Current        string           `json:"current"`
	Connections    int              `json:"connections"`
	Held           int              `json:"held"`
	MaxConnections int              `json:"max_connections"`
	Servers        []UpstreamStatus `json:"servers"`
	Warnings       []Warning        `json:"warnings"`
	// DiscoveryError is why the last discovery failed.
	DiscoveryError string `json:"discovery_error,omitempty"`
	// SettingsError is why changed settings are not used.
	SettingsError string        `json:"settings_error,omitempty"`
	Reload        daemon.Reload `json:"reload,omitzero"`

	at time.Time
}

// UpstreamStatus is one upstream. A name that is not resolved has one without an Address.
type UpstreamStatus struct {
	Server      string      `json:"server"`
	Address     string      `json:"address"`
	Ready       bool        `json:"ready"`
	State       HealthState `json:"state"`
	Detail      string      `json:"detail,omitempty"`
	RoundTrip   float64     `json:"round_trip_seconds"`
	Local       bool        `json:"local"`
	Discovered  bool        `json:"discovered"`
	Connections int         `json:"connections"`
	// Unlisted is set for a discovered upstream that has left the Endpoints.
	Unlisted bool `json:"unlisted,omitempty"`
	// Cluster is etcd's cluster ID, or the UID of an apiserver's Service default/kubernetes.
	Cluster string `json:"cluster,omitempty"`
	// ClusterError is why the cluster is not known. Such an upstream counts as one of the cluster in
	// use.
	ClusterError string `json:"cluster_error,omitempty"`

	removed bool // from the settings; it only keeps its clients
}

func upstreamStatus(u upstream, s upstreamState, active activeCluster) UpstreamStatus {
	if s.state.usable() { // any other state says more than that the upstream was foreign
		s = active.effectiveState(s, false)
	}
	return UpstreamStatus{
		Server: u.spec.String(), Address: u.addr,
		Discovered: u.discovered, Unlisted: u.unlistedAt != 0,
		Ready: s.state.usable(), State: s.state, Detail: s.detail,
		RoundTrip: s.rtt.Seconds(), Local: s.local,
		Cluster: s.cluster, ClusterError: s.clusterError, removed: s.removed,
	}
}

func unresolved(spec UpstreamSpec, err error) UpstreamStatus {
	if err == nil {
		return UpstreamStatus{Server: spec.String(), State: Unknown}
	}
	return UpstreamStatus{Server: spec.String(), State: Wrong, Detail: err.Error()}
}

// Status may be called at any time.
func (p *Proxy) Status() Status {
	st := *p.status.Load()
	st.Connections = int(p.forward.clients.Load())
	st.Held = int(p.forward.held.Load())
	st.Servers = slices.Clone(st.Servers)
	for i, s := range st.Servers {
		st.Servers[i].Connections = p.forward.connections(s.Address)
	}
	return st
}

// Live fails if the loop does not turn, which it does each second whatever the upstreams do.
func (p *Proxy) Live() error {
	if age := time.Since(p.status.Load().at); age > 30*time.Second {
		return fmt.Errorf("the proxy has made no decision for %v", age.Round(time.Second))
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
	for _, w := range p.workers {
		st.Servers = append(st.Servers,
			upstreamStatus(w.upstream, w.upstreamState, p.clusters.activeCluster))
	}
	for _, spec := range p.directory.specs {
		if s := p.directory.sources[spec]; len(s.upstreams) == 0 {
			st.Servers = append(st.Servers, unresolved(spec, s.err))
		}
	}
	if err := p.directory.discovery.err; err != nil {
		st.DiscoveryError = err.Error()
	}
	st.Warnings = p.warnings(st.Servers, now)
	p.status.Store(st)
}
