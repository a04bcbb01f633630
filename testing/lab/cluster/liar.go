package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"strconv"
	"sync"
	"time"

	"twok/arbiter"
	"twok/testing/lab"
)

// Lie is a fault of the store.
type Lie string

// The lies. Honest means that there is none.
const (
	Honest Lie = ""
	// Ignores ignores conditions, for every key. The probe detects that.
	Ignores Lie = "ignores conditions"
	// TakesAll accepts every swap of the pair's record, whatever version it expects. It holds the
	// first claim until another one arrives from the same version, so that both sites win.
	TakesAll Lie = "takes every swap of the record"
	// Stale serves an old record to one site. Swaps are still checked correctly.
	Stale Lie = "answers stale reads of the record"
	// Split keeps a separate copy of the record for each site, like a store whose replication broke.
	// The copy that was written last remains.
	Split Lie = "kept a record for each site"
	// RolledBack resets the record to an earlier value and version, like a restore from a backup. See
	// Liar.RollBack.
	RolledBack Lie = "rolled the record back"
)

// Faults that only delay or withhold responses from one site. Liar.Lies does not count them.
const (
	// Mute drops one site's claim, closes its connection, and never answers that site again.
	Mute Lie = "took no claim of one site, and answered it no more"
	// Silent applies one site's first claim, and closes the connection without a response.
	Silent Lie = "took a claim of one site and did not answer"
	// Slow: each call of one site takes slowCall.
	Slow Lie = "answered one site slowly"
	// Uneven: each call of both sites takes up to unevenCall longer.
	Uneven Lie = "answered unevenly"
	// Lossy: one site's first claim, and every other read of that site, get no answer and have no effect.
	Lossy Lie = "lost calls of one site"
)

const slowCall, unevenCall = 1400 * time.Millisecond, 500 * time.Millisecond

// claimHoldTimeout is the longest time that TakesAll holds a claim. It is shorter than an agent's
// timeout for a swap when claim-after is LiarClaimAfter.
const claimHoldTimeout = 700 * time.Millisecond

// LiarClaimAfter is a claim-after with which both members' claims arrive while TakesAll still holds
// the first one.
const LiarClaimAfter = 4 * time.Second

// Liar is an in-memory HTTP store that behaves correctly until SetLie is called.
type Liar struct {
	pair string // the path of the pair's record
	site func(remote string) string

	mu          sync.Mutex
	lie         Lie
	target      string // the site that Stale, Mute, Silent, Slow and Lossy affect
	claimSeen   bool   // for Mute and Lossy: the target's claim has arrived
	reads       int    // for Lossy, which drops every second read
	values      map[string]entry
	past        entry            // the record as it was when the lie began
	copies      map[string]entry // of Split, by site
	tag         int
	holdTimeout time.Duration // for TakesAll
	second      chan struct{} // for TakesAll: non-nil while a claim is held; closed when the other site's arrives
	first       string        // the site whose claim is held
	counts      map[Lie]int
	swaps       int // attempted swaps of the record
	denied      map[string]int
}

type entry struct {
	tag   string // empty: there is no value
	value []byte
}

// liar starts the store at the arbiter's site.
func (c *Cluster) liar(cfg *lab.Config) error {
	if c.net == nil {
		return fmt.Errorf("a store that lies to one site: %w", ErrNoNamespaces)
	}
	l, err := c.net.Listen(lab.ArbiterSite, net.JoinHostPort(c.net.Host(lab.ArbiterSite), "0"))
	if err != nil {
		return fmt.Errorf("listen for the store that lies: %w", err)
	}
	c.Liar = &Liar{
		pair: "/pair", values: map[string]entry{}, counts: map[Lie]int{}, denied: map[string]int{}, holdTimeout: claimHoldTimeout,
		site: func(remote string) string {
			host, _, _ := net.SplitHostPort(remote) // an address of net/http's
			for _, s := range lab.Sites {
				if host == c.net.Host(s) {
					return s
				}
			}
			return ""
		},
	}
	c.Liar.SetLie(c.Options.Lie, "")
	c.Front = newFront(c.Liar, c.Liar.pair, c.Liar.site)
	srv := &http.Server{Handler: c.Front, ReadHeaderTimeout: 10 * time.Second}
	go srv.Serve(l) // it ends with Close
	c.closers = append(c.closers, srv.Close)
	cfg.Arbiter, cfg.CutArbiter = "http://"+l.Addr().String()+c.Liar.pair, false
	return nil
}

// SetLie sets the store's fault from now on. site is the target of those lies that affect one site.
func (l *Liar) SetLie(lie Lie, site string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lie = lie
	l.target = site
	l.claimSeen = false
	l.past = l.values[l.pair]
	l.copies = map[string]entry{}
}

// RollBack resets the record to its state when SetLie was called with RolledBack.
func (l *Liar) RollBack() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.lie != RolledBack || l.past.tag == "" || l.past.tag == l.values[l.pair].tag {
		return errors.New("roll the record back: nothing was swapped since SetLie")
	}
	l.values[l.pair] = l.past
	l.counts[RolledBack]++
	return nil
}

// Count returns how often this lie has changed a response.
func (l *Liar) Count(lie Lie) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.counts[lie]
}

// Lies returns how often the store has lied about the record in any way, and one of those lies.
func (l *Liar) Lies() (n int, which Lie) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, k := range []Lie{TakesAll, Split, Stale, RolledBack} {
		n += l.counts[k]
		if l.counts[k] > 0 {
			which = k
		}
	}
	return n, which
}

