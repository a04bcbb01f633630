package agent

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"time"

	"twok/arbiter"
	"twok/internal/connect"
	"twok/internal/daemon"
	"twok/internal/daemon/check"
	etcdprocess "twok/internal/etcd/process"
	"twok/internal/pair/agentreport"
	"twok/internal/pair/failover"
)

// Status is what an agent says of itself, on /health and in its log.
type Status struct {
	Armed       bool       `json:"armed"`       // could claim now if its leader went away
	Unprotected bool       `json:"unprotected"` // not armed, unless one member is away by plan
	Whole       bool       `json:"whole"`
	Reason      string     `json:"reason"` // "none", or why not armed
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
	Takeover     string               `json:"takeover"` // the setting: restart or live
	LastTakeover agentreport.Takeover `json:"last_takeover,omitzero"`

	Reload daemon.Reload `json:"reload,omitzero"`

	Checks   []check.Result `json:"checks"`
	Warnings []string       `json:"warnings"` // checks that bar arming, whatever the core says

	SurvivorError string `json:"survivor_error,omitempty"` // why its member list cannot be read

	Others []Other `json:"others"` // as last listed; known also while the local etcd is down

	// Restored: this member was restored from a snapshot, and the token was not written since.
	Restored bool `json:"restored"`

	phase        failover.Phase // Role, for the agent itself
	record       recordSummary
	heldBack     bool   // see heldBack
	lastFailover uint64 // the generation of the last claim that was no drain
}

// recordSummary is what the checks and the metrics need of the core's view of the record.
type recordSummary struct {
	status  failover.RecordStatus
	id      string
	cluster uint64
	written int64
	armed   bool
	why     failover.Reason
}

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
		s.Role != o.Role || s.Generation != o.Generation || s.Weight != o.Weight
}

var etcdStates = map[failover.EtcdState]string{
	failover.EtcdUnknown: "unknown", failover.EtcdUnreachable: "away",
	failover.EtcdNoLeader: "no-leader", failover.EtcdHasLeader: "led",
	failover.EtcdUnobservable: "unseen",
}

func statusOf(s failover.State, name string, p etcdprocess.Process) Status {
	armed, why := s.Armed()
	if s.Phase == failover.Alone && why == failover.None {
		why = failover.OnlyCopy
		if s.Rec.Drain {
			why = failover.Drained
		}
	}
	switch {
	case why == failover.Drained && s.Rec.HandOver:
		why = failover.HandedOver
	case why == failover.Drained && !s.Rec.Drain: // it has just ended
		why = failover.NamedOther
	}
	planned := why == failover.Drained || why == failover.HandedOver
	st := Status{
		Armed: armed, Unprotected: !armed && !planned, Whole: s.Whole(),
		Reason: why.String(), Remedy: why.Remedy(),
		Role: s.Phase.String(), phase: s.Phase, Generation: s.Rec.Generation,
		MemberID: arbiter.KnownID(s.Obs.Member), Leader: arbiter.KnownID(s.Obs.Leader),
		Survivor: arbiter.KnownID(s.Rec.Survivor.ID),
		Arbiter:  "ok", ArbiterName: name, WaitingFor: waitingFor(s),
		record: recordSummary{s.RecStatus, s.Rec.ID, s.Rec.ClusterID, s.Rec.WrittenAt, armed, why},
		Etcd: EtcdStatus{State: etcdStates[s.Obs.Etcd], PID: p.PID,
			Mode: string(p.Mode), Starts: p.Starts},
	}
	st.heldBack = heldBack(&s)
	if t := s.LastTakeover; t.Generation != 0 {
		st.LastTakeover = agentreport.Takeover{Generation: t.Generation, Way: t.Way(),
			Reason: t.Fallback.String(), Detail: t.Fallback.Meaning()}
	}
	st.lastFailover = failover.LastFailover(s.Rec).Last
	if s.Obs.Version != 0 {
		st.Etcd.Version = fmt.Sprintf("%d.%d", s.Obs.Version>>16, s.Obs.Version&0xffff)
	}
	if s.RecStatus != failover.Readable {
		st.Arbiter = s.RecStatus.Reason().String()
	}
	needed := s.Phase == failover.CatchingUp ||
		(s.Phase == failover.Leaderless || s.Phase == failover.Lost) && s.Why == failover.EtcdDown
	down := time.Since(p.Ended)
	if needed && !p.Running && !p.Ended.IsZero() && down > notStartedAfter {
		how := "it exited"
		if p.Stopped {
			how = "twok stopped it"
		}
		st.Reason = reasonNotStarted
		st.Remedy = "start etcd, and have it restarted whenever it exits"
		st.WaitingFor = fmt.Sprintf("somebody to start etcd: %s %v ago, and none has run since",
			how, down.Round(time.Second))
		if p.NotStarted != nil {
			st.WaitingFor += " (" + p.NotStarted.Error() + ")"
		}
	}
	return st
}

// reasonNotStarted is the reason of a member that only waits for somebody to start its etcd.
// Systemd and a kubelet start etcd in less than notStartedAfter.
const (
	reasonNotStarted = "etcd-not-started"
	notStartedAfter  = 10 * time.Second
)

