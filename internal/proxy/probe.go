package proxy

import (
	"cmp"
	"context"
	"net/http"
	"sync"
	"time"

	"twok/internal/roundtrip"
)

const (
	// tick is how often a hanging probe reports.
	tick = 50 * time.Millisecond
	// liveInterval is the first pause between two requests for /livez during one hanging probe.
	liveInterval = 100 * time.Millisecond
)

// prober probes one server, one probe at a time. While /readyz hangs it asks for /livez on a second
// connection. That tells a lost quorum from overload, and both from a lost machine.
type prober struct {
	ready, live link
	kind        Kind // as the server has told it

	reader      reader
	locator     locator
	etcd        etcdPort
	service     link
	serviceGone bool // the apiserver has shown the Service before
}

func newProber(m member) *prober {
	p := &prober{etcd: etcdPort{to: m.target.Endpoint, addr: m.addr}}
	p.ready.to, p.ready.addr = m.target.Probe, m.probe
	p.live.to, p.live.addr = m.target.Probe, m.probe
	p.service.to, p.service.addr = m.target.Probe, m.probe
	return p
}

func (p *prober) close() {
	p.ready.close()
	p.live.close()
	p.service.close()
	p.etcd.close()
}

// question is what one probe needs to know.
type question struct {
	began    time.Time
	id       identity
	kind     Kind  // the proxy's, or its guess
	identify bool  // ask the server what it is
	locate   bool  // ask the server for its position
	floor    int64 // see position
	// allowance is how long the links alone may delay /readyz.
	allowance time.Duration
}

// probe reports each tick while /readyz hangs, and once more at its end.
func (p *prober) probe(parent context.Context, q question, report func(sighting)) {
	ctx, cancel := context.WithTimeout(parent, probeTimeout)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	rtt, connects := p.ready.rtt, p.ready.conn == nil
	result := make(chan sighting, 1)
	wg.Go(func() { result <- p.ask(ctx, q) })

	var (
		live           liveness
		waited, silent time.Duration
		enough         = make(chan struct{})
		liveEnded      chan struct{}
	)
	stamp := func(s sighting) sighting {
		if s.measured {
			rtt = s.rtt
		}
		s.began, s.at, s.waited, s.silent = q.began, time.Now(), waited, silent
		s.connects = connects
		s.alive, s.lag, _ = live.state()
		s.lag = max(0, s.lag-4*rtt) // connect, handshake and request
		return s
	}
	// A ticker drops the ticks that a starved process misses, so that time is not counted.
	ticker := time.NewTicker(tick)
	defer ticker.Stop()
	for {
		select {
		case s := <-result:
			s.final, s.blind = true, s.blind || parent.Err() != nil
			report(stamp(s))
			if close(enough); liveEnded != nil && s.result == Ready {
				// Breaking off /livez would cost a busy server a new handshake at each probe.
				select {
				case <-liveEnded:
				case <-time.After(holdInterval + 4*rtt):
				}
			}
			return
		case <-ticker.C:
		}
		if waited += tick; waited < max(suspectAfter, usualDelay(q.allowance)) {
			continue
		}
		if liveEnded == nil {
			liveEnded = make(chan struct{})
			wg.Go(func() {
				defer close(liveEnded)
				p.askLive(ctx, q, &live, enough)
			})
		} else if _, _, excused := live.state(); excused || p.live.acknowledged(tick) {
			silent = 0
		} else {
			silent += tick
		}
		report(stamp(sighting{distance: p.ready.distanceNow()}))
	}
}

// ask returns the result of a probe. It has none if the time ran out.
func (p *prober) ask(ctx context.Context, q question) (s sighting) {
	if a, err := p.askReady(ctx, q); err != nil {
		s.fail(ctx, err, q.id)
	} else {
		s.result, s.detail = explainAnswer(a, q.id, p.ready.to)
	}
	switch kind := cmp.Or(p.kind, q.kind); {
	case s.result == Ready && kind == Etcd:
		p.locate(ctx, q, &s, p.etcd.position)
	case s.result == Ready:
		p.readObject(ctx, q, &s)
	case s.result == Failing && !s.blind && !p.ready.worked && p.speaksOther(ctx, q.id):
		s.result, s.detail = Wrong, otherProtocol(p.ready.to)
	}
	s.unjudged = s.result == Denied || s.result == Wrong ||
		s.result == Refused && p.acceptsClients(ctx)
	if s.result == Refused && p.ready.addr != p.etcd.addr {
		s.detail += " of the probes, " + p.ready.addr
	}
	s.kind = p.kind
	s.distance = p.ready.distance
	return s
}

