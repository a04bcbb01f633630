package daemon

import (
	"net/http"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
)

// Gauge reports one sample of a gauge.
type Gauge func(name, help string, value float64, labels prometheus.Labels)

// Truth is a condition as the value of a gauge.
func Truth(is bool) float64 {
	if is {
		return 1
	}
	return 0
}

// gauges are read from a daemon's status at each scrape.
type gauges func(Gauge)

// Describe names nothing, because gauges and their labels come and go.
func (gauges) Describe(chan<- *prometheus.Desc) {}

func (g gauges) Collect(out chan<- prometheus.Metric) {
	g(func(name, help string, value float64, labels prometheus.Labels) {
		desc := prometheus.NewDesc(name, help, nil, labels)
		out <- prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, value)
	})
}

// Registry has all metrics of a daemon, and those of its process.
func Registry[C any, S Status[S]](d Daemon[C, S]) *prometheus.Registry {
	r := prometheus.NewRegistry()
	r.MustRegister(d.Collectors()...)
	r.MustRegister(gauges(func(g Gauge) { d.Status().Gauges(g) }),
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	return r
}

func metricsHandler(r *prometheus.Registry) http.Handler {
	// A compressor would take a megabyte of memory.
	return promhttp.HandlerFor(r, promhttp.HandlerOpts{DisableCompression: true})
}
