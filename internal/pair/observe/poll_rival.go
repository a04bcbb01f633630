package observe

import (
	"context"
	"errors"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"twok/arbiter"
	etcdapi "twok/internal/etcd/api"
	"twok/internal/pair/agentreport"
	"twok/internal/pair/failover"
	pairtoken "twok/internal/pair/token"
)

// This file finds out whether the other member leads alone too (P37).

const (
	rivalInterval = time.Second
	// rivalGrace lets the record decide first, which both agents read as soon as they see each other.
	// It also lets a new survivor's agent write its report.
	rivalGrace = 3 * time.Second
)

// rival is another member that leads alone, by a better title.
type rival struct {
	since time.Time // zero: there is none
	etcd  uint32    // the local etcd that it was compared with, as Obs.StartID
}

// outranks is the value of Obs.Outranked.
func (r rival) outranks(o *failover.Obs, now time.Time) bool {
	return !r.since.IsZero() && r.etcd == o.StartID && now.Sub(r.since) >= rivalGrace
}

// lookForRival asks the other member only while this one leads alone and that one's port answers.
func (p *Poller) lookForRival(ctx context.Context, _ int) {
	o := p.Observation()
	outranked := false
	if o.Leader != 0 && o.Leader == o.Member && o.Voters.Count == 1 && o.PeerReachable {
		var err error
		if outranked, err = p.isOutranked(ctx, &o); err != nil {
			p.log.Debug("it is not known whether the other member leads alone", zap.Error(err))
			return // a lost answer does not begin the grace anew
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case !outranked:
		p.rival = rival{}
	case p.rival.since.IsZero() || p.rival.etcd != o.StartID:
		p.rival = rival{since: time.Now(), etcd: o.StartID}
		p.log.Error("the other member leads alone too, and has precedence")
	}
}

func (p *Poller) isOutranked(ctx context.Context, o *failover.Obs) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, MemberTimeout)
	defer cancel()
	var peerURLs []string
	for _, m := range p.stateFile.Site().Other {
		peerURLs = append(peerURLs, m.PeerURLs...)
	}
	// The peer port answers without a leader and without a login, and shows a loser or a learner.
	listed, _, err := etcdapi.First(ctx, peerURLs, p.cfg.Dialer.PeerMembers)
	if err != nil {
		return false, err
	}
	voter, isLone := loneVoter(listed)
	if !isLone || voter.ID == o.Member {
		return false, nil
	}
	askOther := func(ctx context.Context, url string) (failover.Title, error) {
		c, closer, err := p.cfg.Dialer.Client(url)
		if err != nil {
			return failover.Title{}, err
		}
		title, err := titleOf(ctx, c, voter.ID, o.Cluster)
		return title, errors.Join(err, closer.Close())
	}
	theirs, _, err := etcdapi.First(ctx, etcdapi.Dialable(voter.ClientURLs, voter.PeerURLs), askOther)
	if err != nil || theirs.Member == 0 {
		return false, err
	}
	p.RequestRecordRead()
	mine, err := titleOf(ctx, p.cfg.Local, o.Member, o.Cluster)
	return err == nil && mine.Member != 0 && theirs.Outranks(mine), err
}

func loneVoter(listed []etcdapi.Member) (voter etcdapi.Member, isLone bool) {
	voters := 0
	for _, m := range listed {
		if !m.Learner {
			voter = m
			voters++
		}
	}
	return voter, voters == 1
}

// titleOf returns the zero value unless this member of this cluster answers, leads, and has been in
// the pair. A cluster that was founded at a site of the pair has no title (P23).
func titleOf(ctx context.Context, c Client, member, cluster uint64) (failover.Title, error) {
	st, err := c.Status(ctx)
	if err != nil || !isLeader(st, member, cluster) {
		return failover.Title{}, err
	}
	get, err := c.Get(ctx, pairtoken.Key, clientv3.WithSerializable())
	if err != nil {
		return failover.Title{}, wrapKey(err)
	}
	token := pairtoken.OfThisCluster(get)
	if !token.Present {
		return failover.Title{}, nil
	}
	report, _, err := agentreport.ReadLocal(ctx, c, arbiter.FormatID(member))
	return failover.Title{Member: member, Token: token, Term: st.RaftTerm,
		Generation: report.Generation}, err
}

func isLeader(st *pb.StatusResponse, member, cluster uint64) bool {
	return st.Header.ClusterId == cluster && st.Header.MemberId == member && st.Leader == member
}
