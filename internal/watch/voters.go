package watch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	clientv3 "go.etcd.io/etcd/client/v3"

	"twok/arbiter"
	"twok/internal/daemon/check"
	etcdapi "twok/internal/etcd/api"
	"twok/internal/kube"
	"twok/internal/pair/agentreport"
	"twok/internal/pair/clientport"
	"twok/internal/pair/protection"
	"twok/internal/ui"
)

// Voter is a member of etcd. Its machine may be no node, so its agent is seen by its report.
type Voter struct {
	Name  string
	URLs  []string            // for peers and for clients
	Agent *agentreport.Report // nil: it has none
}

// ReadVoters takes the first answer, so that a lost member does not hold the watcher up. dial
// connects to the member that has given it.
func ReadVoters(ctx context.Context,
	port clientport.Config) (voters []Voter, dial func() (*clientv3.Client, error), err error) {
	if port.URLs[0] == "" {
		return nil, nil, errors.New("the apiserver's manifest has no --etcd-servers")
	}
	ctx, cancel := context.WithTimeout(ctx, kube.RequestTimeout)
	defer cancel()
	dialer, urls, err := port.Resolve(ctx)
	if err != nil {
		return nil, nil, err
	}
	ask := func(ctx context.Context, url string) ([]Voter, error) {
		c, err := dialer.Client(url)
		if err != nil {
			return nil, err
		}
		defer c.Close()
		voters, err := votersAt(ctx, c)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", url, err)
		}
		return voters, nil
	}
	voters, url, err := etcdapi.First(ctx, urls, ask)
	return voters, func() (*clientv3.Client, error) { return dialer.Client(url) }, err
}

func votersAt(ctx context.Context, c *clientv3.Client) (voters []Voter, err error) {
	list, err := c.MemberList(ctx)
	if err != nil {
		return nil, err
	}
	members := slices.DeleteFunc(etcdapi.Listed(list.Members),
		func(m etcdapi.Member) bool { return m.Learner })
	var reports map[string]agentreport.Report
	if len(members) <= 2 {
		reports, err = agentreport.Read(ctx, c)
	}
	for _, m := range members {
		v := Voter{Name: m.Name, URLs: slices.Concat(m.PeerURLs, m.ClientURLs)}
		if report, found := reports[arbiter.FormatID(m.ID)]; found {
			v.Agent = &report
		}
		voters = append(voters, v)
	}
	return voters, err
}

// CheckVoters says whether etcd survives the loss of a member, by the result of [ReadVoters]. etcd
// is what to call it, and addAgent the remedy for a member without an agent.
func CheckVoters(voters []Voter, err error, etcd, addAgent string) check.Result {
	switch {
	case err != nil:
		return failed(etcd+" cannot be queried: "+ui.OneLine(err.Error()),
			"twok status, on one of its members")
	case len(voters) < 2:
		return failed(etcd+" has one voter, which has the only copy of the newest writes",
			"bring the other member back, or add one")
	case len(voters) > 2:
		return passed(fmt.Sprintf("%s has %d voters, so it tolerates the loss of one", etcd, len(voters)))
	}
	gap := protection.Gap(protection.Member{Name: voters[0].Name, Report: voters[0].Agent},
		protection.Member{Name: voters[1].Name, Report: voters[1].Agent})
	if gap.Cause != protection.None {
		return failed(etcd+" has two voters, and "+ui.Printable(gap.What),
			cmp.Or(ui.Printable(gap.Remedy), addAgent))
	}
	armed := "the agents of both members of " + etcd + " are armed"
	for _, v := range voters {
		if b := v.Agent.Backup; b != nil && b.Problem != "" {
			return check.Result{State: check.Warning, Remedy: ui.Printable(b.Remedy),
				Detail: armed + ", but the backups of " + ui.Printable(v.Name+" fail: "+b.Problem)}
		}
	}
	return passed(armed)
}
