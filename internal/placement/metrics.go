package placement

import (
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
)

// metrics are those of one runner. docs/leader.md lists them.
type metrics struct {
	registry *prometheus.Registry
	moves    *prometheus.CounterVec
}

func newMetrics(status func() *Status) *metrics {
	m := &metrics{registry: prometheus.NewRegistry(), moves: prometheus.NewCounterVec(
		prometheus.CounterOpts{Name: "twok_leader_moves_total", Help: "requests for the lead"},
		[]string{"reason", "result"})}
	// A counter that appears with its first event shows no increase.
	for _, r := range []Reason{Rescue, Preferred} {
		for _, o := range []Outcome{Moved, Overtaken, Failed} {
			m.moves.WithLabelValues(string(r), string(o))
		}
	}
	m.registry.MustRegister(m.moves, gauges(status),
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	return m
}

// gauges are read from the status at each scrape.
type gauges func() *Status

// Describe names nothing, because the members come and go.
func (gauges) Describe(chan<- *prometheus.Desc) {}

func (g gauges) Collect(out chan<- prometheus.Metric) {
	st := g()
	gauge := func(name, help string, value float64, labels prometheus.Labels) {
		desc := prometheus.NewDesc("twok_leader_"+name, help, nil, labels)
		out <- prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, value)
	}
	truth := map[bool]float64{true: 1}
	gauge("ready", "1 while /readyz is 200", truth[st.Ready], nil)
	gauge("decision", "1 for the last decision", 1, prometheus.Labels{"reason": string(st.Reason)})
	gauge("cut_off_members", "voters that are cut off from the leader", float64(st.CutOff()), nil)
	gauge("hold_seconds", "the hold in force", st.Hold, nil)
	gauge("weight", "the local member's weight", float64(st.Weight), nil)
	for _, m := range st.Members {
		gauge("member", "1 for each member's state, as it is seen from here", 1,
			prometheus.Labels{"id": m.ID, "member": m.Name, "state": string(m.State)})
	}
}
