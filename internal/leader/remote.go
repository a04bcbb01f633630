package leader

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"strconv"
	"sync"
	"time"

	etcdapi "twok/internal/etcd/api"
	"twok/internal/roundtrip"
)

// metricsInterval spaces the reads of a member's /metrics, which are costly for etcd.
const metricsInterval = 2 * time.Second

// remote polls one member. While busy is set, it belongs to the goroutine that runs poll.
type remote struct {
	session
	listed etcdapi.Member // the local member has none
	tried  int            // client URLs, of which the next one is used after a failure

	links     etcdapi.Links
	linksErr  error
	linksRead time.Time

	// These are the poller's alone.
	busy  bool
	last  pollResult
	meter roundtrip.Meter
}

// pollResult is what a member has answered at one poll, and why it has not answered more.
type pollResult struct {
	Member
	clientErr, peerErr, metricsErr error
	took                           time.Duration // by the client port
}

// pollOptions say what a poll requests beside the status: a probe of the peer port, and /metrics.
type pollOptions struct{ probe, metrics bool }

// poll sends all requests at the same time. last is the result of the poll before.
func (r *remote) poll(ctx context.Context, opts pollOptions, last pollResult) (a pollResult) {
	limited, cancel := context.WithTimeout(ctx, r.timeout)
	defer cancel()
	var wg sync.WaitGroup
	var peer pollResult
	if len(r.listed.PeerURLs) > 0 && (opts.probe || last.clientErr != nil) {
		wg.Go(func() { peer = r.pollPeerPort(limited, last.clientErr != nil) })
	}
	metrics := opts.metrics && last.Answered
	if url := r.url; metrics && time.Since(r.linksRead) >= metricsInterval {
		wg.Go(func() {
			r.links, r.linksErr = r.readLinks(limited, url)
			r.linksRead = time.Now()
		})
	}
	a = r.pollClientPort(ctx)
	wg.Wait()
	a.Peer = peer.Peer
	a.Serves = peer.Serves && !a.Answered
	a.peerErr = peer.peerErr
	if metrics {
		a.Metrics = reach(r.linksErr)
		a.metricsErr = r.linksErr
		a.Links = r.links.Active
		a.Snapshots = r.links.Snapshots
	}
	return a
}

// readLinks tries the metrics port, and then the client port, because the members may differ during
// an upgrade.
func (r *remote) readLinks(ctx context.Context, clientURL string) (etcdapi.Links, error) {
	var errs [2]error
	var links etcdapi.Links
	if u, err := url.Parse(clientURL); err == nil && r.cfg.MetricsPort != 0 {
		u.Host = net.JoinHostPort(u.Hostname(), strconv.Itoa(r.cfg.MetricsPort))
		links, errs[0] = r.cfg.Dialer.Links(ctx, u.String())
		if errs[0] == nil {
			return links, nil
		}
	}
	links, errs[1] = r.cfg.Dialer.Links(ctx, clientURL)
	if errs[1] == nil {
		return links, nil
	}
	return links, errors.Join(errs[:]...)
}

func reach(err error) Reach {
	if err != nil {
		return NotReached
	}
	return Reached
}

func (r *remote) pollClientPort(ctx context.Context) (a pollResult) {
	if urls := r.listed.ClientURLs; len(urls) > 0 {
		r.url = urls[r.tried%len(urls)]
	}
	if r.url == "" {
		return pollResult{clientErr: errors.New("it has no client URL, because it has never started")}
	}
	began := time.Now()
	st, err := r.status(ctx)
	a.took = time.Since(began)
	switch {
	case etcdapi.Leaderless(err):
		a.Answered = true
	case etcdapi.RefusedByLearner(err):
		a.Answered = true
		a.Learner = true
	case err != nil:
		a.Denied = etcdapi.Denied(err)
		a.clientErr = fmt.Errorf("%s: %w", r.url, err)
	case r.listed.ID != 0 && st.Header.MemberId != r.listed.ID: // it advertises localhost
		a.clientErr = errors.Join(fmt.Errorf("%s reaches a different member from here, %s",
			r.url, formatID(st.Header.MemberId)), r.close())
	default:
		a.ID = st.Header.MemberId
		a.Answered = true
		a.Learner = st.IsLearner
		a.Leader = st.Leader
		a.Term = st.RaftTerm
		a.Commit = st.RaftIndex
	}
	if a.clientErr != nil && r.client == nil {
		r.tried++
	}
	return a
}

// pollPeerPort probes all peer URLs at the same time. With read it also requests a linearizable
// read, which distinguishes a member that is cut off from one whose client port is closed to this
// machine.
func (r *remote) pollPeerPort(ctx context.Context, read bool) (a pollResult) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	results := make(chan pollResult, len(r.listed.PeerURLs))
	for _, url := range r.listed.PeerURLs {
		go func() {
			err := r.cfg.Dialer.Probe(ctx, url)
			serves := err == nil && read && r.cfg.Dialer.HasQuorum(ctx, url)
			results <- pollResult{Member: Member{Peer: reach(err), Serves: serves}, peerErr: err}
		}()
	}
	for range r.listed.PeerURLs {
		if next := <-results; a.Peer != Reached {
			a = next
		}
		if a.Peer == Reached {
			cancel()
		}
	}
	return a
}
