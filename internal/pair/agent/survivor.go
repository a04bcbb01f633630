package agent

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"twok/arbiter"
	"twok/internal/clock"
	etcdapi "twok/internal/etcd/api"
	"twok/internal/pair/failover"
	"twok/internal/pair/observe"
	"twok/internal/pair/preflight"
	"twok/internal/pair/statefile"
	"twok/internal/redact"
	"twok/rejoin"
	"twok/walsurgery"
)

// survivor returns the other member as it was last known, and this site as that member lists it.
func (a *Agent) survivor() (*rejoin.Survivor, rejoin.Site, error) {
	info := a.stateFile.Site()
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
		err = a.kept.use(ctx, s, func() (err error) {
			e.List, err = s.List(ctx, site)
			return err
		})
	}
	// A read that the agent has canceled itself says nothing about the survivor.
	if !errors.Is(ctx.Err(), context.Canceled) {
		a.requestSearch(e.List, err)
	}
	return setOutcome(e, err)
}

// changeMember adds, removes or promotes this site's learner at the survivor.
func (a *Agent) changeMember(ctx context.Context, act failover.Action, e *failover.Event) error {
	s, site, err := a.survivor()
	if err != nil {
		e.Outcome = failover.Failed
		return err
	}
	if act.Kind == failover.AddLearner && len(site.PeerURLs) == 0 {
		e.Outcome = failover.Failed
		return errors.New("this member's own peer URLs are not known")
	}
	err = a.kept.use(ctx, s, func() (err error) {
		switch act.Kind {
		case failover.AddLearner:
			e.ID, err = s.AddLearner(ctx, site)
		case failover.RemoveLearner:
			err = s.Remove(ctx, act.ID)
		case failover.Promote:
			err = s.Promote(ctx, act.ID)
		}
		return err
	})
	if err == nil {
		e.Outcome = failover.Done
	}
	return err // after an error the outcome is Unknown, and the next member list shows it
}

