package leader

import (
	"github.com/prometheus/client_golang/prometheus"

	"twok/internal/daemon"
)

// metrics are the counters. docs/leader.md lists them.
type metrics struct {
	transfers *prometheus.CounterVec
}

func newMetrics() *metrics {
	m := &metrics{transfers: prometheus.NewCounterVec(
		prometheus.CounterOpts{Name: "twok_leader_moves_total", Help: "requested leadership transfers"},
		[]string{"reason", "result"})}
	// A counter that appears with its first event shows no increase.
	for _, r := range []Reason{Rescue, Preferred} {
		for _, o := range []Outcome{Transferred, Overtaken, Failed} {
			m.transfers.WithLabelValues(string(r), string(o))
		}
	}
	return m
}

// Collectors implements daemon.Daemon.
func (d *Daemon) Collectors() []prometheus.Collector {
	return []prometheus.Collector{d.metrics.transfers}
}

// Gauges implements daemon.Status.
func (st Status) Gauges(report daemon.Gauge) {
	gauge := func(name, help string, value float64, labels prometheus.Labels) {
		report("twok_leader_"+name, help, value, labels)
	}
	gauge("ready", "1 while /readyz is 200", daemon.Truth(st.Ready), nil)
	gauge("decision", "1 for the last decision", 1, prometheus.Labels{"reason": string(st.Reason)})
	gauge("cut_off_members", "voters that are cut off from the leader", float64(st.CutOff()), nil)
	gauge("hold_seconds", "the current hold time", st.Hold, nil)
	gauge("weight", "the local member's weight", float64(st.Weight), nil)
	for _, m := range st.Members {
		gauge("member", "1 for each member's state, as it is seen from here", 1,
			prometheus.Labels{"id": m.ID, "member": m.Name, "state": string(m.State)})
	}
}