// Swaps is how many swaps of the record were asked for.
func (l *Liar) Swaps() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.swaps
}

// Denied is how many swaps of the record by this site were refused.
func (l *Liar) Denied(site string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.denied[site]
}

// ServeHTTP is the store.
func (l *Liar) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, 1<<20))
	if err != nil {
		panic(http.ErrAbortHandler) // the client has gone
	}
	site := l.site(r.RemoteAddr)
	switch l.delayOrDrop(r, site, body) {
	case Slow:
		time.Sleep(slowCall)
	case Uneven:
		time.Sleep(rand.N(unevenCall))
	case Lossy:
		<-r.Context().Done()
		panic(http.ErrAbortHandler)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.lie == Mute && site == l.target && (l.claimSeen || r.Method == http.MethodPut && r.URL.Path == l.pair && isClaim(l.values[l.pair].value, body)) {
		if !l.claimSeen {
			l.claimSeen = true
			l.counts[Mute]++
		}
		panic(http.ErrAbortHandler)
	}
	switch r.Method {
	case http.MethodGet:
		l.get(w, r.URL.Path, site)
	case http.MethodPut:
		l.put(w, r, site, body)
	default:
		w.WriteHeader(http.StatusMethodNotAllowed)
	}
}

// delayOrDrop returns the lie that delays or drops this call, and otherwise Honest.
func (l *Liar) delayOrDrop(r *http.Request, site string, body []byte) Lie {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.lie == Uneven && site != "":
	case site != l.target || r.URL.Path != l.pair:
		return Honest
	case l.lie == Slow:
	case l.lie != Lossy:
		return Honest
	case r.Method == http.MethodGet:
		l.reads++
		if l.reads%2 == 0 {
			return Honest
		}
	case l.claimSeen || !isClaim(l.values[l.pair].value, body):
		return Honest
	default:
		l.claimSeen = true
	}
	l.counts[l.lie]++
	return l.lie
}

func (l *Liar) get(w http.ResponseWriter, path, site string) {
	e := l.at(path, site)
	if l.lie == Stale && path == l.pair && site == l.target && e.tag != l.past.tag {
		e = l.past
		l.counts[Stale]++
	}
	if e.tag == "" {
		w.WriteHeader(http.StatusNotFound)
		return
	}
	w.Header().Set("ETag", e.tag)
	w.Header().Set("Content-Length", strconv.Itoa(len(e.value)))
	w.Write(e.value) // an error is the client's to notice
}

// at returns the value of a key as a site sees it.
func (l *Liar) at(path, site string) entry {
	if l.lie == Split && path == l.pair && site != "" {
		if e, there := l.copies[site]; there {
			return e
		}
		return l.past
	}
	return l.values[path]
}

func (l *Liar) put(w http.ResponseWriter, r *http.Request, site string, body []byte) {
	path, match := r.URL.Path, r.Header.Get("If-Match")
	own := path == l.pair
	if own {
		l.swaps++
		if l.lie == TakesAll && match == l.values[path].tag && isClaim(l.values[path].value, body) {
			l.hold(site)
		}
	}
	e := l.at(path, site)
	right := e.tag != "" && match == e.tag || e.tag == "" && r.Header.Get("If-None-Match") == "*"
	switch {
	case right:
	case l.lie == Ignores:
		l.counts[Ignores]++
	case l.lie == TakesAll && own:
		l.counts[TakesAll]++
	default:
		if own {
			l.denied[site]++
		}
		w.WriteHeader(http.StatusPreconditionFailed)
		return
	}
	l.tag++
	next := entry{strconv.Quote(strconv.Itoa(l.tag)), body}
	if l.lie == Split && own && site != "" {
		if other, there := l.copies[lab.Other(site)]; there && other.tag != e.tag {
			l.counts[Split]++ // the other site's swap of an older version was taken before
		}
		l.copies[site] = next
	}
	l.values[path] = next
	if l.lie == Silent && own && site == l.target && l.counts[Silent] == 0 && isClaim(e.value, body) {
		l.counts[Silent]++
		panic(http.ErrAbortHandler)
	}
	w.Header().Set("ETag", next.tag)
	w.WriteHeader(http.StatusNoContent)
}

// hold makes the first claim wait for the other site's. The record does not change meanwhile.
func (l *Liar) hold(site string) {
	if l.second != nil {
		if l.first != site {
			close(l.second)
			l.second = nil
		}
		return
	}
	c := make(chan struct{})
	l.second, l.first = c, site
	l.mu.Unlock()
	select {
	case <-c:
	case <-time.After(l.holdTimeout):
	}
	l.mu.Lock()
	if l.second == c {
		l.second = nil
	}
}

// isClaim says whether a swap raises the generation.
func isClaim(old, next []byte) bool {
	a, aerr := arbiter.Decode(old)
	b, berr := arbiter.Decode(next)
	return aerr == nil && berr == nil && b.Generation > a.Generation
}

// WaitForReason waits until a site's agent reports this reason.
func (c *Cluster) WaitForReason(ctx context.Context, site, reason string) error {
	return lab.Retry(ctx, "wait for what an agent says", func(ctx context.Context) error {
		h, err := c.Site(site).Health(ctx)
		if err == nil && h.Reason != reason {
			err = fmt.Errorf("%s is %s, not %q", site, h, reason)
		}
		return err
	})
}
