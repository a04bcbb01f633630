package agent

import (
	"errors"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"twok/internal/daemon"
	"twok/internal/notify"
	"twok/internal/pair/failover"
	"twok/internal/pair/observe"
	"twok/internal/pair/preflight"
	"twok/rejoin"
)

// Metric describes one metric of GET /metrics. docs/metrics.md lists them all.
type Metric struct{ Name, Label, Type, Help string }

// Metrics are all that are declared here, in this order.
var Metrics []Metric

// These are read from the status at each scrape.
var (
	_ = statusGauge("twok_role", "role", "1 for the agent's current role, 0 for all others",
		func(st *Status, emit emitFunc) {
			for _, p := range failover.Phases() {
				emit(daemon.Truth(p == st.Phase()), p.String())
			}
		})
	_ = statusGauge("twok_armed", "", "1 while this member could take over if it lost its leader",
		func(st *Status, emit emitFunc) { emit(daemon.Truth(st.Armed)) })
	_ = statusGauge("twok_unprotected", "reason",
		"1 while this member could not take over, with the reason; otherwise 0",
		func(st *Status, emit emitFunc) { emit(daemon.Truth(st.Unprotected), st.Reason) })
	_ = statusGauge("twok_stuck", "",
		"1 while a step that should finish automatically makes no progress",
		func(st *Status, emit emitFunc) { emit(daemon.Truth(st.Stuck.Is())) })
	_ = statusGauge("twok_lost_writes", "",
		"1 while writes of this member may be lost, and nobody has acknowledged that",
		func(st *Status, emit emitFunc) { emit(daemon.Truth(st.LostWrites.Is())) })
	_ = statusGauge("twok_notifications_undelivered", "", notify.UndeliveredHelp,
		func(st *Status, emit emitFunc) {
			if n := st.Notifications; n != nil && n.Webhook {
				emit(float64(n.Undelivered))
			}
		})
	_ = statusGauge("twok_backup_failing", "",
		"1 while backups fail or are overdue, or the log of a lone member is not copied; otherwise 0",
		func(st *Status, emit emitFunc) {
			if st.Backup != nil {
				emit(daemon.Truth(st.Backup.Problem != ""))
			}
		})
	_ = statusGauge("twok_backup_timestamp_seconds", "",
		"when the newest snapshot that this agent has seen in the store was taken",
		func(st *Status, emit emitFunc) {
			if st.Backup != nil && !st.Backup.SnapshotAt.IsZero() {
				emit(float64(st.Backup.SnapshotAt.Unix()))
			}
		})
	_ = statusGauge("twok_backup_copy_lag_seconds", "",
		"how far the copy of the log is behind while this member is alone; otherwise 0",
		func(st *Status, emit emitFunc) {
			if st.Backup != nil {
				emit(float64(st.Backup.CopyLagMS) / 1000)
			}
		})
	_ = statusGauge("twok_slow", "cause",
		"1 while this member's `disk`, `process`, `network` or `link` delays writes; otherwise 0",
		func(st *Status, emit emitFunc) {
			for _, cause := range observe.SlowCauses() {
				emit(daemon.Truth(cause == st.Slow.Cause), string(cause))
			}
		})
	_ = statusGauge("twok_has_leader", "", "1 while the local etcd reports a leader",
		func(st *Status, emit emitFunc) { emit(daemon.Truth(st.Leader != "")) })
	_ = statusGauge("twok_generation", "",
		"the record's generation, which grows by one with each claim",
		func(st *Status, emit emitFunc) {
			if st.Generation != 0 {
				emit(float64(st.Generation))
			}
		})
	_ = statusGauge("twok_failover_generation", "",
		"the generation of the last claim that was not a drain; 0 if the record has none",
		func(st *Status, emit emitFunc) {
			if st.Generation != 0 {
				emit(float64(st.lastFailover))
			}
		})
	_ = statusGauge("twok_record_written_timestamp_seconds", "",
		"when the record was last written, by the writer's clock",
		func(st *Status, emit emitFunc) {
			if st.record.Written != 0 {
				emit(float64(st.record.Written) / 1000)
			}
		})
	_ = statusGauge("twok_arbiter_up", "", "1 if the arbiter responded when the record was last read",
		func(st *Status, emit emitFunc) {
			switch st.record.Status {
			case failover.Unread:
			case failover.Unavailable, failover.Forbidden, failover.Misconfigured:
				emit(0)
			default:
				emit(1)
			}
		})
)

// These are updated when something happens.
var (
	arbiterTime = histogram("twok_arbiter_request_duration_seconds", "operation",
		"how long the arbiter took to `read` or to `swap` the record",
		.005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10)
	tokenWritten = gauge("twok_token_written_timestamp_seconds", "",
		"when this agent last wrote the pair token; only the leader's agent does")
	refusals = counter("twok_refusals_total", "reason",
		"how often this member became unprotected for this reason")
	claims = counter("twok_claims_total", "result",
		"completed claims by this member: `won`, or the reason why it gave up")
	takeovers = counter("twok_takeovers_total", "way",
		"completed takeovers by this member: `live`, or with a `restart` of etcd")
	fallbacks = counter("twok_takeover_fallbacks_total", "reason",
		"takeovers that restarted etcd despite `--takeover live`, by [the "+
			"reason](tasks/claim-after.md#the-live-takeover)")
	rejoins = counter("twok_returns_total", "",
		"how often this member became a voter again after the other member had taken over")
	givenUp  = counter("twok_notifications_given_up_total", "", notify.GivenUpHelp)
	stepTime = histogram("twok_step_duration_seconds", "step",
		"how long each step of a claim or of a rejoin took; the steps are roles",
		.05, .1, .25, .5, 1, 2.5, 5, 10, 30, 60, 300, 1800)
	comparisons = counter("twok_hash_comparisons_total", "result",
		"comparisons of both key spaces in a rejoin: `equal`, `different` or `unfinished`")
	setAside = gauge("twok_set_aside_bytes", "",
		"size of the member directories that were set aside, which only an administrator deletes")
	setAsideDrained = gauge("twok_set_aside_drained_bytes", "",
		"the part of `twok_set_aside_bytes` left by member drains, which holds no write that "+
			"the pair lacks")
	certificate = gauge("twok_certificate_expiry_timestamp_seconds", "certificate",
		"when a certificate, a CA, or a credential for the arbiter such as a SAS expires")
)