// waitingFor says in words what the agent's next move depends on.
func waitingFor(s failover.State) string {
	switch s.Phase {
	case failover.Following, failover.Leading:
		if s.Why == failover.None {
			return "nothing: the pair is whole"
		}
	case failover.Alone:
		if s.Why == failover.None {
			return "the other member to come back"
		}
	case failover.Stopping:
		return "etcd to stop and its locks"
	case failover.Deciding, failover.Claiming, failover.Rechecking:
		return "the arbiter"
	case failover.Appending:
		return "the append to the WAL"
	case failover.Releasing:
		return "etcd to start"
	case failover.Joining:
		return "the survivor's member list"
	case failover.Preparing:
		return "the WAL under its new member ID"
	case failover.Promoting:
		return "the promotion"
	case failover.Starting:
		return "the first poll of etcd"
	}
	if s.Rec.HandOver && s.Why == failover.Drained {
		return "the member that handed over to be started"
	}
	if w, ok := waitingForByReason[s.Why]; ok {
		return w
	}
	return s.Why.String()
}

var waitingForByReason = map[failover.Reason]string{
	failover.NoLeader:       "a leader, or claim-after",
	failover.NamedOther:     "the survivor",
	failover.SurvivorSilent: "the survivor to answer",
	failover.NotConfirmed:   "the survivor's confirmation",
	failover.HoldDown:       "the hold-down",
	failover.CatchingUpLog:  "the learner to catch up",
	failover.TokenPending:   "the pair token",
	failover.TokenMissing:   "the pair token",
	failover.RecordMissing:  "the record to be created",
	failover.RecordAbsent:   "a record in the store",
	failover.RecordUnread:   "the arbiter",
	failover.EtcdDown:       "etcd",
	failover.EtcdUnseen:     "etcd's client port to answer",
	failover.EtcdAuth:       "etcd to let the agent in",
	failover.SwapUnknown:    "the outcome of the claim",
	failover.RateLimited:    "etcd to have run for a while",
	failover.StoppedOnLoss:  "the survivor to answer",
	failover.ApplyingLog:    "etcd to apply its log",
	failover.VoteUnsure:     "the other member's agent to check its Raft",
	failover.WriteNotShown:  "the store to show a write",
	failover.Drained:        "somebody to run twok undrain",
}

// Healthy says whether the member is armed or alone, as the survivor or because the other member is
// drained, and no check bars it.
func (st Status) Healthy() bool {
	alone := st.Role == failover.Alone.String() &&
		(st.Reason == failover.OnlyCopy.String() || !st.Unprotected)
	return (st.Armed || alone) && len(st.Warnings) == 0
}

// WithReload implements daemon.Status.
func (st Status) WithReload(r daemon.Reload) Status {
	st.Reload = r
	st.Settings = r.Refusal()
	return st
}

// reasonStuck is the reason of a member whose agent has not polled anything for a while (F13).
const reasonStuck = "agent-stuck"

// Status is the agent's latest status. While the agent itself hangs, the member is unprotected.
func (a *Agent) Status() Status {
	st := *a.status.Load()
	st.Restored = a.restored.Load()
	if st.Restored && !st.Armed {
		st.Unprotected = true // also if the record says that a member is away by plan
	}
	if at := a.lastIteration.Load(); at != nil && time.Since(*at) > stuckAfter {
		st.Armed = false
		st.Whole = false
		st.Unprotected = true
		st.Reason = reasonStuck
		st.Remedy = "the agent waits for the data directory's file system " +
			"or for whoever reads its log: look at these, then restart it"
		st.WaitingFor = fmt.Sprintf("the agent itself, for %v", time.Since(*at).Round(time.Second))
	}
	return st
}

// Other is another member, as the status names it, so that twok status can ask that member.
type Other struct {
	ID         string   `json:"id"`
	Name       string   `json:"name"`
	ClientURLs []string `json:"client_urls"`
}

func othersOf(site siteInfo) []Other {
	all := make([]Other, 0, len(site.Other))
	for _, m := range site.Other {
		all = append(all, Other{arbiter.FormatID(m.ID), m.Name, m.ClientURLs})
	}
	return all
}

// directClient uses no proxy of the environment, because that is set for the store.
var directClient = &http.Client{Transport: &http.Transport{
	DisableKeepAlives: true,
	// net/http goes on dialling after a request has ended.
	DialContext: func(ctx context.Context, _, address string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, connect.Timeout)
		defer cancel()
		return connect.Dial(ctx, address)
	},
}}

// FetchStatus is what the agent with this health endpoint (HOST:PORT) says of itself.
func FetchStatus(ctx context.Context, at string) (st Status, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+at+"/health", nil)
	if err != nil {
		return st, err
	}
	resp, err := directClient.Do(req)
	if err != nil {
		return st, errors.Unwrap(err) // without the URL, which is said already
	}
	defer resp.Body.Close()
	if err := json.NewDecoder(resp.Body).Decode(&st); err != nil || st.Role == "" {
		return st, fmt.Errorf("http://%s/health is no agent's: %s", at, resp.Status)
	}
	return st, nil
}