// drain has the other member transfer the leadership, or removes it through the local etcd (P19).
func (a *Agent) drain(ctx context.Context, act failover.Action) error {
	if act.Kind == failover.RemoveVoter {
		_, err := a.local.MemberRemove(ctx, act.ID)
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

// searchInterval is the least time between two searches for the survivor.
const searchInterval = time.Second

// survivorSearch finds a survivor that does not answer where this member last knew it, or else the
// cause. It runs beside the core's actions, because each dead address takes a whole timeout.
type survivorSearch struct {
	record  atomic.Pointer[arbiter.Record] // as last read
	found   atomic.Pointer[etcdapi.Member] // the survivor, with the peer URL at which it answered
	failure atomic.Pointer[survivorFailure]

	requests chan error // of size one: the error of the last read of the survivor's member list
}

// survivorFailure is why the survivor's member list cannot be read.
type survivorFailure struct {
	text  string
	alive bool // an etcd has answered there, if only in the TLS handshake
}

// requestSearch asks for a search unless the member list of the record's cluster was read.
func (a *Agent) requestSearch(l failover.List, err error) {
	rec := a.search.record.Load()
	if err == nil && rec != nil && l.Cluster != rec.ClusterID {
		err = etcdapi.ErrOtherCluster
	}
	if err == nil {
		a.search.failure.Store(nil)
		return
	}
	select {
	case a.search.requests <- err:
	default:
	}
}

// runSearch carries the searches out until ctx ends.
func (a *Agent) runSearch(ctx context.Context) {
	for clock.Sleep(ctx, searchInterval) {
		select {
		case <-ctx.Done():
		case err := <-a.search.requests:
			if rec := a.search.record.Load(); rec != nil && rec.Survivor.ID != 0 {
				a.findSurvivor(ctx, *rec)
			}
			a.search.failure.Store(a.diagnose(ctx, err))
		}
	}
}

// findSurvivor asks at every peer URL that the member list, the record or etcd's flags name (P28).
// The survivor is known by its member ID, because an old address may be another cluster's by now.
func (a *Agent) findSurvivor(ctx context.Context, rec arbiter.Record) {
	site := a.stateFile.Site()
	var listed []string
	for _, m := range site.Other {
		listed = append(listed, m.PeerURLs...)
	}
	urls := slices.Concat(listed, strings.Fields(rec.Peers), a.poller.InitialClusterURLs())
	if site.MemberID == rec.Survivor.ID || len(listed) == 0 {
		return // a site that knows no other member may have the wrong record: see LearnFromRecord
	}
	slices.Sort(urls)
	ctx, cancel := context.WithTimeout(ctx, observe.CheckTimeout)
	defer cancel()
	ask := func(ctx context.Context, url string) (etcdapi.Member, error) {
		ms, err := a.cfg().Dialer.PeerMembers(ctx, url)
		m, ok := loneVoter(ms, rec.Survivor.ID)
		if !ok {
			return etcdapi.Member{}, errors.Join(err, etcdapi.ErrAnotherMember)
		}
		return m, nil
	}
	m, at, err := etcdapi.First(ctx, site.WithoutOwn(slices.Compact(urls)), ask)
	if err != nil {
		return // diagnose says why
	}
	m = m.FoundAt(at)
	before := a.search.found.Swap(&m)
	if !slices.Contains(listed, at) && (before == nil || !etcdapi.SameMember(*before, m)) {
		a.log.Warn("the survivor responds at a different peer URL than the one in this member's list",
			zap.String("listed", redact.URLs(strings.Join(listed, ","))),
			zap.String("found", statefile.PublicURL(at)))
	}
}

// loneVoter returns the survivor from a member list that is its own. The list of this member's etcd
// names it too, beside a second voter, and so does that of an etcd on the survivor's empty disk.
func loneVoter(ms []etcdapi.Member, id uint64) (etcdapi.Member, bool) {
	voters := slices.DeleteFunc(slices.Clone(ms), func(m etcdapi.Member) bool { return m.Learner })
	if len(voters) != 1 || voters[0].ID != id {
		return etcdapi.Member{}, false
	}
	return voters[0], true
}

// diagnose tries the survivor's ports one by one, because gRPC mostly says "deadline exceeded".
func (a *Agent) diagnose(ctx context.Context, err error) *survivorFailure {
	f := &survivorFailure{text: redact.URLs(err.Error()),
		alive: etcdapi.Denied(err) || errors.Is(err, rejoin.ErrOwnURL)}
	s, _, err := a.survivor()
	if err != nil {
		return f
	}
	ctx, cancel := context.WithTimeout(ctx, observe.CheckTimeout)
	defer cancel()
	var mu sync.Mutex
	var causes []string
	note := func(url string, err error, alive bool) {
		mu.Lock()
		defer mu.Unlock()
		f.alive = f.alive || alive || preflight.IsCertificateError(err)
		if err != nil {
			causes = append(causes, redact.URLs(fmt.Sprintf("%s: %v", url, err)))
		}
	}
	var g sync.WaitGroup
	for _, url := range s.ClientURLs {
		g.Go(func() {
			if err := observe.WrongScheme(ctx, url); err != nil {
				note(url, err, false)
				return
			}
			tls := etcdapi.WithRoots(a.cfg().Dialer.ClientTLS, a.cfg().Dialer.ClientRoots)
			note(url, preflight.ProbePort(ctx, tls, url), false)
		})
	}
	for _, url := range s.PeerURLs {
		g.Go(func() {
			ms, err := a.cfg().Dialer.PeerMembers(ctx, url)
			alive := false
			if rec := a.search.record.Load(); rec != nil {
				_, alive = loneVoter(ms, rec.Survivor.ID)
			}
			note(url, err, alive)
		})
	}
	g.Wait()
	slices.Sort(causes)
	if len(causes) > 0 {
		f.text = strings.Join(causes, "; ")
	}
	return f
}

// failureIn returns why the survivor's member list cannot be read, or nil.
func (s *survivorSearch) failureIn(p failover.Phase) *survivorFailure {
	if p.InPair() {
		s.found.Store(nil) // this member's own list is current again
		s.failure.Store(nil)
	}
	return s.failure.Load()
}

// errNoClientURL means that only the other member's peer URLs are known, from etcd's flags.
var errNoClientURL = errors.New("the other member's client URLs are not known yet")

// learnClientURLs asks the other member's peer ports for its client URLs.
func (a *Agent) learnClientURLs(ctx context.Context) {
	var urls []string
	for _, m := range a.stateFile.Site().Other {
		urls = append(urls, m.PeerURLs...)
	}
	ms, _, err := etcdapi.First(ctx, urls, a.cfg().Dialer.PeerMembers)
	if err != nil {
		a.log.Debug("request to the other member's peer port failed", zap.Error(err))
		return
	}
	// A lone member that the record does not name may be a cluster that was restored at that address.
	if rec := a.search.record.Load(); len(ms) > 1 || rec != nil && isOnly(ms, rec.Survivor.ID) {
		a.poller.LearnFromList(ms)
	}
}

func isOnly(ms []etcdapi.Member, id uint64) bool { return len(ms) == 1 && ms[0].ID == id }
