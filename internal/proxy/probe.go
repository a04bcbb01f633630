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

// prober probes one upstream, one probe at a time. While /readyz hangs it requests /livez on a
// second connection. That distinguishes a lost quorum from overload, and both from a lost machine.
type prober struct {
	ready, live probeConn
	kind        Kind // as the upstream has reported it
	// noPeerPortAt is ready.opened of the last connection that has proved not to be to a peer port.
	noPeerPortAt int

	objectReader  objectReader
	clusterReader clusterReader
	etcd          etcdClient
	service       probeConn
	serviceGone   bool // the apiserver had shown the Service, and now answers 404
}

func newProber(u upstream) *prober {
	p := &prober{etcd: etcdClient{to: u.spec.HostPort, addr: u.addr}}
	for _, conn := range []*probeConn{&p.ready, &p.live, &p.service} {
		conn.to = u.spec.Probe
		conn.addr = u.probe
	}
	return p
}

func (p *prober) close() {
	p.ready.close()
	p.live.close()
	p.service.close()
	p.etcd.close()
}

// probeRequest is what one probe needs to know.
type probeRequest struct {
	began       time.Time
	id          identity
	kind        Kind  // the proxy's, detected or assumed
	identify    bool  // detect the upstream's kind
	readCluster bool  // read the upstream's cluster info
	minRevision int64 // see clusterInfo
	// allowance is how long the links alone may delay /readyz.
	allowance time.Duration
}

// probe reports each tick while /readyz hangs, and once more at its end.
func (p *prober) probe(parent context.Context, req probeRequest, report func(probeResult)) {
	ctx, cancel := context.WithTimeout(parent, probeTimeout)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	rtt := p.ready.rtt
	newConnection := p.ready.conn == nil
	results := make(chan probeResult, 1)
	wg.Go(func() { results <- p.check(ctx, req) })

	var (
		live           liveness
		waited, silent time.Duration
		enough         = make(chan struct{})
		liveEnded      chan struct{}
	)
	stamp := func(r probeResult) probeResult {
		if r.measured {
			rtt = r.rtt
		}
		r.began = req.began
		r.at = time.Now()
		r.waited = waited
		r.silent = silent
		r.newConnection = newConnection
		r.livezAnswered, r.livezLatency, _ = live.state()
		r.livezLatency = max(0, r.livezLatency-4*rtt) // connect, handshake and request
		return r
	}
	// A ticker drops the ticks that a starved process misses, so that time is not counted.
	ticker := time.NewTicker(tick)
	defer ticker.Stop()
	for {
		select {
		case r := <-results:
			r.final = true
			r.localFailure = r.localFailure || parent.Err() != nil
			report(stamp(r))
			close(enough)
			if liveEnded != nil && r.state == Ready {
				// Breaking off /livez would cost a busy upstream a new handshake at each probe.
				select {
				case <-liveEnded:
				case <-time.After(fastProbeInterval + 4*rtt):
				}
			}
			return
		case <-ticker.C:
		}
		waited += tick
		if waited < max(suspectAfter, usualDelay(req.allowance)) {
			continue
		}
		if liveEnded == nil {
			liveEnded = make(chan struct{})
			wg.Go(func() {
				defer close(liveEnded)
				p.pollLivez(ctx, req, &live, enough)
			})
		} else if _, _, notSilent := live.state(); notSilent || p.live.acknowledged(tick) {
			silent = 0
		} else {
			silent += tick
		}
		report(stamp(probeResult{distance: p.ready.distanceNow()}))
	}
}

