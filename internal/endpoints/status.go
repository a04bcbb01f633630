package endpoints

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
)

// Status is the answer of /health, and the result of Check.
type Status struct {
	Node string `json:"node"`
	Mode Mode   `json:"mode"`
	// Read says whether the last round could read the API. Otherwise only Problems is set below.
	Read bool `json:"read"`
	// Address is what this node publishes, and Server the verdict on it.
	Address string `json:"address,omitempty"`
	Server  State  `json:"server"`
	// Slices are all those in the Service.
	Slices        []SliceStatus `json:"slices"`
	Problems      []Problem     `json:"problems"`
	SettingsError string        `json:"settings_error,omitempty"`
}

// SliceStatus is one slice of the Service.
type SliceStatus struct {
	Name  string   `json:"name"`
	Ready []string `json:"ready"` // the addresses that are
	Zone  string   `json:"zone,omitempty"`
	Hints []string `json:"hints,omitempty"`
}

// statusAfter describes a round. v is nil if nothing could be read.
func statusAfter(cfg Config, v *view, p plan) Status {
	st := Status{
		Node: cfg.Node, Mode: cfg.Mode, Read: v != nil, Server: Unknown,
		Slices: []SliceStatus{}, Problems: append([]Problem{}, p.problems...),
	}
	if v == nil {
		return st
	}
	if p.target.IsValid() {
		if st.Address = p.target.String(); v.own.target == p.target {
			st.Server = v.own.state
		}
	}
	for _, s := range v.slices {
		x := SliceStatus{Name: s.Meta.Name, Ready: append([]string{}, s.readyAddresses()...)}
		if s.sound() {
			x.Zone, x.Hints = s.zone(), s.hints()
		}
		st.Slices = append(st.Slices, x)
	}
	return st
}

// Has says whether there is a problem of this kind.
func (s Status) Has(code Code) bool {
	return slices.ContainsFunc(s.Problems, func(p Problem) bool { return p.Code == code })
}

// Own returns this node's slice. Its name is empty if there is none.
func (s Status) Own() SliceStatus {
	for _, x := range s.Slices {
		if x.Name == sliceName(s.Node) {
			return x
		}
	}
	return SliceStatus{}
}

// Status returns the result of the last round.
func (p *Publisher) Status() Status {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.status
}

// Refused keeps what is wrong with changed settings, for /health.
func (p *Publisher) Refused(why string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.status.SettingsError = why
}

func (p *Publisher) live() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	// This is more than all requests of a round can take together.
	if d := time.Since(p.turned); d > 2*time.Minute {
		return fmt.Errorf("no round has finished for %v", d.Round(time.Second))
	}
	return nil
}

// ready passes while pods can use this node's slice, or could if it were written.
func (p *Publisher) ready(context.Context) error {
	st := p.Status()
	if st.Server == Ready && (st.Mode == Observe || len(st.Own().Ready) > 0) {
		return nil
	}
	var details []string
	for _, x := range st.Problems {
		details = append(details, x.Detail)
	}
	return errors.New(cmp.Or(strings.Join(details, "; "), "the slice is not written yet"))
}

func (p *Publisher) health(w http.ResponseWriter, _ *http.Request) {
	st := p.Status()
	w.Header().Set("Content-Type", "application/json")
	if st.Server != Ready || len(st.Problems) > 0 {
		w.WriteHeader(http.StatusServiceUnavailable)
	}
	enc := json.NewEncoder(w)
	enc.SetIndent("", "  ")
	_ = enc.Encode(st) // it fails only if the reader has gone
}

// metrics are those of one publisher. docs/endpoints.md lists them.
type metrics struct {
	handler http.Handler
	writes  *prometheus.CounterVec
}

const metricPrefix = "twok_endpoints_"

func newMetrics(status func() Status) *metrics {
	writes := prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: metricPrefix + "writes_total", Help: "writes to the API"}, []string{"result"})
	for _, result := range []string{"ok", "conflict", "error"} {
		writes.WithLabelValues(result)
	}
	registry := prometheus.NewRegistry()
	registry.MustRegister(writes, gauges(status),
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	opts := promhttp.HandlerOpts{DisableCompression: true}
	return &metrics{promhttp.HandlerFor(registry, opts), writes}
}

// gauges are read from the status at each scrape.
type gauges func() Status

// Describe names nothing, because some gauges are missing while the API cannot be read.
func (gauges) Describe(chan<- *prometheus.Desc) {}

func (g gauges) Collect(out chan<- prometheus.Metric) {
	st, truth := g(), map[bool]int{true: 1}
	gauge := func(name, help string, value int, labels prometheus.Labels) {
		desc := prometheus.NewDesc(metricPrefix+name, help, nil, labels)
		out <- prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, float64(value))
	}
	for _, code := range Codes {
		gauge("problem", "1 while there is this problem", truth[st.Has(code)],
			prometheus.Labels{"code": string(code)})
	}
	if !st.Read {
		return
	}
	own, all, adopted := st.Own(), 0, 0
	for _, s := range st.Slices {
		all += len(s.Ready)
	}
	for _, z := range own.Hints {
		adopted += truth[len(own.Ready) > 0 && z != own.Zone && z != noZone]
	}
	gauge("ready", "1 while this node's slice is ready", len(own.Ready), nil)
	gauge("adopted_zones", "other zones that this node serves", adopted, nil)
	gauge("service_ready", "ready endpoints in the Service", all, nil)
}
