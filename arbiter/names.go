package arbiter

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"
)

const (
	// lookupLimit ends a lookup. The resolver's own time-outs normally end it sooner.
	lookupLimit = 2 * time.Minute
	// nextServerAfter is how long a name server may be silent before the next one is asked, too.
	// The resolver alone would wait 5 s for each, which is all the time that a call has.
	nextServerAfter = time.Second
	// maxNameServers is how many the resolver takes from resolv.conf.
	maxNameServers = 3
	// lookAheadInterval is how often LookAhead asks for a name that has addresses.
	lookAheadInterval = time.Minute
)

// names holds a *name for each host. It belongs to the process, because the registers of the
// record and of the probe need the same addresses.
var names sync.Map

// name is what is known about one host.
type name struct {
	host string

	mu     sync.Mutex
	addrs  []string             // of the last lookup that succeeded
	latest *lookup              // nil before the first
	failed map[string]time.Time // when an address last gave no answer
}

// lookup is one question for a name's addresses. No call owns it, so no deadline of a call ends it.
type lookup struct {
	began time.Time
	done  chan struct{}
	err   error // set before done is closed
}

func (l *lookup) ended() bool {
	select {
	case <-l.done:
		return true
	default:
		return false
	}
}

// named returns the entry of a host, or nil if the host is an IP address.
func named(host string) *name {
	if _, err := netip.ParseAddr(host); err == nil {
		return nil
	}
	n, _ := names.LoadOrStore(host, &name{host: host, failed: map[string]time.Time{}})
	return n.(*name)
}

// LookAhead looks a host up in the background, so that Dial has its addresses when the name servers
// are gone. It is for the endpoints of a store that are dialled only after another one has failed.
func LookAhead(host string) {
	n := named(host)
	if n == nil {
		return
	}
	n.mu.Lock()
	fresh := len(n.addrs) > 0 && n.latest != nil && time.Since(n.latest.began) < lookAheadInterval
	n.mu.Unlock()
	if !fresh {
		n.lookUp()
	}
}

// Addresses returns the last good addresses of each host that this process has looked up, sorted.
func Addresses() map[string][]string {
	hosts := map[string][]string{}
	for _, entry := range names.Range {
		n := entry.(*name)
		n.mu.Lock()
		if n.latest != nil && len(n.addrs) > 0 {
			hosts[n.host] = slices.Sorted(slices.Values(n.addrs))
		}
		n.mu.Unlock()
	}
	return hosts
}

// Remember gives Dial the Addresses of an earlier process, until a lookup replaces them.
func Remember(hosts map[string][]string) {
	for host, addrs := range hosts {
		if n := named(host); n != nil {
			n.mu.Lock()
			if len(n.addrs) == 0 {
				n.addrs = addrs
			}
			n.mu.Unlock()
		}
	}
}

// lookUp returns the lookup that is under way, and begins one if there is none.
func (n *name) lookUp() *lookup {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.latest != nil && !n.latest.ended() {
		return n.latest
	}
	l, resolver := &lookup{began: time.Now(), done: make(chan struct{})}, net.DefaultResolver
	n.latest = l
	go func() {
		addrs, err := resolve(resolver, n.host)
		n.mu.Lock()
		defer n.mu.Unlock()
		l.err = err
		if err == nil {
			n.addrs = addrs
			for addr := range n.failed {
				if !slices.Contains(addrs, addr) {
					delete(n.failed, addr)
				}
			}
		}
		close(l.done)
	}()
	return l
}

// next returns the best address that was not tried: in the resolver's order, but those that gave no
// answer come last, the one that failed longest ago first. It returns "" if all were tried.
func (n *name) next(tried []string) string {
	n.mu.Lock()
	defer n.mu.Unlock()
	best := ""
	for _, addr := range n.addrs {
		if !slices.Contains(tried, addr) && (best == "" || n.failed[addr].Before(n.failed[best])) {
			best = addr
		}
	}
	return best
}

// demote notes that these addresses gave no answer.
func (n *name) demote(addrs ...string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, addr := range addrs {
		n.failed[addr] = time.Now()
	}
}

var errSilentServer = errors.New("this name server was already queried and has not responded")

// resolve asks the resolver for a host's addresses. While there is no answer it asks again after
// each nextServerAfter, and leaves out the name servers for which earlier attempts still wait. The
// first addresses win. The error is that of the first attempt, which left no server out.
func resolve(base *net.Resolver, host string) ([]string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), lookupLimit)
	defer cancel()
	dial := base.Dial
	if dial == nil {
		dial = new(net.Dialer).DialContext
	}
	type result struct {
		attempt int
		addrs   []string
		err     error
	}
	results := make(chan result, maxNameServers)
	var mu sync.Mutex
	var waitsFor [maxNameServers]string // the server that each attempt asked last
	ask := func(attempt int) {
		mu.Lock()
		silent := waitsFor
		mu.Unlock()
		r := &net.Resolver{PreferGo: base.PreferGo || attempt > 0, StrictErrors: base.StrictErrors}
		r.Dial = func(ctx context.Context, network, server string) (net.Conn, error) {
			if slices.Contains(silent[:], server) {
				return nil, errSilentServer
			}
			mu.Lock()
			waitsFor[attempt] = server
			mu.Unlock()
			return dial(ctx, network, server)
		}
		addrs, err := r.LookupHost(ctx, host)
		results <- result{attempt, addrs, err}
	}
	again := time.NewTicker(nextServerAfter)
	defer again.Stop()
	var errs [maxNameServers]error
	go ask(0)
	for begun, ended := 1, 0; ended < begun; {
		select {
		case r := <-results:
			if r.err == nil {
				return r.addrs, nil
			}
			errs[r.attempt] = r.err
			ended++
		case <-again.C:
			if begun < maxNameServers {
				go ask(begun)
				begun++
			}
		}
	}
	return nil, cmp.Or(errs[:]...)
}
