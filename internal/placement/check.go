package placement

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"twok/internal/preflight"
)

// Report is the result of Check.
type Report struct {
	OK      bool               `json:"ok"`     // no check is refused
	Member  string             `json:"member"` // the local one
	Leader  string             `json:"leader"`
	Members []MemberStatus     `json:"members"`
	Checks  []preflight.Result `json:"checks"`
}

// Check polls once, and says whether the local member could take the lead for every other voter.
// It changes nothing.
func Check(ctx context.Context, cfg Config) (r Report, err error) {
	if err := cfg.Validate(); err != nil {
		return r, err
	}
	p := newPoller(&cfg)
	defer func() { err = errors.Join(err, p.close(), ctx.Err()) }()
	var l Look
	for range 2 { // what the second poll asks depends on the answers to the first
		if l, err = p.poll(ctx, questions{probe: true, metrics: true}, true); err != nil {
			return r, err
		}
	}
	_, d := Step(State{}, l, cfg.Settings)
	st := p.describe(l, d)
	r = Report{Member: st.Member, Leader: st.Leader, Members: st.Members}
	r.checkLocal(ctx, p, l, d)
	if l.Self.ID != 0 {
		r.checkOthers(p, l, d)
	}
	r.OK = len(preflight.Names(r.Checks, preflight.Refused)) == 0
	return r, nil
}

func (r *Report) add(name string, state preflight.State, detail, remedy string) {
	r.Checks = append(r.Checks,
		preflight.Result{Name: name, State: state, Detail: detail, Remedy: remedy})
}

func (r *Report) checkLocal(ctx context.Context, p *poller, l Look, d Decision) {
	switch err := p.self.last.clientErr; {
	case err != nil:
		r.add("client-port", preflight.Refused, err.Error(), d.Reason.Remedy())
	default:
		r.add("client-port", preflight.OK, p.cfg.ClientURL+" answers as the member "+l.Self.String(), "")
	}
	listed := slices.ContainsFunc(l.Members, func(m Member) bool { return m.ID == l.Self.ID })
	voters := fmt.Sprintf("%d of %d members vote", len(d.Standings), len(l.Members))
	switch {
	case p.listErr != nil:
		r.add("peer-port", preflight.Refused, p.listErr.Error(), NoMemberList.Remedy())
	case l.Self.ID != 0 && !listed:
		r.add("peer-port", preflight.Refused, p.cfg.PeerURL+" is of another cluster",
			NoMemberList.Remedy())
	case len(d.Standings) < 3:
		r.add("peer-port", preflight.OK, p.cfg.PeerURL+" answers", "")
		r.add("voters", preflight.Refused, voters, TooFewVoters.Remedy())
	default:
		r.add("peer-port", preflight.OK, p.cfg.PeerURL+" answers", "")
		r.add("voters", preflight.OK, voters, "")
	}
	if l.Self.Leader == 0 || l.Self.Learner {
		r.add("permission", preflight.NotChecked, d.Detail, "check again when it follows as a voter")
		return
	}
	switch err := p.self.mayMove(ctx); {
	case denied(err):
		r.add("permission", preflight.Refused, err.Error(), NoAccess.Remedy())
	case err != nil:
		r.add("permission", preflight.NotChecked, err.Error(), "check again")
	default:
		r.add("permission", preflight.OK, "etcd would permit a move", "")
	}
}

// checkOthers only warns of a member that is down or cut off, because that may pass. A member that
// works, and has one port closed to this machine, is a mistake in the settings.
func (r *Report) checkOthers(p *poller, l Look, d Decision) {
	for _, m := range l.Members {
		if m.Learner || m.ID == l.Self.ID {
			continue
		}
		a, name := p.answerOf(m.ID), "member "+m.String()
		switch standing := d.Standings[m.ID]; {
		case m.Denied:
			r.add(name, preflight.Refused, a.clientErr.Error(), NoAccess.Remedy())
		case m.Serves:
			r.add(name, preflight.Refused, a.clientErr.Error(), LeaderUnreached.Remedy())
		case m.Answered && a.peerErr != nil:
			r.add(name, preflight.Refused, a.peerErr.Error(),
				"give the local member's peer certificate as --peer-cert, and open the peer ports")
		case a.clientErr != nil:
			r.add(name, preflight.Warning, a.clientErr.Error(), MemberUnreached.Remedy())
		case standing.CutOff():
			r.add(name, preflight.Warning, "it"+signWords[standing], "repair its link to the leader")
		case a.metricsErr != nil:
			r.add(name, preflight.Warning, a.metricsErr.Error(),
				"give --metrics-port: without /metrics the lead is not moved while a voter is down")
		default:
			r.add(name, preflight.OK, "both ports answer", "")
		}
	}
}
