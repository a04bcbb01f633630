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

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	etcdapi "twok/internal/etcd/api"
	"twok/internal/roundtrip"
)

// metricsEach spaces the reads of a member's /metrics, which are costly for etcd.
const metricsEach = 2 * time.Second

// remote asks one member. While busy is set, it belongs to the goroutine that runs ask.
type remote struct {
	session
	listed etcdapi.Member // the local member has none
	tried  int            // client URLs, of which the next one is used after a failure

	links     etcdapi.Links
	linksErr  error
	linksRead time.Time

	// These are the poller's alone.
	busy  bool
	last  answer
	meter roundtrip.Meter
}

// answer is what a member has said at one poll, and why it has not said more.
type answer struct {
	Member
	clientErr, peerErr, metricsErr error
	took                           time.Duration // by the client port
}

// questions are those beside the status.
type questions struct{ probe, metrics bool }

// ask puts all questions at the same time. last is the answer before.
func (r *remote) ask(ctx context.Context, q questions, last answer) (a answer) {
	within, cancel := context.WithTimeout(ctx, r.timeout)
	defer cancel()
	var wg sync.WaitGroup
	var peer answer
	if len(r.listed.PeerURLs) > 0 && (q.probe || last.clientErr != nil) {
		wg.Go(func() { peer = r.askPeer(within, last.clientErr != nil) })
	}
	metrics := q.metrics && last.Answered
	if url := r.url; metrics && time.Since(r.linksRead) >= metricsEach {
		wg.Go(func() {
			r.links, r.linksErr = r.readLinks(within, url)
			r.linksRead = time.Now()
		})
	}
	a = r.askClient(ctx)
	wg.Wait()
	a.Peer, a.Serves, a.peerErr = peer.Peer, peer.Serves && !a.Answered, peer.peerErr
	if metrics {
		a.Metrics, a.metricsErr = reach(r.linksErr), r.linksErr
		a.Links, a.Snapshots = r.links.Active, r.links.Snapshots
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
		if links, errs[0] = r.cfg.Dialer.Links(ctx, u.String()); errs[0] == nil {
			return links, nil
		}
	}
	if links, errs[1] = r.cfg.Dialer.Links(ctx, clientURL); errs[1] == nil {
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

func (r *remote) askClient(ctx context.Context) (a answer) {
	if urls := r.listed.ClientURLs; len(urls) > 0 {
		r.url = urls[r.tried%len(urls)]
	}
	if r.url == "" {
		return answer{clientErr: errors.New("it has no client URL, because it has never started")}
	}
	began := time.Now()
	st, err := r.status(ctx)
	a.took = time.Since(began)
	switch {
	case errors.Is(err, rpctypes.ErrNoLeader):
		a.Answered = true
	case errors.Is(err, rpctypes.Error(rpctypes.ErrGRPCNotSupportedForLearner)):
		a.Answered, a.Learner = true, true
	case err != nil:
		a.Denied, a.clientErr = denied(err), fmt.Errorf("%s: %w", r.url, err)
	case r.listed.ID != 0 && st.Header.MemberId != r.listed.ID: // it advertises localhost
		a.clientErr = errors.Join(fmt.Errorf("%s leads to another member from here, %s",
			r.url, formatID(st.Header.MemberId)), r.close())
	default:
		a.ID, a.Answered, a.Learner = st.Header.MemberId, true, st.IsLearner
		a.Leader, a.Term, a.Commit = st.Leader, st.RaftTerm, st.RaftIndex
	}
	if a.clientErr != nil && r.client == nil {
		r.tried++
	}
	return a
}

// askPeer probes all peer URLs at the same time. With read it also asks for a linearizable read,
// which tells a member that is cut off from one whose client port is closed to this machine.
func (r *remote) askPeer(ctx context.Context, read bool) (a answer) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	answers := make(chan answer, len(r.listed.PeerURLs))
	for _, url := range r.listed.PeerURLs {
		go func() {
			err := r.cfg.Dialer.Probe(ctx, url)
			serves := err == nil && read && r.cfg.Dialer.HasQuorum(ctx, url)
			answers <- answer{Member: Member{Peer: reach(err), Serves: serves}, peerErr: err}
		}()
	}
	for range r.listed.PeerURLs {
		if next := <-answers; a.Peer != Reached {
			a = next
		}
		if a.Peer == Reached {
			cancel()
		}
	}
	return a
}
