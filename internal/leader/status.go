package leader

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"twok/internal/daemon"
)

// stuckAfter is longer than any round, with the longest interval and timeout.
const stuckAfter = 2 * time.Minute

// Status is the answer of GET /health.
type Status struct {
	Mode   string `json:"mode"`
	Ready  bool   `json:"ready"` // the local member is seen, and a transfer would be permitted
	Reason Reason `json:"reason"`
	Detail string `json:"detail"`
	Remedy string `json:"remedy"`

	Member   string         `json:"member"` // the local one
	Leader   string         `json:"leader"` // empty: no member names one
	Weight   int            `json:"weight"`
	Hold     float64        `json:"hold_seconds"` // in force now
	Members  []MemberStatus `json:"members"`
	Problems []string       `json:"problems"` // what could not be read or written, with the error

	Reload daemon.Reload `json:"reload,omitzero"`

	at time.Time
}

// MemberStatus is one member as it is seen from here.
type MemberStatus struct {
	ID     string      `json:"id"`
	Name   string      `json:"name"`
	State  MemberState `json:"state"`
	Weight int         `json:"weight"`
}

// CutOff counts the voters that are cut off from the leader.
func (st Status) CutOff() (n int) {
	for _, m := range st.Members {
		if m.State.CutOff() {
			n++
		}
	}
	return n
}

func (p *poller) describe(obs Observation, d Decision) *Status {
	notReady := []Reason{EtcdUnreached, NoMemberList, NoAccess, TooFewVoters}
	st := &Status{
		Mode: string(p.cfg.Mode), Ready: !slices.Contains(notReady, d.Reason),
		Reason: d.Reason, Detail: d.Detail, Remedy: d.Reason.Remedy(),
		Weight: p.cfg.Weight, Hold: d.Hold.Seconds(),
		Members: []MemberStatus{}, Problems: []string{}, at: time.Now(),
	}
	if obs.member(d.Leader).Serves {
		st.Ready = false // the leader works, and no request from here would reach it
	}
	problem := func(what string, err error) {
		if err != nil {
			st.Problems = append(st.Problems, what+": "+err.Error())
		}
	}
	problem("the local etcd", p.self.last.clientErr)
	problem("the member list", p.listErr)
	problem("the weights", p.weightsErr)
	if obs.Self.ID != 0 {
		st.Member = obs.Self.String()
	}
	if d.Leader != 0 {
		st.Leader = obs.member(d.Leader).String()
	}
	for _, m := range obs.Members {
		state := StateLearner
		if !m.Learner {
			state = d.States[m.ID]
		}
		st.Members = append(st.Members, MemberStatus{formatID(m.ID), m.String(), state, m.Weight})
		if r := p.others[m.ID]; r != nil {
			problem(m.String(), r.last.clientErr)
			problem(m.String(), r.last.peerErr)
			problem(m.String(), r.last.metricsErr)
		}
	}
	slices.SortFunc(st.Members, func(a, b MemberStatus) int { return strings.Compare(a.Name, b.Name) })
	return st
}

// Status is the result of the last poll.
func (d *Daemon) Status() Status { return *d.status.Load() }

// Live fails if no poll ends.
func (d *Daemon) Live() error {
	if age := time.Since(d.Status().at); age > stuckAfter {
		return fmt.Errorf("the last poll ended %v ago", age.Round(time.Second))
	}
	return nil
}

// Ready fails unless the local member is seen, and a transfer would be permitted.
func (d *Daemon) Ready(context.Context) error {
	st := d.Status()
	if st.Ready {
		return nil
	}
	why := append([]string{fmt.Sprintf("%s (%s)", st.Detail, st.Reason)}, st.Problems...)
	return errors.New(strings.Join(why, "; "))
}

// Healthy implements daemon.Status.
func (st Status) Healthy() bool { return st.Ready && st.CutOff() == 0 }

// WithReload implements daemon.Status.
func (st Status) WithReload(r daemon.Reload) Status {
	st.Reload = r
	if why := r.Refusal(); why != "" {
		st.Problems = append(slices.Clone(st.Problems), "the new settings were not applied: "+why)
	}
	return st
}
