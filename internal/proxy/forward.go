package proxy

import (
	"context"
	"errors"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"
)

const (
	// dialTimeout allows for one lost SYN, at a round trip of up to half a second.
	dialTimeout = 1500 * time.Millisecond
	// redialInterval is how often a waiting client tries again if the route stays the same.
	redialInterval = 500 * time.Millisecond
	// refusalLogInterval limits the lines about refused clients, for each reason.
	refusalLogInterval = 10 * time.Second
)

// refusal is why a client got no upstream.
type refusal string

const (
	tooMany       refusal = "max-connections"
	tooManyHeld   refusal = "max-held"
	noDescriptors refusal = "descriptors"
	noUpstream    refusal = "no-server"
)

var refusals = map[refusal]string{
	tooMany:       "there are too many connections; raise --max-connections and the open-file limit",
	tooManyHeld:   "too many clients are waiting for a ready server; raise --max-held",
	noDescriptors: "there are no file descriptors left; raise the open-file limit",
	noUpstream:    "no server can accept it",
}

// route is the forwarder's part of a plan. It is replaced as a whole.
type route struct {
	order, close      []string
	hold              time.Duration // how long a client waits if order has no upstream for it
	maxConns, maxHeld int
	replaced          chan struct{}
	// With --add-tls, hosts has the name that each upstream's certificate must have.
	hosts       map[string]string
	credentials *credentials
}

func (r *route) equal(o *route) bool {
	return slices.Equal(r.order, o.order) && slices.Equal(r.close, o.close) &&
		r.hold == o.hold && r.maxConns == o.maxConns && r.maxHeld == o.maxHeld &&
		maps.Equal(r.hosts, o.hosts) && r.credentials == o.credentials
}

// forwarder accepts clients and connects each as the route says.
type forwarder struct {
	log     *zap.Logger
	metrics *metrics
	// dialFailures gets the address of an upstream whose dial has failed, so that it is probed at
	// once. Sends do not block, so some may be lost.
	dialFailures chan string

	route         atomic.Pointer[route]
	clients, held atomic.Int64
	carriers      carriers
	wg            sync.WaitGroup

	mu       sync.Mutex
	sessions map[string]map[*session]struct{} // by the upstream's address
	stopped  bool
	logged   map[refusal]time.Time
}

func newForwarder(log *zap.Logger, m *metrics, first *route) *forwarder {
	f := &forwarder{
		log: log, metrics: m, dialFailures: make(chan string, 16),
		sessions: map[string]map[*session]struct{}{}, logged: map[refusal]time.Time{},
	}
	first.replaced = make(chan struct{})
	f.route.Store(first)
	return f
}

// serve accepts until ctx ends. Then it closes the listener and every connection.
func (f *forwarder) serve(ctx context.Context, l *net.TCPListener) error {
	ctx, cancel := context.WithCancel(ctx)
	context.AfterFunc(ctx, func() { _ = l.Close() })
	defer func() {
		cancel()
		_ = l.Close() // so that the port is free when serve returns
		f.stop()
		f.wg.Wait()
	}()
	var spare spareDescriptor
	defer spare.release()
	for {
		spare.take()
		c, err := l.AcceptTCP()
		switch {
		case err == nil:
		case ctx.Err() != nil:
			return nil
		case errors.Is(err, net.ErrClosed):
			return err
		case outOfResources(err) && spare.refuse(l):
			f.count(noDescriptors)
			continue
		default: // accept also reports network errors of the new connection
			time.Sleep(10 * time.Millisecond)
			continue
		}
		if f.clients.Load() >= int64(f.route.Load().maxConns) {
			f.refuse(c, tooMany)
			continue
		}
		f.clients.Add(1)
		f.wg.Go(func() {
			if why := f.connect(ctx, c); why != "" {
				f.refuse(c, why)
				f.leave()
			}
		})
	}
}

func (f *forwarder) leave() {
	if f.clients.Add(-1) == 0 {
		f.carriers.release()
	}
}

func (f *forwarder) refuse(c *net.TCPConn, why refusal) {
	f.count(why)
	reset(c)
}

func (f *forwarder) count(why refusal) {
	f.metrics.refused.WithLabelValues(string(why)).Inc()
	f.mu.Lock()
	due := !f.stopped && time.Since(f.logged[why]) >= refusalLogInterval
	if due {
		f.logged[why] = time.Now()
	}
	f.mu.Unlock()
	if due {
		f.log.Warn("a client was refused: "+refusals[why], zap.String("reason", string(why)))
	}
}