type emitFunc func(value float64, label ...string)

// statusMetrics are read from the status. eventMetrics keep their own values.
var (
	statusMetrics []statusMetric
	eventMetrics  []prometheus.Collector
)

type statusMetric struct {
	Metric
	read func(*Status, emitFunc)
}

func statusGauge(name, label, help string, read func(*Status, emitFunc)) struct{} {
	m := Metric{name, label, "gauge", help}
	Metrics = append(Metrics, m)
	statusMetrics = append(statusMetrics, statusMetric{m, read})
	return struct{}{}
}

func gauge(name, label, help string) *prometheus.GaugeVec {
	o := prometheus.GaugeOpts{Name: name, Help: help}
	return register(Metric{name, label, "gauge", help}, prometheus.NewGaugeVec(o, labels(label)))
}

func counter(name, label, help string) *prometheus.CounterVec {
	o := prometheus.CounterOpts{Name: name, Help: help}
	c := register(Metric{name, label, "counter", help}, prometheus.NewCounterVec(o, labels(label)))
	if label == "" {
		c.WithLabelValues() // begins at 0
	}
	return c
}

func histogram(name, label, help string, buckets ...float64) *prometheus.HistogramVec {
	o := prometheus.HistogramOpts{Name: name, Help: help, Buckets: buckets}
	m := Metric{name, label, "histogram", help}
	return register(m, prometheus.NewHistogramVec(o, labels(label)))
}

func register[C prometheus.Collector](m Metric, c C) C {
	Metrics = append(Metrics, m)
	eventMetrics = append(eventMetrics, c)
	return c
}

func labels(label string) []string {
	if label == "" {
		return nil
	}
	return []string{label}
}

// Gauges implements daemon.Status.
func (st Status) Gauges(gauge daemon.Gauge) {
	for _, s := range statusMetrics {
		s.read(&st, func(value float64, label ...string) {
			labels := prometheus.Labels{}
			if s.Label != "" {
				labels[s.Label] = label[0]
			}
			gauge(s.Name, s.Help, value, labels)
		})
	}
}

// updateMetrics updates the metrics from one step of the core and from the change of the status.
func (a *Agent) updateMetrics(s failover.State, e failover.Event, next failover.State,
	old, now *Status) {
	if now.Reason != old.Reason && now.Unprotected {
		refusals.WithLabelValues(now.Reason).Inc()
	}
	switch {
	case e.Kind == failover.TokenWritten && e.Outcome == failover.Done:
		tokenWritten.WithLabelValues().SetToCurrentTime()
	case e.Kind == failover.Compared && e.Outcome != failover.Done:
		comparisons.WithLabelValues("unfinished").Inc()
	case e.Kind == failover.Compared && e.Equal:
		comparisons.WithLabelValues("equal").Inc()
	case e.Kind == failover.Compared:
		comparisons.WithLabelValues("different").Inc()
	}
	if t := next.LastTakeover; t != s.LastTakeover {
		takeovers.WithLabelValues(t.Way()).Inc()
		if t.Fallback != failover.NoFallback {
			fallbacks.WithLabelValues(t.Fallback.String()).Inc()
		}
	}
	if s.Phase == next.Phase {
		return
	}
	switch s.Phase {
	case failover.Starting, failover.Following, failover.Leading, failover.Alone, failover.Lost,
		failover.Fenced: // no steps
	default:
		stepTime.WithLabelValues(s.Phase.String()).Observe(time.Since(a.phaseSince).Seconds())
	}
	a.phaseSince = time.Now()
	switch {
	case s.Section == failover.StartCheck: // no claim
	case claiming(s.Phase) && !claiming(next.Phase) && next.Why == failover.None:
		claims.WithLabelValues("won").Inc()
	case claiming(s.Phase) && !claiming(next.Phase):
		claims.WithLabelValues(reasonIn(a.cfg().Mode, &next)).Inc()
	case s.Phase == failover.CatchingUp || s.Phase == failover.Promoting:
		if next.LossAge == 0 && next.Phase != failover.CatchingUp && next.Phase != failover.Promoting {
			rejoins.WithLabelValues().Inc() // the core counts from here to the next loss
		}
	}
}

// claiming says whether a claim is under way.
func claiming(p failover.Phase) bool {
	switch p {
	case failover.Stopping, failover.Deciding, failover.Claiming, failover.Appending,
		failover.Rechecking:
		return true
	}
	return false
}

// updateFactMetrics updates the metrics from the facts of the checks.
func (a *Agent) updateFactMetrics(f *preflight.Facts) {
	a.publishExpiry(f)
	size, err := rejoin.SetAside(a.cfg().DataDir)
	drained, derr := rejoin.SetAsideFor(a.cfg().DataDir, failover.Drained.String())
	if err = errors.Join(err, derr); err != nil {
		if _, ok := a.logLimit.allow("set aside "+err.Error(), time.Now()); ok {
			a.log.Warn("failed to measure the directories that were set aside", zap.Error(err))
		}
		return
	}
	setAside.WithLabelValues().Set(float64(size))
	setAsideDrained.WithLabelValues().Set(float64(drained))
}