// check sends the requests of a probe. Its result has no state if the time ran out.
func (p *prober) check(ctx context.Context, req probeRequest) (r probeResult) {
	a, err := p.getReadyz(ctx, req)
	// Until an upstream has named its kind, the proxy's own may be a mere assumption.
	isEtcd := p.kind == Etcd || !req.identify && req.kind == Etcd
	switch {
	case err != nil:
		r.fail(ctx, err, req.id)
	case a.status == http.StatusNotFound && isEtcd:
		p.checkWithoutReadyz(ctx, req.id, &r)
	default:
		r.state, r.detail = explainReadyz(a, req.id, p.ready.to)
	}
	switch kind := cmp.Or(p.kind, req.kind); {
	case r.state == Ready && kind == Etcd:
		p.readCluster(ctx, req, &r, p.etcd.clusterInfo)
	case r.state == Ready:
		p.readObject(ctx, req, &r)
	case r.state == Failing && !r.localFailure && !p.ready.worked && p.speaksOther(ctx, req.id):
		r.state = Wrong
		r.detail = otherProtocol(p.ready.to)
	}
	r.inconclusive = r.state == Denied || r.state == Wrong ||
		r.state == Refused && p.acceptsClients(ctx)
	if r.state == Refused && p.ready.addr != p.etcd.addr {
		r.detail += " used for probes, " + p.ready.addr
	}
	r.kind = p.kind
	r.distance = p.ready.distance
	return r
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

// getReadyz requests /readyz. On each new connection it detects the kind too, because another
// program may have the port by now.
func (p *prober) getReadyz(ctx context.Context, req probeRequest) (response, error) {
	if p.ready.conn == nil || p.ready.id != req.id {
		if err := p.beginSession(ctx, req); err != nil {
			return response{}, err
		}
	}
	path := "/readyz"
	if p.objectReader.works {
		path += "?exclude=etcd&exclude=etcd-readiness" // the read shows that sooner
	}
	opened := p.ready.opened
	a, err := p.ready.get(ctx, req.id, path, responseLimit)
	mayBeReady := a.status == http.StatusOK || a.status == http.StatusNotFound
	if err == nil && p.ready.opened != opened && mayBeReady {
		err = p.beginSession(ctx, req)
	}
	return a, err
}

// beginSession starts afresh with an upstream that may have restarted, and detects its kind.
func (p *prober) beginSession(ctx context.Context, req probeRequest) error {
	p.etcd.close()
	if !req.identify {
		return nil
	}
	a, err := p.ready.get(ctx, req.id, "/version", responseLimit)
	if err != nil {
		return err
	}
	p.kind = cmp.Or(kindOf(a), p.kind)
	if p.kind == Etcd && time.Now().After(p.clusterReader.retryAt) {
		_ = p.etcd.open(req.id) // ahead of readCluster, which gets the error again
	}
	return nil
}

// speaksOther tries the port with TLS if it was probed without, and the reverse. etcd answers the
// wrong protocol only by closing the connection.
func (p *prober) speaksOther(ctx context.Context, id identity) bool {
	ctx, cancel := context.WithTimeout(ctx, max(time.Second, roundtrip.Allowance(p.ready.rtt)))
	defer cancel()
	other := probeConn{to: p.ready.to, addr: p.ready.addr}
	defer other.close()
	other.to.TLS = !other.to.TLS
	_, err := other.get(ctx, identity{cert: id.cert}, "/version", responseLimit)
	return other.worked || isAlert(err)
}

// pollLivez requests /livez again and again, with growing pauses, until enough is closed.
func (p *prober) pollLivez(ctx context.Context, req probeRequest, l *liveness,
	enough <-chan struct{}) {
	// An apiserver's /livez includes etcd. /livez/ping would do, but RBAC denies it to a kubelet,
	// whereas everybody may read /livez, and it is exempt from priority and fairness.
	path := "/livez?exclude=etcd"
	if req.kind == Etcd {
		path = "/livez"
	}
	for pause := liveInterval; ; pause = min(pause*3/2, time.Second) {
		l.begin()
		_, err := p.live.get(ctx, req.id, path, responseLimit)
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
	mu        sync.Mutex
	sentAt    time.Time // zero between two requests
	answered  bool
	slowest   time.Duration
	notSilent bool // the last request was answered, or failed for a reason on this machine
}

func (l *liveness) begin() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.sentAt = time.Now()
}

func (l *liveness) end(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.slowest = max(l.slowest, time.Since(l.sentAt))
	l.sentAt = time.Time{}
	l.answered = l.answered || err == nil
	l.notSilent = err == nil || outOfResources(err)
}

func (l *liveness) state() (answered bool, lag time.Duration, notSilent bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.sentAt.IsZero() {
		return l.answered, l.slowest, l.notSilent
	}
	return l.answered, max(l.slowest, time.Since(l.sentAt)), false
}
