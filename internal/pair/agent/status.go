package agent

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"time"

	"twok/arbiter"
	"twok/internal/daemon"
	"twok/internal/daemon/check"
	etcdprocess "twok/internal/etcd/process"
	"twok/internal/pair/agentreport"
	"twok/internal/pair/backup/keeper"
	"twok/internal/pair/failover"
	"twok/internal/pair/observe"
	"twok/internal/pair/statefile"
	"twok/internal/release"
)

// Status is what an agent says of itself, on /health and in its log.
type Status struct {
	// LostWrites comes first, so that nobody overlooks it.
	LostWrites agentreport.LostWrites `json:"lost_writes,omitzero"`

	Armed       bool       `json:"armed"`       // could claim now if its leader went away
	Unprotected bool       `json:"unprotected"` // not armed, unless one member is away by plan
	Whole       bool       `json:"whole"`
	Paused      bool       `json:"paused,omitempty"` // whatever the reason is
	Drain       bool       `json:"drain,omitempty"`  // likewise; a hand-over is one too
	Reason      string     `json:"reason"`           // "none", or why not armed
	Remedy      string     `json:"remedy"`
	Role        string     `json:"role"` // the phase
	Generation  uint64     `json:"generation"`
	Name        string     `json:"name"`
	MemberID    string     `json:"member_id"`
	Leader      string     `json:"leader"` // member ID, empty without one
	Survivor    string     `json:"survivor"`
	Arbiter     string     `json:"arbiter"` // "ok", or why not
	ArbiterName string     `json:"arbiter_url"`
	Etcd        EtcdStatus `json:"etcd"`
	WaitingFor  string     `json:"waiting_for"`
	Mode        string     `json:"mode"`     // off, observe, enforce
	Settings    string     `json:"settings"` // what is wrong with a changed setting, or empty

	Weight       int                  `json:"weight"`
	ClaimAfterMS int64                `json:"claim_after_ms,omitempty"` // see agentreport.Report
	ClaimWaitMS  int64                `json:"claim_wait_ms,omitempty"`  // likewise
	Impaired     bool                 `json:"impaired,omitempty"`       // likewise
	Takeover     string               `json:"takeover"`                 // the setting: restart or live
	LastTakeover agentreport.Takeover `json:"last_takeover,omitzero"`

	Version string `json:"version,omitempty"` // of twok
	// BinaryReplaced says that the agent's next start runs another binary, as after an upgrade.
	BinaryReplaced bool `json:"binary_replaced,omitempty"`

	Notifications *agentreport.Notifications `json:"notifications,omitempty"`

	Backup *agentreport.Backup `json:"backup,omitempty"` // nil: none are made

	Reload daemon.Reload `json:"reload,omitzero"`

	Checks   []check.Result `json:"checks"`
	Warnings []string       `json:"warnings"` // checks that bar arming, whatever the core says

	SurvivorError string `json:"survivor_error,omitempty"` // why its member list cannot be read

	Others []Other `json:"others"` // as last listed; known also while the local etcd is down

	// Restored: this member was restored from a snapshot, and the token was not written since.
	Restored bool `json:"restored"`

	// Stuck is set while a step that should end by itself makes no progress.
	Stuck agentreport.Stuck `json:"stuck,omitzero"`

	// Slow is set while this member of a pair, or this learner, delays the writes or would.
	Slow observe.Slow `json:"slow,omitzero"`

	facts          statusFacts // what Armed, Reason, Remedy and WaitingFor follow from
	record         observe.RecordSummary
	standing       observe.Standing
	backupStanding keeper.Standing
	lastFailover   uint64 // the generation of the last claim that was no drain
	notified       bool   // see agentreport.Report
}

// Why is the reason as a value.
func (st Status) Why() failover.Reason { return failover.ReasonNamed(st.Reason) }

// Phase is the role as a value.
func (st Status) Phase() failover.Phase { return failover.PhaseNamed(st.Role) }

// EtcdStatus is the local etcd as the agent sees it.
type EtcdStatus struct {
	State   string `json:"state"` // away, no-leader, led, unseen
	PID     int    `json:"pid"`
	Mode    string `json:"mode"`
	Starts  uint64 `json:"starts"`
	Version string `json:"version"`
	Error   string `json:"error"` // its alarms, or why the agent cannot see it; empty: none
}

func (s Status) differs(o Status) bool {
	return s.Armed != o.Armed || s.Unprotected != o.Unprotected || s.Reason != o.Reason ||
		s.Role != o.Role || s.Generation != o.Generation || s.Weight != o.Weight ||
		s.Stuck.Is() != o.Stuck.Is() ||
		s.Paused != o.Paused || s.Drain != o.Drain || s.Slow.Cause != o.Slow.Cause
}

var etcdStates = map[failover.EtcdState]string{
	failover.EtcdUnknown: "unknown", failover.EtcdUnreachable: "away",
	failover.EtcdNoLeader: "no-leader", failover.EtcdHasLeader: "led",
	failover.EtcdUnobservable: "unseen",
}

