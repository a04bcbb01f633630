package endpoints

import (
	"github.com/prometheus/client_golang/prometheus"

	"twok/internal/daemon"
)

// metricPrefix begins the name of each metric. docs/endpoints.md lists them.
const metricPrefix = "twok_endpoints_"

func newWriteCounter() *prometheus.CounterVec {
	writes := prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: metricPrefix + "writes_total", Help: "writes to the API"}, []string{"result"})
	for _, result := range []string{"ok", "conflict", "error"} {
		writes.WithLabelValues(result)
	}
	return writes
}

// Collectors implements daemon.Daemon.
func (p *Publisher) Collectors() []prometheus.Collector { return []prometheus.Collector{p.writes} }

// Gauges implements daemon.Status. Some are missing while the API cannot be read.
func (s Status) Gauges(report daemon.Gauge) {
	gauge := func(name, help string, value int, labels prometheus.Labels) {
		report(metricPrefix+name, help, float64(value), labels)
	}
	truth := map[bool]int{true: 1}
	for _, code := range Codes {
		gauge("problem", "1 while this problem is present", truth[s.Has(code)],
			prometheus.Labels{"code": string(code)})
	}
	if !s.Read {
		return
	}
	own := s.Own()
	all := 0
	adopted := 0
	for _, slice := range s.Slices {
		all += len(slice.Ready)
	}
	for _, z := range own.Hints {
		adopted += truth[len(own.Ready) > 0 && z != own.Zone && z != noZone]
	}
	gauge("ready", "1 while this node's slice is ready", len(own.Ready), nil)
	gauge("adopted_zones", "other zones that this node serves", adopted, nil)
	gauge("service_ready", "ready endpoints in the Service", all, nil)
}
