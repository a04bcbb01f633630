package agent

import (
	"context"
	"errors"
	"slices"

	etcdapi "twok/internal/etcd/api"
	"twok/internal/pair/failover"
	"twok/rejoin"
	"twok/walsurgery"
)

// survivor returns the other member as it was last known, and this site as that member lists it.
func (a *Agent) survivor() (*rejoin.Survivor, rejoin.Site, error) {
	info := a.stateFile.site()
	site := rejoin.Site{PeerURLs: info.PeerURLs, PeerURL: a.cfg().PeerURL,
		FormerPeerURLs: slices.Concat(info.Former...)}
	if found := a.search.found.Load(); found != nil {
		info.Other = []etcdapi.Member{*found}
	}
	md, err := walsurgery.ReadMetadata(a.cfg().walDir())
	switch {
	case err == nil:
		site.ID = md.MemberID
	case errors.Is(err, walsurgery.ErrNoWAL) && len(info.PeerURLs) > 0:
		// The disk was replaced, or emptied.
	case info.MemberID != 0:
		// The WAL is damaged in its first record: the survivor is asked all the same
		// whether this member is out, and then it rejoins from an empty log.
		site.ID = info.MemberID
	default:
		return nil, site, err
	}
	s := &rejoin.Survivor{Dialer: a.cfg().Dialer, Self: site.ID}
	for _, m := range info.Other {
		s.ClientURLs = append(s.ClientURLs, m.ClientURLs...)
		s.PeerURLs = append(s.PeerURLs, m.PeerURLs...)
	}
	if len(s.ClientURLs) == 0 && len(s.PeerURLs) > 0 {
		return nil, site, errNoClientURL
	}
	if len(s.ClientURLs) == 0 || len(s.PeerURLs) == 0 {
		return nil, site, errors.New("the other member's URLs are not known yet")
	}
	return s, site, nil
}

// readSurvivorList reads the survivor's member list into e.
func (a *Agent) readSurvivorList(ctx context.Context, e *failover.Event) error {
	s, site, err := a.survivor()
	if errors.Is(err, errNoClientURL) {
		a.learnClientURLs(ctx)
		s, site, err = a.survivor()
	}
	if err == nil {
		e.List, err = s.List(ctx, site)
	}
	a.requestSearch(e.List, err)
	return setOutcome(e, err)
}

// changeMember adds, removes or promotes this site's learner at the survivor.
func (a *Agent) changeMember(ctx context.Context, act failover.Action, e *failover.Event) error {
	s, site, err := a.survivor()
	if err != nil {
		e.Outcome = failover.Failed
		return err
	}
	switch act.Kind {
	case failover.AddLearner:
		if len(site.PeerURLs) == 0 {
			e.Outcome = failover.Failed
			return errors.New("this member's own peer URLs are not known")
		}
		e.ID, err = s.AddLearner(ctx, site)
	case failover.RemoveLearner:
		err = s.Remove(ctx, act.ID)
	case failover.Promote:
		err = s.Promote(ctx, act.ID)
	}
	if err == nil {
		e.Outcome = failover.Done
	}
	return err // after an error the outcome is Unknown, and the next member list shows it
}

// drain has the other member transfer the leadership, or removes it through the local etcd (P19).
func (a *Agent) drain(ctx context.Context, act failover.Action) error {
	if act.Kind == failover.RemoveVoter {
		_, err := a.poller.local.MemberRemove(ctx, act.ID)
		return err
	}
	s, _, err := a.survivor()
	if err != nil {
		return err
	}
	c, err := s.Client(ctx)
	if err != nil {
		return err
	}
	_, err = c.MoveLeader(ctx, act.ID)
	return errors.Join(err, c.Close())
}