// checksDiffer says whether a check has another state.
func (s Status) checksDiffer(o Status) bool {
	return !slices.EqualFunc(s.Checks, o.Checks, func(a, b check.Result) bool {
		return a.Name == b.Name && a.State == b.State
	})
}

// startingStatus is that of an agent whose core has seen nothing.
func startingStatus(mode daemon.Mode) Status {
	st := Status{Role: failover.Starting.String(), Mode: string(mode),
		Checks: []check.Result{}, Warnings: []string{},
		facts: statusFacts{mode: mode, why: failover.RecordUnread}}
	st.show(st.facts.verdict())
	return st
}

// statusOf is the part of a status that repeats what the core and etcd's process say.
func statusOf(s *failover.State, p etcdprocess.Process) Status {
	armed, why := s.Armed()
	st := Status{
		Whole: s.Whole(), Paused: s.Rec.Pause, Drain: s.Rec.Drain,
		Role: s.Phase.String(), Generation: s.Rec.Generation,
		MemberID: arbiter.KnownID(s.Obs.Member), Leader: arbiter.KnownID(s.Obs.Leader),
		Survivor: arbiter.KnownID(s.Rec.Survivor.ID), Arbiter: "ok",
		record: observe.RecordSummary{Status: s.RecStatus, ID: s.Rec.ID, Cluster: s.Rec.ClusterID,
			Written: s.Rec.WrittenAt, Armed: armed, Why: why},
		Etcd: EtcdStatus{State: etcdStates[s.Obs.Etcd], PID: p.PID,
			Mode: string(p.Mode), Starts: p.Starts},
		backupStanding: keeper.StandingOf(s),
		lastFailover:   failover.LastFailover(s.Rec).Last,
	}
	if t := s.LastTakeover; t.Generation != 0 {
		st.LastTakeover = agentreport.Takeover{Generation: t.Generation, Way: t.Way(),
			Reason: t.Fallback.String(), Detail: t.Fallback.Meaning()}
	}
	if s.Obs.Version != 0 {
		st.Etcd.Version = fmt.Sprintf("%d.%d", s.Obs.Version>>16, s.Obs.Version&0xffff)
	}
	if s.RecStatus != failover.Readable {
		st.Arbiter = s.RecStatus.Reason().String()
	}
	return st
}

// show is the one place that sets these fields.
func (st *Status) show(v verdict) {
	st.Armed = v.armed
	st.Unprotected = !v.armed && !v.planned
	st.Reason = v.why.String()
	st.Remedy = v.remedy
	st.WaitingFor = v.waitingFor
	st.Stuck = v.stuck
}

// Healthy implements daemon.Status.
func (st Status) Healthy() bool { return st.Works() && !st.LostWrites.Is() }

// Works says whether the member is armed or alone, as the survivor or because the other member is
// drained, and no check bars it.
func (st Status) Works() bool {
	alone := st.Phase() == failover.Alone && (st.Why() == failover.OnlyCopy || !st.Unprotected)
	return (st.Armed || alone) && len(st.Warnings) == 0
}

// WithReload implements daemon.Status.
func (st Status) WithReload(r daemon.Reload) Status {
	st.Reload = r
	st.Settings = r.Refusal()
	return st
}

// Status is the agent's latest status. While the agent itself hangs, the member is unprotected.
func (a *Agent) Status() Status {
	st := *a.status.Load()
	st.Restored = a.restored.Load()
	st.Version = release.Version
	st.BinaryReplaced = a.binaryReplaced.Load()
	st.notified = a.news.notified.Load()
	st.Notifications = a.news.delivery.Load()
	a.showBackup(&st)
	if lost := a.lostWrites.shown.Load(); lost != nil {
		st.LostWrites = *lost
	}
	if at := a.lastIteration.Load(); at != nil && time.Since(*at) > hangsAfter {
		st.facts.hangsFor = time.Since(*at)
		st.show(st.facts.verdict())
		st.Whole = false
	}
	if st.Restored && !st.Armed {
		st.Unprotected = true // also if the record says that a member is away by plan
	}
	return st
}

// Other is another member, as the status names it, so that twok status can ask that member.
type Other struct {
	ID         string   `json:"id"`
	Name       string   `json:"name"`
	ClientURLs []string `json:"client_urls"`
}

func othersOf(site statefile.Site) []Other {
	all := make([]Other, 0, len(site.Other))
	for _, m := range site.Other {
		all = append(all, Other{arbiter.FormatID(m.ID), m.Name, m.ClientURLs})
	}
	return all
}

// FetchStatus is what the agent with this health endpoint (HOST:PORT) says of itself.
func FetchStatus(ctx context.Context, at string) (st Status, err error) {
	code, body, err := daemon.Ask(ctx, at, "/health")
	if code == 0 {
		return st, err
	}
	if err != nil || json.Unmarshal(body, &st) != nil || st.Role == "" {
		return st, fmt.Errorf("http://%s/health is not served by an agent: %d %s",
			at, code, http.StatusText(code))
	}
	return st, nil
}
