package nodeloss

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"twok/internal/kube"
	"twok/internal/ui"
)

const (
	eventsPath = "/api/v1/namespaces/default/events"
	// eventSource is the component of each Event.
	eventSource = "twok-kubeadm"
)

// reports has the reason of each act's Event, and its text before the names of the objects.
var reports = map[actKind]struct {
	reason, text string
	isWarning    bool
}{
	declareLost:     {"NodeLost", "the node is lost", true},
	markNode:        {"NodeMarked", "marked the node not ready", true},
	stopScheduling:  {"SchedulingStopped", "set the taint " + kube.Unreachable, false},
	markPod:         {"PodsMarked", "marked pods not ready", false},
	withdraw:        {"EndpointsWithdrawn", "took the node's pods out of EndpointSlices", false},
	freeLease:       {"LeaseFreed", "freed Leases that the node has given up", false},
	evictPod:        {"PodsEvicted", "evicted pods that may run twice", false},
	spare:           {"NotFenced", "the node is not fenced", false},
	startFence:      {"Fencing", "started the fence command", true},
	noteOff:         {"Fenced", "the fence command says that the node is off", true},
	noteFenceFailed: {"FenceFailed", "nothing proves that the node is off", true},
	deletePod:       {"PodsDeleted", "deleted the pods of the fenced node", false},
	addTaint:        {"OutOfService", "set the taint " + kube.OutOfService, true},
	forcePod:        {"PodsForceDeleted", "deleted pods by force", false},
	restorePod:      {"PodsRestored", "marked pods ready again", false},
	republish:       {"EndpointsRestored", "put the node's pods back into EndpointSlices", false},
	restoreNode:     {"NodeRestored", "marked the node ready again", false},
	removeTaint:     {"InService", "removed the taint " + kube.OutOfService, false},
	declareBack:     {"NodeBack", "the node is back", false},
}

// Metrics outlast a [Run].
type Metrics struct {
	acts *prometheus.CounterVec
	lost *prometheus.GaugeVec
}

// NewMetrics begins each counter at zero, so that its first step shows. The other parts of the
// watcher have otherActs.
func NewMetrics(otherActs []string) Metrics {
	m := Metrics{
		prometheus.NewCounterVec(prometheus.CounterOpts{Name: "twok_kubeadm_acts_total",
			Help: "what this watcher has done about lost nodes"}, []string{"act"}),
		prometheus.NewGaugeVec(prometheus.GaugeOpts{Name: "twok_kubeadm_node_lost",
			Help: "1 while this node is lost"}, []string{"lost_node"}),
	}
	for kind := range reports {
		m.acts.WithLabelValues(string(kind))
	}
	for _, name := range otherActs {
		m.acts.WithLabelValues(name)
	}
	return m
}

// Collectors are for a registry.
func (m Metrics) Collectors() []prometheus.Collector {
	return []prometheus.Collector{m.acts, m.lost}
}

// Count counts an act of another part of the watcher.
func (m Metrics) Count(act string) { m.acts.WithLabelValues(act).Inc() }

func (m Metrics) showLost(nodes []string) {
	m.lost.Reset()
	for _, node := range nodes {
		m.lost.WithLabelValues(node).Set(1)
	}
}

// report gives the acts of one kind on one node a line in the log and an Event.
func (g *guard) report(ctx context.Context, done []act) {
	for len(done) > 0 {
		first := done[0]
		var names []string
		done = slices.DeleteFunc(done, func(a act) bool {
			same := a.kind == first.kind && a.node.UID == first.node.UID
			if same && (a.detail != "" || a.object.UID != a.node.UID) {
				names = append(names, cmp.Or(a.detail, a.object.String()))
			}
			if _, counts := reports[a.kind]; same && counts {
				g.metrics.Count(string(a.kind))
			}
			return same
		})
		r, isReported := reports[first.kind]
		if !isReported {
			continue
		}
		text := strings.TrimSuffix(r.text+": "+strings.Join(names, ", "), ": ")
		log := g.log.Info
		if r.isWarning {
			log = g.log.Warn
		}
		log(text, zap.String("node", first.node.Name), zap.String("act", string(first.kind)))
		g.errors.note("an Event",
			WriteEvent(ctx, g.api.Client, g.cfg.Node, first.node, r.reason, text, r.isWarning))
	}
}

// WriteEvent writes an Event on a Node, from the watcher of another one.
func WriteEvent(ctx context.Context, api *kube.Client, from string, node kube.Meta,
	reason, text string, isWarning bool) error {
	const longestText = 1000
	now := time.Now()
	e := kube.Event{Type: "Normal", Reason: reason, First: now, Last: now, Count: 1,
		Message: fmt.Sprintf("%.*s", longestText, text),
		Meta:    kube.Meta{Name: fmt.Sprintf("%.200s.%x", node.Name, now.UnixNano())},
		About:   kube.Reference{APIVersion: "v1", Kind: "Node", Name: node.Name, UID: node.UID}}
	e.Source.Component = eventSource
	e.Source.Host = from
	if isWarning {
		e.Type = "Warning"
	}
	return kube.Send(ctx, api, http.MethodPost, eventsPath, e)
}

// errorLog logs an error once for as long as the same work fails.
type errorLog struct {
	log     *zap.Logger
	failing sync.Map // by what
}

func (l *errorLog) note(what string, err error) {
	if err == nil {
		l.failing.Delete(what)
	} else if _, isKnown := l.failing.LoadOrStore(what, true); !isKnown {
		l.log.Warn(what+" has failed", zap.String("error", ui.OneLine(err.Error())))
	}
}