// connect finds an upstream for a client and starts the session, or says why not.
func (f *forwarder) connect(ctx context.Context, client *net.TCPConn) refusal {
	if watchPeer(client) != nil {
		return noUpstream
	}
	var tried []string
	for began := time.Now(); ctx.Err() == nil; {
		r := f.route.Load()
		i := slices.IndexFunc(r.order, func(a string) bool { return !slices.Contains(tried, a) })
		if i < 0 {
			if why := f.wait(ctx, r, r.hold-time.Since(began)); why != "" {
				return why
			}
			tried = nil
			continue
		}
		addr := r.order[i]
		tried = append(tried, addr)
		dialing, cancel := context.WithTimeout(ctx, dialTimeout)
		upstream, err := dial(dialing, addr)
		cancel()
		switch {
		case outOfResources(err):
			return noDescriptors
		case err != nil:
			select {
			case f.dialFailures <- addr:
			default:
			}
		case f.start(&session{client: client, upstream: upstream, addr: addr}, r):
			return ""
		default:
			reset(upstream)
		}
	}
	return noUpstream
}

// wait holds a client until it is worth another try.
func (f *forwarder) wait(ctx context.Context, r *route, left time.Duration) refusal {
	if left <= 0 {
		return noUpstream
	}
	defer f.held.Add(-1)
	if f.held.Add(1) > int64(r.maxHeld) {
		return tooManyHeld
	}
	if len(r.order) > 0 {
		left = min(left, redialInterval)
	}
	select {
	case <-r.replaced:
	case <-time.After(left):
	case <-ctx.Done():
	}
	return ""
}

// start runs a session, unless its upstream was given up during the dial.
func (f *forwarder) start(s *session, r *route) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.stopped || slices.Contains(f.route.Load().close, s.addr) {
		return false
	}
	if f.sessions[s.addr] == nil {
		f.sessions[s.addr] = map[*session]struct{}{}
	}
	f.sessions[s.addr][s] = struct{}{}
	f.metrics.accepted.Inc()
	if r.credentials != nil {
		f.wg.Go(func() {
			if err := s.relayWithTLS(r.credentials, r.hosts[s.addr], f.metrics); err != nil {
				f.log.Debug("a connection has failed", zap.String("server", s.addr), zap.Error(err))
				s.reset()
			}
			f.forget(s)
			f.leave()
		})
		return true
	}
	// Both directions get new goroutines, because the stack of this one has grown in the dial.
	s.running.Store(2)
	f.wg.Add(2)
	go f.pump(s, s.upstream, s.client, f.metrics.toUpstream)
	go f.pump(s, s.client, s.upstream, f.metrics.toClient)
	return true
}

func (f *forwarder) pump(s *session, dst, src *net.TCPConn, count func(int)) {
	defer f.wg.Done()
	s.pump(dst, src, &f.carriers, count)
	if s.running.Add(-1) == 0 {
		s.close()
		f.forget(s)
		f.leave()
	}
}

func (f *forwarder) forget(s *session) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.sessions[s.addr], s)
	if len(f.sessions[s.addr]) == 0 {
		delete(f.sessions, s.addr)
	}
}

// setRoute takes a new route, and returns how many connections it has closed, by upstream.
func (f *forwarder) setRoute(r *route) map[string]int {
	old := f.route.Load()
	if old.equal(r) {
		return nil
	}
	r.replaced = make(chan struct{})
	f.mu.Lock()
	f.route.Store(r)
	var toReset []*session
	closed := map[string]int{}
	for _, addr := range r.close {
		for s := range f.sessions[addr] {
			toReset = append(toReset, s)
			closed[addr]++
		}
		delete(f.sessions, addr)
	}
	f.mu.Unlock()
	close(old.replaced)
	for _, s := range toReset {
		s.reset()
	}
	return closed
}

// closeQuiet closes one connection to addr that has been quiet for so long, if it finds one.
func (f *forwarder) closeQuiet(addr string, quiet time.Duration) bool {
	const sample = 64 // a map's order is random, so each connection has its turn
	var some []*session
	f.mu.Lock()
	for s := range f.sessions[addr] {
		some = append(some, s)
		if len(some) == sample {
			break
		}
	}
	f.mu.Unlock()
	i := slices.IndexFunc(some, func(s *session) bool { return s.quiet() >= quiet })
	if i >= 0 {
		f.forget(some[i])
		some[i].close()
	}
	return i >= 0
}

func (f *forwarder) connections(addr string) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.sessions[addr])
}

func (f *forwarder) stop() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.stopped = true
	for _, sessions := range f.sessions {
		for s := range sessions {
			s.reset()
		}
	}
}
