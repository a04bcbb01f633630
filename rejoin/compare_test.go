package rejoin

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log"
	"math"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	etcdapi "twok/internal/etcd/api"
	"twok/testing/lab"
)

// startOne starts an etcd of one member, which stands for both members of a pair.
func startOne(t *testing.T) *lab.Node {
	t.Helper()
	n := lab.NewNode(t, "3.7")
	n.Start()
	n.Serving()
	return n
}

// behind returns the URL of a proxy in front of n's peer port, which calls hold before each request.
func behind(t *testing.T, n *lab.Node, hold func(*http.Request)) string {
	t.Helper()
	target, err := url.Parse(n.PeerURL)
	if err != nil {
		t.Fatal(err)
	}
	pass := httputil.NewSingleHostReverseProxy(target)
	pass.ErrorLog = log.New(io.Discard, "", 0) // the hash that is given up
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		hold(r)
		pass.ServeHTTP(w, r)
	}))
	t.Cleanup(proxy.Close)
	return proxy.URL
}

func survivorBehind(t *testing.T, n *lab.Node, hold func(*http.Request)) *Survivor {
	t.Helper()
	return &Survivor{Dialer: &etcdapi.Dialer{}, ClientURLs: []string{n.ClientURL}, PeerURLs: []string{behind(t, n, hold)}}
}

// isProbe says whether a request asks for the revision that nobody has.
func isProbe(t *testing.T, r *http.Request) bool {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		t.Error(err)
	}
	r.Body = io.NopCloser(bytes.NewReader(body))
	return bytes.Contains(body, []byte(strconv.FormatInt(math.MaxInt64, 10)))
}

// The survivor hashes while the learner does, and once: the learner's hash is held back until the
// survivor is asked.
func TestBothHashAtOnce(t *testing.T) {
	n := startOne(t)
	ctx := lab.Context(t)
	var hashes atomic.Int32
	asked := make(chan struct{})
	s := survivorBehind(t, n, func(*http.Request) {
		if hashes.Add(1) == 1 {
			close(asked)
		}
	})
	here := behind(t, n, func(r *http.Request) {
		if isProbe(t, r) {
			return
		}
		select {
		case <-asked:
		case <-ctx.Done():
		}
	})
	equal, err := s.Compare(ctx, Site{PeerURL: here, Client: n.Serving()})
	if err != nil || !equal || hashes.Load() != 1 {
		t.Errorf("equal %v, %v; the survivor hashed %d times, want once", equal, err, hashes.Load())
	}
}

// A hash holds up the survivor's writes. So the survivor is not asked while the learner is only
// slow to answer. A second etcd, which has no writes, answers at the learner's client port.
func TestSurvivorWaitsForTheLearner(t *testing.T) {
	n, empty := startOne(t), startOne(t)
	var answered atomic.Bool
	here := behind(t, n, func(*http.Request) {
		time.Sleep(100 * refusalTime)
		answered.Store(true)
	})
	s := survivorBehind(t, n, func(*http.Request) {
		if !answered.Load() {
			t.Error("the survivor was asked before the learner had the revision")
		}
	})
	if equal, err := s.Compare(lab.Context(t), Site{PeerURL: here, Client: empty.Serving()}); err != nil || !equal {
		t.Errorf("equal %v, %v", equal, err)
	}
}

// Nor is the survivor asked while the learner has the revision but its peer port fails.
func TestSurvivorIsSparedByAFailingLearner(t *testing.T) {
	n := startOne(t)
	ctx, end := context.WithCancel(lab.Context(t))
	var requests atomic.Int32
	here := behind(t, n, func(*http.Request) {
		time.Sleep(25 * refusalTime)
		if requests.Add(1) == 10 {
			end()
		}
		panic(http.ErrAbortHandler)
	})
	s := survivorBehind(t, n, func(*http.Request) { t.Error("the survivor was asked for a hash") })
	if _, err := s.Compare(ctx, Site{PeerURL: here, Client: n.Serving()}); err == nil {
		t.Error("no error")
	}
}

// etcd logs a warning for each revision that it lacks, and a learner can lag for minutes. Yet a
// revision that arrives at the very end of the wait must count, or the rejoin would take longer.
func TestLaggingLearnerIsAskedSeldomAndAtTheEnd(t *testing.T) {
	const wait = time.Second
	n := startOne(t)
	header, err := etcdapi.Nudge(lab.Context(t), n.Serving())
	if err != nil {
		t.Fatal(err)
	}
	arrives := time.Now().Add(wait)
	var refusals atomic.Int32
	here := behind(t, n, func(r *http.Request) {
		if time.Now().Before(arrives) {
			refusals.Add(1)
			future := `{"revision":1000000}`
			r.Body = io.NopCloser(strings.NewReader(future))
			r.ContentLength = int64(len(future))
		}
	})
	s := survivorBehind(t, n, func(*http.Request) {
		if time.Now().Before(arrives) {
			t.Error("the survivor was asked for a hash while the learner lacked the revision")
		}
	})
	done, equal, err := s.compareAt(lab.Context(t), wait, Site{PeerURL: here},
		header.ClusterId, header.Revision)
	// Load can only lower the count.
	if !done || !equal || err != nil || refusals.Load() > 15 {
		t.Errorf("done %v and equal %v after %d refusals: %v", done, equal, refusals.Load(), err)
	}
}

// A large key space takes its time to hash, longer than a nudge: the comparison waits for it, and
// says that it was the hash that did not end in time. One etcd stands for both members, behind a
// proxy that holds each hash back.
func TestCompareSlowHash(t *testing.T) {
	n := startOne(t)
	site := Site{PeerURL: n.PeerURL, Client: n.Serving()}
	late := survivorBehind(t, n, func(*http.Request) { time.Sleep(3 * nudgeEvery) })
	if equal, err := late.Compare(lab.Context(t), site); err != nil || !equal {
		t.Errorf("with time: equal %v, %v", equal, err)
	}
	ctx, end := context.WithCancel(lab.Context(t))
	never := survivorBehind(t, n, func(r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body) // else the server does not notice that the client has gone
		end()
		<-r.Context().Done()
	})
	if _, err := never.Compare(ctx, site); !errors.Is(err, ErrNotCaughtUp) || !errors.Is(err, ErrHashTime) {
		t.Errorf("without: %v", err)
	}
}

// A survivor of two peer URLs of which the first does not answer is reached by the second.
func TestDarkPeerURL(t *testing.T) {
	n := startOne(t)
	l, err := net.Listen("tcp", "127.0.0.1:0") // connects, never answers
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	s := &Survivor{Dialer: &etcdapi.Dialer{}, ClientURLs: []string{n.ClientURL}, PeerURLs: []string{"http://" + l.Addr().String(), n.PeerURL}}
	// The first URL uses up half of the time. The other half is enough, if not at first.
	enough := func(what string, f func(context.Context) (bool, error)) {
		for limit := time.Second; ; limit *= 2 {
			ctx, cancel := context.WithTimeout(t.Context(), limit)
			ok, err := f(ctx)
			cancel()
			if err == nil && ok {
				return
			}
			if err == nil || limit > lab.WaitTimeout {
				t.Errorf("%s: %t, %v", what, ok, err)
				return
			}
		}
	}
	enough("list", func(ctx context.Context) (bool, error) {
		list, err := s.List(ctx, Site{ID: 1})
		return list.OK, err
	})
	site := Site{PeerURL: n.PeerURL, Client: n.Serving()}
	enough("compare", func(ctx context.Context) (bool, error) { return s.Compare(ctx, site) })
}
