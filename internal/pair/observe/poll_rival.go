package observe

import (
	"context"
	"errors"
	"slices"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"twok/arbiter"
	etcdapi "twok/internal/etcd/api"
	"twok/internal/pair/agentreport"
	"twok/internal/pair/failover"
	"twok/internal/pair/statefile"
	pairtoken "twok/internal/pair/token"
)

// This file finds out whether the other member leads alone too (P37).

const (
	rivalInterval = time.Second
	// rivalGrace lets the record decide first, which both agents read as soon as they see each other.
	// It also lets a new survivor's agent write its report.
	rivalGrace = 3 * time.Second
)

// rival is what the polls of the other member have shown in a row. Only lookForRival uses it.
type rival struct {
	leadsSince time.Time // alone, and by a better title
	goneSince  time.Time
}

// lasts says whether something that holds now has held for the grace, and keeps since up to date.
func lasts(since *time.Time, holds bool, now time.Time) bool {
	switch {
	case !holds:
		*since = time.Time{}
	case since.IsZero():
		*since = now
	}
	return holds && now.Sub(*since) >= rivalGrace
}

// isAbout says whether a verdict concerns the data that etcd has shown last, or none has yet.
func isAbout(v statefile.Outranked, o *failover.Obs) bool {
	return v.Member != 0 && v.Member == o.Member && o.Term>>32 <= v.Term>>32 && o.Voters.Count <= 1
}

// lookForRival keeps the verdict in the state file up to date.
func (p *Poller) lookForRival(ctx context.Context, _ int) {
	o := p.Observation()
	before := p.stateFile.Site().Outranked
	verdict := before
	switch {
	case isAbout(before, &o):
		if !before.SameRecord {
			return
		}
		other, _ := p.otherLoneVoter(ctx, o.Member) // an etcd that is kept down does not answer
		if lasts(&p.rival.goneSince, other.ID == 0, time.Now()) {
			verdict = statefile.Outranked{}
		}
	case o.Leader != 0 && o.Leader == o.Member && o.Voters.Count == 1 && o.PeerReachable:
		var err error
		if verdict, err = p.compareTitles(ctx, &o); err != nil {
			p.log.Debug("it is not known whether the other member leads alone", zap.Error(err))
			return // a lost answer does not begin the grace anew
		}
		if !lasts(&p.rival.leadsSince, verdict.Member != 0, time.Now()) {
			verdict = statefile.Outranked{}
		}
	default:
		verdict = statefile.Outranked{}
		p.rival = rival{}
	}
	if verdict == before {
		return
	}
	p.rival = rival{}
	if verdict.Member != 0 {
		p.log.Error("the other member leads alone too, and has precedence")
	}
	err := p.stateFile.UpdateSite(func(s *statefile.Site) bool {
		s.Outranked = verdict
		return true
	})
	if err != nil {
		p.log.Warn("the other member's precedence could not be stored", zap.Error(err))
	}
}

func (p *Poller) otherPeerURLs() (urls []string) {
	for _, m := range p.stateFile.Site().Other {
		urls = append(urls, m.PeerURLs...)
	}
	return urls
}

// otherLoneVoter returns the other member if its peer port lists it as the only voter, or else the
// zero value. That port answers without a leader and without a login.
func (p *Poller) otherLoneVoter(ctx context.Context, self uint64) (etcdapi.Member, error) {
	ctx, cancel := context.WithTimeout(ctx, MemberTimeout)
	defer cancel()
	ask := func(ctx context.Context, url string) (etcdapi.Member, error) {
		listed, err := p.cfg.Dialer.PeerMembers(ctx, url)
		voters := slices.DeleteFunc(listed, func(m etcdapi.Member) bool { return m.Learner })
		switch {
		case len(voters) != 1:
			return etcdapi.Member{}, err
		case voters[0].ID == self:
			return etcdapi.Member{}, etcdapi.ErrAnotherMember
		}
		return voters[0], nil
	}
	voter, _, err := etcdapi.First(ctx, p.otherPeerURLs(), ask)
	return voter, err
}

// compareTitles returns the zero value unless the other member leads alone, and has precedence.
func (p *Poller) compareTitles(ctx context.Context,
	o *failover.Obs) (v statefile.Outranked, _ error) {
	voter, err := p.otherLoneVoter(ctx, o.Member)
	if voter.ID == 0 {
		return v, err
	}
	ctx, cancel := context.WithTimeout(ctx, MemberTimeout)
	defer cancel()
	askOther := func(ctx context.Context, url string) (failover.Title, error) {
		c, closer, err := p.cfg.Dialer.Client(url)
		if err != nil {
			return failover.Title{}, err
		}
		title, err := titleOf(ctx, c, voter.ID, o)
		return title, errors.Join(err, closer.Close())
	}
	theirs, _, err := etcdapi.First(ctx, etcdapi.Dialable(voter.ClientURLs, voter.PeerURLs), askOther)
	if err != nil || theirs.Member == 0 {
		return v, err
	}
	p.RequestRecordRead()
	mine, err := titleOf(ctx, p.cfg.Local, o.Member, o)
	mine.Forgotten = p.forgotten.Load()
	if err != nil || mine.Member == 0 || !theirs.Outranks(mine) {
		return v, err
	}
	return statefile.Outranked{Member: mine.Member, Term: mine.Term,
		SameRecord: mine.Token.RecordID == theirs.Token.RecordID && !theirs.Restored}, nil
}

// SetForgotten says whether the store responds, and no longer has the record of the pair token.
func (p *Poller) SetForgotten(is bool) { p.forgotten.Store(is) }

// titleOf returns the zero value unless this member answers, leads, and has the data of the pair
// that own belongs to. A cluster that was founded on an empty disk has no title (P23).
func titleOf(ctx context.Context, c Client, member uint64, own *failover.Obs,
) (failover.Title, error) {
	st, err := c.Status(ctx)
	switch {
	case err != nil:
		return failover.Title{}, err
	case st.Header.MemberId != member: // at localhost, which must not end the wait for the other URLs
		return failover.Title{}, etcdapi.ErrAnotherMember
	case st.Leader != member:
		return failover.Title{}, nil
	}
	get, err := c.Get(ctx, pairtoken.Key, clientv3.WithSerializable())
	if err != nil {
		return failover.Title{}, wrapKey(err)
	}
	token := pairtoken.Stored(get)
	if !token.Present || !token.Bad && token.Cluster != own.Cluster {
		return failover.Title{}, nil
	}
	report, _, err := agentreport.ReadLocal(ctx, c, arbiter.FormatID(member))
	return failover.Title{Member: member, Token: token, Term: st.RaftTerm,
		Generation: report.Generation, Restored: !pairtoken.OfThisCluster(get).Present}, err
}
