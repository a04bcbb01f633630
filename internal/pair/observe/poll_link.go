package observe

import (
	"context"
	"net"
	"net/http/httptrace"
	"sync"
	"time"

	"twok/internal/connect"
	etcdapi "twok/internal/etcd/api"
)

// This file probes the link to the other member, and asks TCP whether a packet was repeated.

// probeLink asks the other member for an answer that needs neither its disk nor its Raft.
func (p *Poller) probeLink(ctx context.Context, urls []string) {
	p.alone(&p.vitals.linkBusy, func() {
		sample, _, err := etcdapi.First(ctx, urls, p.sampleLink)
		p.mu.Lock()
		defer p.mu.Unlock()
		switch now := time.Now(); {
		case err != nil: // a refusal says nothing about the link
		case sample.missed:
			p.vitals.link.Missed(now, sample.repeated)
		default:
			p.vitals.link.Answered(now, sample.took, p.cfg.stall(), sample.repeated)
			p.other.lastContact = now
			p.other.readsWork = false
		}
	})
}

// linkSample leaves out the time for a new connection, which would pass for a stall.
type linkSample struct {
	took             time.Duration
	repeated, missed bool
}

// sampleLink has a timer in place of a deadline, because the end of a request closes the
// connection that has TCP's counters.
func (p *Poller) sampleLink(ctx context.Context, url string) (linkSample, error) {
	p.mu.Lock()
	timeout := MemberTimeout/2 + p.vitals.link.Delay()
	p.mu.Unlock()
	var trace probeTrace
	ctx, cancel := context.WithCancel(httptrace.WithClientTrace(ctx, trace.hooks()))
	defer cancel()
	missed := make(chan linkSample, 1)
	timer := time.AfterFunc(timeout, func() {
		missed <- linkSample{missed: true, repeated: trace.sample().repeated}
		cancel()
	})
	err := p.cfg.Dialer.Probe(ctx, url)
	if !timer.Stop() {
		return <-missed, nil
	}
	return trace.sample(), err
}

// synTimeout is the time after which TCP repeats the first packet of a connection.
const synTimeout = time.Second

// probeTrace follows the connection of one probe.
type probeTrace struct {
	mu               sync.Mutex
	dialed, accepted time.Time // zero: not yet, or the connection was open
	conn             net.Conn
	reused           bool
	sent             time.Time
	before           connect.Packets // zero for a new connection, so that its handshake counts
}

func (t *probeTrace) hooks() *httptrace.ClientTrace {
	return &httptrace.ClientTrace{
		ConnectStart: func(string, string) { t.stamp(&t.dialed) },
		ConnectDone:  func(string, string, error) { t.stamp(&t.accepted) },
		GotConn:      t.gotConn,
	}
}

func (t *probeTrace) stamp(at *time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	*at = time.Now()
}

func (t *probeTrace) gotConn(got httptrace.GotConnInfo) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.conn = got.Conn
	t.sent = time.Now()
	t.reused = got.Reused
	t.before = connect.Packets{}
	if got.Reused {
		t.before = connect.PacketsOf(got.Conn)
	}
}

func (t *probeTrace) sample() linkSample {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case t.conn != nil:
		repeated := wasRepeated(t.before, connect.PacketsOf(t.conn), t.reused)
		return linkSample{took: time.Since(t.sent), repeated: repeated}
	case t.accepted.IsZero():
		return linkSample{repeated: !t.dialed.IsZero() && time.Since(t.dialed) >= synTimeout}
	}
	// The kernel accepts a connection at once, even for an etcd that stands still.
	return linkSample{repeated: t.accepted.Sub(t.dialed) >= synTimeout}
}

// wasRepeated says whether TCP has repeated a packet in a way that suggests a loss. With several
// packets in flight, as in a handshake, it repeats the last one after a few milliseconds if a busy
// etcd does not answer at once. Then only a packet that has not arrived twice counts. Otherwise a
// duplicate counts too, because it means that the answer was lost.
func wasRepeated(before, after connect.Packets, reused bool) bool {
	harmless := before.Repeated
	if !reused || before.InFlight > 0 {
		harmless += after.Duplicates - before.Duplicates
	}
	return after.Repeated > harmless
}