// acceptsClients says whether the port of the clients is another one than that of the probes, and
// is open.
func (p *prober) acceptsClients(ctx context.Context) bool {
	if p.ready.addr == p.etcd.addr {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	c, err := dialProbe(ctx, p.etcd.addr)
	if err == nil {
		reset(c)
	}
	return err == nil
}

// askReady asks for /readyz. On each new connection it asks for the kind too, because another
// program may have the port by now.
func (p *prober) askReady(ctx context.Context, q question) (answer, error) {
	if p.ready.conn == nil || p.ready.id != q.id {
		if err := p.greet(ctx, q); err != nil {
			return answer{}, err
		}
	}
	path := "/readyz"
	if p.reader.works {
		path += "?exclude=etcd&exclude=etcd-readiness" // the read tells that sooner
	}
	opened := p.ready.opened
	a, err := p.ready.get(ctx, q.id, path, answerLimit)
	if err == nil && p.ready.opened != opened && a.status == http.StatusOK {
		err = p.greet(ctx, q)
	}
	return a, err
}

// greet begins anew with a server that may have restarted.
func (p *prober) greet(ctx context.Context, q question) error {
	p.etcd.close()
	if !q.identify {
		return nil
	}
	a, err := p.ready.get(ctx, q.id, "/version", answerLimit)
	if err != nil {
		return err
	}
	p.kind = cmp.Or(kindOf(a), p.kind)
	if p.kind == Etcd && time.Now().After(p.locator.retryAt) {
		_ = p.etcd.open(q.id) // ahead of locate, which gets the error again
	}
	return nil
}

// speaksOther tries the port with TLS if it was probed without, and the reverse. etcd answers the
// wrong protocol only by closing the connection.
func (p *prober) speaksOther(ctx context.Context, id identity) bool {
	ctx, cancel := context.WithTimeout(ctx, max(time.Second, roundtrip.Allowance(p.ready.rtt)))
	defer cancel()
	other := link{to: p.ready.to, addr: p.ready.addr}
	defer other.close()
	other.to.TLS = !other.to.TLS
	_, err := other.get(ctx, identity{cert: id.cert}, "/version", answerLimit)
	return other.worked || isAlert(err)
}

// askLive asks for /livez again and again, with growing pauses.
func (p *prober) askLive(ctx context.Context, q question, l *liveness, enough <-chan struct{}) {
	// An apiserver's /livez includes etcd. /livez/ping would do, but RBAC denies it to a kubelet,
	// whereas everybody may read /livez, and it is exempt from priority and fairness.
	path := "/livez?exclude=etcd"
	if q.kind == Etcd {
		path = "/livez"
	}
	for pause := liveInterval; ; pause = min(pause*3/2, time.Second) {
		l.begin()
		_, err := p.live.get(ctx, q.id, path, answerLimit)
		l.end(err)
		select {
		case <-time.After(pause):
		case <-enough:
			return
		case <-ctx.Done():
			return
		}
	}
}

// liveness is how /livez has answered during one probe. Any status is an answer.
type liveness struct {
	mu       sync.Mutex
	asked    time.Time // zero between two requests
	answered bool
	slowest  time.Duration
	excused  bool // the last request was answered, or failed for a reason on this machine
}

func (l *liveness) begin() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.asked = time.Now()
}

func (l *liveness) end(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.slowest = max(l.slowest, time.Since(l.asked))
	l.asked, l.answered = time.Time{}, l.answered || err == nil
	l.excused = err == nil || shortage(err)
}

func (l *liveness) state() (answered bool, lag time.Duration, excused bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.asked.IsZero() {
		return l.answered, l.slowest, l.excused
	}
	return l.answered, max(l.slowest, time.Since(l.asked)), false
}
