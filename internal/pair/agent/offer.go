package agent

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"twok/arbiter"
	"twok/internal/clock"
	"twok/internal/daemon/check"
	etcdapi "twok/internal/etcd/api"
	etcdprocess "twok/internal/etcd/process"
	etcdsettings "twok/internal/etcd/settings"
	"twok/internal/pair/agentreport"
	"twok/internal/pair/failover"
	"twok/internal/pair/observe"
	"twok/internal/pair/preflight"
	"twok/internal/redact"
)

// keepOffer keeps the report's offer up to date while the member leads alone.
func (a *Agent) keepOffer(ctx context.Context) {
	for clock.Sleep(ctx, agentreport.RenewInterval) {
		st := a.Status()
		if st.Phase() != failover.Alone {
			a.offer.Store(nil)
			continue
		}
		offer, err := a.makeOffer(ctx, st)
		if err != nil {
			a.log.Debug("no offer for a new member", zap.Error(err))
		}
		a.offer.Store(offer)
		a.requestReport()
	}
}

func (a *Agent) makeOffer(ctx context.Context, st Status) (*agentreport.Offer, error) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	etcd, ok := a.cfg().Etcd.(etcdprocess.Describer)
	if !ok {
		return nil, nil
	}
	local, err := etcd.Describe(ctx)
	if err != nil {
		return nil, err
	}
	given, err := local.Given()
	if err != nil {
		return nil, err
	}
	list, err := a.cfg().client.MemberList(ctx, clientv3.WithSerializable())
	if err != nil {
		return nil, err
	}
	offer := &agentreport.Offer{Arbiter: redact.URLs(st.ArbiterName), Obstacle: obstacleOf(st)}
	offer.Settings, offer.Undecided = etcdsettings.Share(given.Values)
	members := etcdapi.Listed(list.Members)
	if i := slices.IndexFunc(members, func(m etcdapi.Member) bool { return m.Learner }); i >= 0 {
		offer.Learner = arbiter.FormatID(members[i].ID)
		last := a.offer.Load()
		if last == nil || last.Learner != offer.Learner || last.Unreached != "" {
			offer.Unreached = a.unreachedPort(ctx, members[i])
		}
	}
	return offer, nil
}

// obstacleOf is what would keep a member that leads alone from being armed in a pair.
func obstacleOf(st Status) string {
	lacksOnlyMember := []failover.Reason{failover.OneMember, failover.OnlyCopy, failover.Drained,
		failover.HandedOver}
	switch {
	case !slices.Contains(lacksOnlyMember, st.Why()):
		return st.Reason + ": " + st.Why().Remedy()
	case st.Paused:
		return failover.Paused.String() + ": " + failover.Paused.Remedy()
	case len(st.Warnings) > 0:
		return "these checks fail: " + strings.Join(check.Names(st.facts.checks.Barring, check.Refused),
			", ")
	case len(st.Checks) == 0:
		return "its checks have not run yet"
	}
	return ""
}

// unreachedPort names the learner's port that this site cannot use. The pair token needs both
// (P14). The error is only logged, because each new text would be a write to etcd.
func (a *Agent) unreachedPort(ctx context.Context, m etcdapi.Member) string {
	ctx, cancel := context.WithTimeout(ctx, observe.CheckTimeout)
	defer cancel()
	d := a.cfg().Dialer
	urls := m.PeerURLs
	_, _, err := etcdapi.First(ctx, urls, d.ServerVersion)
	if err == nil {
		urls = etcdapi.Remote(m.ClientURLs)
		_, _, err = etcdapi.First(ctx, urls, func(ctx context.Context, url string) (bool, error) {
			return true, preflight.ProbePort(ctx, etcdapi.WithRoots(d.ClientTLS, d.ClientRoots), url)
		})
	}
	where := redact.URLs(strings.Join(urls, ","))
	switch {
	case len(urls) == 0:
		return "it has not published its client URLs"
	case err == nil:
		return ""
	case preflight.IsCertificateError(err):
		where += ", because a certificate is not accepted"
	}
	a.log.Debug("the learner does not respond", zap.Error(err))
	return fmt.Sprint("no connection to ", where)
}
