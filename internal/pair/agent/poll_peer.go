package agent

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	etcdapi "twok/internal/etcd/api"
	"twok/internal/pair/failover"
	"twok/internal/roundtrip"
)

// probeOther asks the other members' peer ports, and learns the version of the etcd there. While no
// port answers, the last known version counts. The probe ends at its timeout, but its requests go
// on, because on a distant or lossy link an answer may be late.
func (p *poller) probeOther(ctx context.Context, _ int) {
	timeout := p.cfg.probeTimeout()
	if p.idle.active() {
		timeout = min(timeout, idleTicks*p.cfg.Tick) // then the next probe is due
	}
	var urls []string
	for _, m := range p.stateFile.site().Other {
		urls = append(urls, m.PeerURLs...)
	}
	answered := make(chan bool, 1)
	p.other.probes.Go(func() { answered <- p.requestOtherVersion(ctx, urls) })
	late := false
	peer := false
	select {
	case peer = <-answered:
	case <-time.After(timeout):
		late = true
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.obs.PeerReachable = peer || late && p.other.mayBeDelayed(time.Now(), timeout)
	if !p.obs.PeerReachable && p.obs.Etcd == failover.EtcdHasLeader && p.obs.Voters.Count > 1 {
		p.readQuorum(ctx)
	}
	p.idle.requestTick()
}

// requestOtherVersion asks these peer ports, and records the first answer, however late it comes.
func (p *poller) requestOtherVersion(ctx context.Context, urls []string) (answered bool) {
	ctx, cancel := context.WithTimeout(ctx, memberTimeout)
	defer cancel()
	asked := time.Now()
	version, _, err := etcdapi.First(ctx, urls, p.cfg.Dialer.ServerVersion)
	if err != nil {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.other.observe(asked, time.Now())
	p.obs.PeerReachable = true
	p.contact = true
	p.quorum.reset()
	if v := etcdapi.Minor(version); v != 0 && v != p.obs.PeerVersion {
		p.obs.PeerVersion = v
		err := p.stateFile.updateSite(func(s *siteInfo) bool {
			s.OtherVersion = v
			return true
		})
		if err != nil {
			p.log.Warn("the other member's version could not be stored", zap.Error(err))
		}
	}
	return true
}

// otherMember is how the other member's peer port has answered, so that a late answer on a distant
// link is not taken for a loss. poller.mu guards it.
type otherMember struct {
	lastContact time.Time
	roundTrips  roundtrip.Meter
	probes      sync.WaitGroup // the requests in flight
}

func (o *otherMember) observe(asked, now time.Time) {
	o.lastContact = now
	o.roundTrips.Add(now.Sub(asked))
}

// mayBeDelayed says whether a silence is one that the distance explains. A lost packet is repeated
// after two or three round trips.
func (o *otherMember) mayBeDelayed(now time.Time, timeout time.Duration) bool {
	return now.Sub(o.lastContact) < timeout+4*o.roundTrips.RoundTrip()
}

// quorumTimeout is for a call to the local etcd that needs the other member's answer.
func (p *poller) quorumTimeout() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.cfg.callTimeout() + 3*p.other.roundTrips.RoundTrip()
}

// quorumRead distinguishes a member that is down from one whose peer port only this agent does not
// reach. etcd names a leader for an election timeout or two in both cases (P26).
type quorumRead struct {
	confirmed atomic.Bool // the last read since that port fell silent has succeeded
	busy      atomic.Bool
	next      time.Time // no read begins before then
	reads     sync.WaitGroup
}

func (q *quorumRead) reset() {
	q.confirmed.Store(false)
	q.next = time.Time{}
}

// readQuorum begins a linearizable read, at most once in each election timeout.
func (p *poller) readQuorum(ctx context.Context) {
	q := &p.quorum
	if time.Now().Before(q.next) || q.busy.Swap(true) {
		return
	}
	q.next = time.Now().Add(p.cfg.Election)
	q.reads.Go(func() {
		defer q.busy.Store(false)
		ctx, cancel := context.WithTimeout(ctx, p.cfg.Election)
		defer cancel()
		_, err := p.local.MemberList(ctx)
		q.confirmed.Store(err == nil)
	})
}
