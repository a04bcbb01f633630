package proxy

import (
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"twok/internal/daemon"
)

// metrics are those of one proxy. docs/proxy.md lists them.
type metrics struct {
	collectors           []prometheus.Collector // all of the following
	accepted, switches   prometheus.Counter
	refused, closed      *prometheus.CounterVec
	probes               prometheus.Histogram
	toUpstream, toClient func(bytes int)
}

func newMetrics() *metrics {
	opts := func(name, help string) prometheus.CounterOpts {
		return prometheus.CounterOpts{Name: "twok_proxy_" + name, Help: help}
	}
	byReason := func(name, help string) *prometheus.CounterVec {
		return prometheus.NewCounterVec(opts(name, help), []string{"reason"})
	}
	bytes := prometheus.NewCounterVec(opts("bytes_total", "bytes that were forwarded"), []string{"to"})
	count := func(to string) func(int) {
		c := bytes.WithLabelValues(to)
		return func(n int) { c.Add(float64(n)) }
	}
	m := &metrics{
		toUpstream: count("server"), toClient: count("client"),
		accepted: prometheus.NewCounter(opts("forwarded_total",
			"clients that were forwarded to a server")),
		switches: prometheus.NewCounter(opts("switches_total", "changes of the server in use")),
		refused:  byReason("refused_total", "clients that were refused"),
		closed:   byReason("closed_total", "connections that were closed to move their clients"),
		probes: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name: "twok_proxy_probe_duration_seconds", Help: "how long /readyz took",
			Buckets: []float64{.005, .025, .1, .25, .5, 1, 2.5, 5, 10},
		}),
	}
	// A counter that appears with its first event shows no increase.
	for why := range refusals {
		m.refused.WithLabelValues(string(why))
	}
	m.closed.WithLabelValues("unready")
	m.closed.WithLabelValues("home")
	m.collectors = []prometheus.Collector{bytes, m.accepted, m.switches, m.refused, m.closed, m.probes}
	return m
}

// Gauges implements daemon.Status.
func (st Status) Gauges(report daemon.Gauge) {
	gauge := func(name, help string, value float64, labels prometheus.Labels) {
		report("twok_proxy_"+name, help, value, labels)
	}
	gauge("ready", "1 while new clients go to a ready server", daemon.Truth(st.Ready), nil)
	gauge("connections", "client connections, including those that are waiting",
		float64(st.Connections), nil)
	gauge("max_connections", "the effective connection limit", float64(st.MaxConnections), nil)
	gauge("held", "clients that are waiting for a ready server", float64(st.Held), nil)
	for _, code := range warningCodes {
		applies := slices.ContainsFunc(st.Warnings, func(w Warning) bool { return w.Code == code })
		gauge("warning", "1 while this warning is active", daemon.Truth(applies),
			prometheus.Labels{"code": string(code)})
	}
	for _, s := range st.Servers {
		if s.Unlisted && !s.Ready {
			continue // it may have been removed on purpose
		}
		of := prometheus.Labels{"server": s.Server, "address": s.Address}
		current := s.Address != "" && s.Address == st.Current
		gauge("server_ready", "1 while the server can serve", daemon.Truth(s.Ready), of)
		gauge("server_current", "1 for the server that new clients go to", daemon.Truth(current), of)
		gauge("server_connections", "connections to the server", float64(s.Connections), of)
		gauge("server_round_trip_seconds", "the shortest round trip to it", s.RoundTrip, of)
	}
}
