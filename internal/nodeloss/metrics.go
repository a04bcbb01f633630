package nodeloss

import (
	"slices"

	"github.com/prometheus/client_golang/prometheus"
)

// Metrics outlast a [Run].
type Metrics struct {
	acts             *prometheus.CounterVec
	lost, falseProof *prometheus.GaugeVec
}

// NewMetrics begins each counter at zero, so that its first step shows. The other parts of the
// watcher have otherActs.
func NewMetrics(otherActs []string) Metrics {
	m := Metrics{
		prometheus.NewCounterVec(prometheus.CounterOpts{Name: "twok_kubeadm_acts_total",
			Help: "actions that this watcher has taken on lost nodes"}, []string{"act"}),
		prometheus.NewGaugeVec(prometheus.GaugeOpts{Name: "twok_kubeadm_node_lost",
			Help: "1 while this node is lost"}, []string{"lost_node"}),
		prometheus.NewGaugeVec(prometheus.GaugeOpts{Name: "twok_kubeadm_false_proof",
			Help: "1 if the fence command reported this node as powered off, but it has not rebooted"},
			[]string{"lost_node"}),
	}
	for name, kind := range kinds {
		if kind.reason != "" {
			m.acts.WithLabelValues(string(name))
		}
	}
	for _, name := range otherActs {
		m.acts.WithLabelValues(name)
	}
	return m
}

// Collectors are for a registry.
func (m Metrics) Collectors() []prometheus.Collector {
	return []prometheus.Collector{m.acts, m.lost, m.falseProof}
}

// Count counts an act.
func (m Metrics) Count(act string) { m.acts.WithLabelValues(act).Inc() }

// show changes a gauge only if its nodes have changed, so that no scrape misses one that stays.
func show(gauge *prometheus.GaugeVec, before, nodes []string) {
	if len(nodes) == 0 || !slices.Equal(before, nodes) {
		gauge.Reset()
	}
	for _, node := range nodes {
		gauge.WithLabelValues(node).Set(1)
	}
}
