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
	"twok/internal/daemon"
	etcdapi "twok/internal/etcd/api"
	"twok/internal/pair/failover"
	"twok/internal/pair/preflight"
	"twok/internal/redact"
	"twok/rejoin"
)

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
	for daemon.Sleep(ctx, searchInterval) {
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
	site := a.stateFile.site()
	var listed []string
	for _, m := range site.Other {
		listed = append(listed, m.PeerURLs...)
	}
	a.poller.mu.Lock()
	urls := slices.Concat(listed, strings.Fields(rec.Peers), a.poller.initialClusterURLs)
	a.poller.mu.Unlock()
	if site.MemberID == rec.Survivor.ID || len(listed) == 0 {
		return // a site that knows no other member may have the wrong record: see learnFromRecord
	}
	slices.Sort(urls)
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	ask := func(ctx context.Context, url string) (etcdapi.Member, error) {
		ms, err := a.cfg().Dialer.PeerMembers(ctx, url)
		i := slices.IndexFunc(ms, func(m etcdapi.Member) bool { return m.ID == rec.Survivor.ID })
		// The list of this member's own etcd names the survivor too, beside a second voter.
		another := func(m etcdapi.Member) bool { return m.ID != rec.Survivor.ID && !m.Learner }
		if i < 0 || slices.ContainsFunc(ms, another) {
			return etcdapi.Member{}, errors.Join(err, etcdapi.ErrAnotherMember)
		}
		return ms[i], nil
	}
	m, at, err := etcdapi.First(ctx, site.withoutOwn(slices.Compact(urls)), ask)
	if err != nil {
		return // diagnose says why
	}
	m = m.FoundAt(at)
	before := a.search.found.Swap(&m)
	if !slices.Contains(listed, at) && (before == nil || !sameMember(*before, m)) {
		a.log.Warn("the survivor answers at another peer URL than this member's list has",
			zap.String("listed", publicURLs(listed)), zap.String("found", publicURL(at)))
	}
}

// diagnose tries the survivor's ports one by one, because gRPC mostly says "deadline exceeded".
func (a *Agent) diagnose(ctx context.Context, err error) *survivorFailure {
	f := &survivorFailure{text: redact.URLs(err.Error()),
		alive: etcdapi.Denied(err) || errors.Is(err, rejoin.ErrOwnURL)}
	s, _, err := a.survivor()
	if err != nil {
		return f
	}
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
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
			if err := wrongScheme(ctx, url); err != nil {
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
			rec := a.search.record.Load()
			note(url, err, rec != nil && slices.ContainsFunc(ms, func(m etcdapi.Member) bool {
				return m.ID == rec.Survivor.ID
			}))
		})
	}
	g.Wait()
	slices.Sort(causes)
	if len(causes) > 0 {
		f.text = strings.Join(causes, "; ")
	}
	return f
}

// applyTo gives a status that calls the survivor silent the real error. Beside a survivor that
// lives it must not suggest a forced claim.
func (s *survivorSearch) applyTo(st *Status, core *failover.State) {
	if core.Phase == failover.Following || core.Phase == failover.Leading {
		s.found.Store(nil) // this member's own list is current again
		s.failure.Store(nil)
	}
	f := s.failure.Load()
	if f == nil {
		return
	}
	st.SurvivorError = f.text
	waits := slices.Contains([]string{failover.SurvivorSilent.String(),
		failover.StoppedOnLoss.String(), failover.Overridden.String()}, st.Reason)
	switch {
	case waits && f.alive:
		why := failover.SurvivorError
		st.Reason = why.String()
		st.Remedy = f.text + ": " + why.Remedy()
		st.WaitingFor = "that error to be corrected"
	case st.Reason == failover.SurvivorSilent.String():
		st.Remedy = f.text + ": " + st.Remedy
	}
}
