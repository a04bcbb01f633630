package observe

import (
	"context"
	"sync"
	"time"

	"go.uber.org/zap"

	etcdapi "twok/internal/etcd/api"
	"twok/internal/pair/failover"
	"twok/internal/pair/statefile"
	"twok/internal/roundtrip"
)

// probeOther asks the other members' peer ports, and learns the version of the etcd there. While no
// port answers, the last known version counts. The probe ends at its timeout, but its requests go
// on, because on a distant or lossy link an answer may be late.
func (p *Poller) probeOther(ctx context.Context, _ int) {
	timeout := p.cfg.probeTimeout()
	if p.idle.active() {
		timeout = min(timeout, IdleTicks*p.cfg.Tick) // then the next probe is due
	}
	var urls []string
	for _, m := range p.stateFile.Site().Other {
		urls = append(urls, m.PeerURLs...)
	}
	answered := make(chan bool, 1)
	p.other.probes.Go(func() { answered <- p.requestOtherVersion(ctx, urls) })
	if !p.idle.active() {
		p.probeLink(ctx, urls)
	}
	peer, late := await(answered, timeout/2)
	if late {
		p.probeLink(ctx, urls) // the version waits for the other member's disk, and this does not
		peer, late = await(answered, timeout/2)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.obs.PeerReachable = peer || late && p.other.mayBeDelayed(time.Now(), timeout)
	p.testQuorum(ctx)
	p.RequestTick()
}

func await(answered <-chan bool, timeout time.Duration) (answer, late bool) {
	select {
	case answer = <-answered:
		return answer, false
	case <-time.After(timeout):
		return false, true
	}
}

// requestOtherVersion asks these peer ports, and records the first answer, however late it comes.
func (p *Poller) requestOtherVersion(ctx context.Context, urls []string) (answered bool) {
	ctx, cancel := context.WithTimeout(ctx, MemberTimeout)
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
	if v := etcdapi.Minor(version); v != 0 && v != p.obs.PeerVersion {
		p.obs.PeerVersion = v
		err := p.stateFile.UpdateSite(func(s *statefile.Site) bool {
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
// link is not taken for a loss. Poller.mu guards it.
type otherMember struct {
	lastContact time.Time
	lastVersion time.Time // the last contact that needed the member's disk
	// readsWork says that the pair has served a read long after the last contact. Then only this agent
	// does not reach the peer port.
	readsWork  bool
	roundTrips roundtrip.Meter
	probes     sync.WaitGroup // the requests in flight
}

func (o *otherMember) observe(asked, now time.Time) {
	o.lastContact = now
	o.lastVersion = now
	o.readsWork = false
	o.roundTrips.Add(now.Sub(asked))
}

// mayBeDelayed says whether a silence is one that the distance explains. A lost packet is repeated
// after two or three round trips.
func (o *otherMember) mayBeDelayed(now time.Time, timeout time.Duration) bool {
	return now.Sub(o.lastContact) < timeout+4*o.roundTrips.RoundTrip()
}

// quorumTimeout is for a call to the local etcd that needs the other member's answer.
func (p *Poller) quorumTimeout() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.cfg.callTimeout() + 3*p.other.roundTrips.RoundTrip()
}

// hasTrouble says whether there is a sign that the pair may not work. p.mu is held.
func (p *Poller) hasTrouble() bool {
	v := &p.vitals
	// The version waits for two syncs at most, and a leader lasts only if each takes less than its
	// election timeout.
	hangs := time.Since(p.other.lastVersion) > 2*p.cfg.Election+IdleTicks*p.cfg.Tick
	return !p.obs.PeerReachable || hangs || v.link.Erratic() ||
		v.elections.Frequent(time.Now(), p.cfg.Election)
}

// testQuorum begins a linearizable read while there are signs of trouble. That distinguishes a
// member that is down from one whose peer port only this agent does not reach (P26). p.mu is held.
func (p *Poller) testQuorum(ctx context.Context) {
	q := &p.vitals.quorum
	inPair := p.obs.Etcd == failover.EtcdHasLeader && p.obs.Voters.Count > 1
	if !inPair || !p.hasTrouble() {
		q.Answered() // a pair that is merely slow has no outage
		return
	}
	q.Asked(time.Now())
	timeout := p.cfg.Election + p.readDelay()
	p.alone(&p.vitals.quorumBusy, func() {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		_, err := p.cfg.Local.MemberList(ctx)
		p.mu.Lock()
		defer p.mu.Unlock()
		if err == nil || etcdapi.Denied(err) {
			q.Answered()
			p.other.readsWork = time.Since(p.other.lastContact) > troubleLasts
		}
	})
}

// readDelay is what the link alone may add to a linearizable read. A follower's read takes two
// round trips, and may wait for an earlier read. p.mu is held.
func (p *Poller) readDelay() time.Duration { return 4 * p.vitals.link.Delay() }

// stalled is Obs.Stalled. p.mu is held.
func (p *Poller) stalled(now time.Time) bool {
	grace := p.cfg.Election/10 + 3*p.other.roundTrips.RoundTrip()
	if p.other.readsWork {
		grace = p.cfg.Election
	}
	return p.vitals.quorum.Stalled(now, max(grace, p.readDelay()), p.cfg.Election)
}

// takeStall returns Obs.Stalled and Obs.StalledBefore. A slow read looks like a stall at first, so
// a stall reaches back only as far as the other member's probes have failed. It reaches back by
// observations, because the clock also runs while the agent is suspended. p.mu is held.
func (p *Poller) takeStall(now time.Time) (stalled bool, before uint32) {
	v := &p.vitals
	stalled = p.stalled(now)
	before = min(v.silentTicks, uint32(v.quorum.Waited(now)/p.cfg.Tick))
	v.silentTicks = 0
	switch {
	case p.obs.PeerReachable || p.other.readsWork:
		return stalled, 0
	case stalled:
		return true, before
	}
	v.silentTicks = before + 1
	return false, 0
}
