package leader

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"text/tabwriter"

	"twok/internal/daemon"
	"twok/internal/daemon/check"
	etcdapi "twok/internal/etcd/api"
	etcdsettings "twok/internal/etcd/settings"
	"twok/internal/ui"
)

// Report is the result of Check.
type Report struct {
	OK      bool                   `json:"ok"`     // no check is refused
	Member  string                 `json:"member"` // the local one
	Leader  string                 `json:"leader"`
	Members []MemberStatus         `json:"members"`
	Checks  []check.Result         `json:"checks"`
	Taken   []etcdsettings.Setting `json:"taken"`
}

// Show implements daemon.Report.
func (r Report) Show(out io.Writer) error {
	if err := etcdsettings.Show(out, r.Taken); err != nil {
		return err
	}
	w := tabwriter.NewWriter(out, 0, 8, 2, ' ', 0)
	fmt.Fprintln(w, "CHECK\tSTATE\tDETAIL")
	for _, c := range r.Checks {
		fmt.Fprintf(w, "%s\t%s\t%s\n", ui.Printable(c.Name), c.State, ui.Printable(c.Detail))
		if c.Remedy != "" {
			fmt.Fprintf(w, "\t\tto do: %s\n", c.Remedy)
		}
	}
	if len(r.Members) > 0 {
		fmt.Fprintln(w, "\nMEMBER\tID\tSTATE\tWEIGHT")
	}
	for _, m := range r.Members {
		fmt.Fprintf(w, "%s\t%s\t%s\t%d\n", ui.Printable(m.Name), m.ID, m.State, m.Weight)
	}
	return w.Flush()
}

// Err is about the first check that refuses.
func (r Report) Err() error {
	for _, c := range r.Checks {
		if c.State == check.Refused {
			return ui.Hint(fmt.Errorf("this member could not become the leader: %s: %s", c.Name,
				ui.Printable(c.Detail)), c.Remedy)
		}
	}
	return nil
}

// CheckSettings completes the settings as a [Daemon] does, and runs Check.
func CheckSettings(ctx context.Context, given Config, p daemon.Process) (daemon.Report, error) {
	var etcd etcdsettings.Optional
	taken, notFound := etcd.Resolve(ctx, given.Given)
	cfg, err := given.complete(taken, p.Log)
	if err != nil {
		return nil, err
	}
	r, err := Check(ctx, cfg)
	if !r.OK || given.Given.DataDir != "" {
		r.Checks = append(r.Checks, settingsChecks(taken, notFound)...)
	}
	r.Taken = append([]etcdsettings.Setting{}, taken.Taken...)
	return r, err
}

// settingsChecks say what could not be taken from etcd, which may be the cause of a refusal.
func settingsChecks(taken etcdsettings.Inherited, notFound error) (all []check.Result) {
	problems := taken.Problems
	if notFound != nil {
		problems = append(problems, etcdsettings.Problem{
			What: "no settings were read from etcd: " + notFound.Error(),
			Remedy: "run as etcd's user, set --data-dir if several etcd processes are running, " +
				"or pass the URLs and certificates",
		})
	}
	for _, p := range problems {
		all = append(all,
			check.Result{Name: "settings", State: check.Warning, Detail: p.What, Remedy: p.Remedy})
	}
	return all
}

// Check polls once, and says whether the local member could take the leadership for every other
// voter. It changes nothing.
func Check(ctx context.Context, cfg Config) (r Report, err error) {
	if err := cfg.Validate(); err != nil {
		return r, err
	}
	p := newPoller(&cfg)
	defer func() { err = errors.Join(err, p.close(), ctx.Err()) }()
	var obs Observation
	for range 2 { // what the second poll requests depends on the results of the first
		obs, err = p.poll(ctx, pollOptions{probe: true, metrics: true}, true)
		if err != nil {
			return r, err
		}
	}
	_, d := Step(State{}, obs, cfg.DecisionSettings)
	st := p.describe(obs, d)
	r = Report{Member: st.Member, Leader: st.Leader, Members: st.Members}
	r.checkLocal(ctx, p, obs, d)
	if obs.Self.ID != 0 {
		r.checkOthers(p, obs, d)
	}
	r.OK = len(check.Names(r.Checks, check.Refused)) == 0
	return r, nil
}

func (r *Report) add(name string, state check.State, detail, remedy string) {
	r.Checks = append(r.Checks,
		check.Result{Name: name, State: state, Detail: detail, Remedy: remedy})
}

func (r *Report) checkLocal(ctx context.Context, p *poller, obs Observation, d Decision) {
	switch err := p.self.last.clientErr; {
	case err != nil:
		r.add("client-port", check.Refused, err.Error(), d.Reason.Remedy())
	default:
		r.add("client-port", check.OK, p.cfg.ClientURL+" responds as the member "+obs.Self.String(), "")
	}
	listed := slices.ContainsFunc(obs.Members, func(m Member) bool { return m.ID == obs.Self.ID })
	voters := fmt.Sprintf("%d of %d members vote", len(d.States), len(obs.Members))
	switch {
	case p.listErr != nil:
		r.add("peer-port", check.Refused, p.listErr.Error(), NoMemberList.Remedy())
	case obs.Self.ID != 0 && !listed:
		r.add("peer-port", check.Refused, p.cfg.PeerURL+" belongs to another cluster",
			NoMemberList.Remedy())
	case len(d.States) < 3:
		r.add("peer-port", check.OK, p.cfg.PeerURL+" responds", "")
		r.add("voters", check.Refused, voters, TooFewVoters.Remedy())
	default:
		r.add("peer-port", check.OK, p.cfg.PeerURL+" responds", "")
		r.add("voters", check.OK, voters, "")
	}
	if obs.Self.Leader == 0 || obs.Self.Learner {
		r.add("permission", check.NotChecked, d.Detail,
			"check again when this member is a voting follower")
		return
	}
	switch err := p.self.mayTransfer(ctx); {
	case etcdapi.Denied(err):
		r.add("permission", check.Refused, err.Error(), NoAccess.Remedy())
	case err != nil:
		r.add("permission", check.NotChecked, err.Error(), "check again")
	default:
		r.add("permission", check.OK, "etcd would permit a leadership transfer", "")
	}
}

// checkOthers only warns of a member that is down or cut off, because that may pass. A member that
// works, and has one port closed to this machine, is a mistake in the settings.
func (r *Report) checkOthers(p *poller, obs Observation, d Decision) {
	for _, m := range obs.Members {
		if m.Learner || m.ID == obs.Self.ID {
			continue
		}
		a := p.resultOf(m.ID)
		name := "member " + m.String()
		switch state := d.States[m.ID]; {
		case m.Denied:
			r.add(name, check.Refused, a.clientErr.Error(), NoAccess.Remedy())
		case m.Serves:
			r.add(name, check.Refused, a.clientErr.Error(), LeaderUnreached.Remedy())
		case m.Answered && a.peerErr != nil:
			r.add(name, check.Refused, a.peerErr.Error(),
				"pass the local member's peer certificate as --peer-cert, and open the peer ports")
		case a.clientErr != nil:
			r.add(name, check.Warning, a.clientErr.Error(), MemberUnreached.Remedy())
		case state.CutOff():
			r.add(name, check.Warning, "it"+symptomTexts[state], "repair its link to the leader")
		case a.metricsErr != nil:
			r.add(name, check.Warning, a.metricsErr.Error(),
				"set --metrics-port: without /metrics there is no transfer while a voter is down")
		default:
			r.add(name, check.OK, "both ports respond", "")
		}
	}
}
