package leader

import (
	"context"
	"errors"
	"slices"
	"time"

	etcdapi "twok/internal/etcd/api"
	"twok/internal/roundtrip"
)

// listInterval is how often the member list and the weights are read while nothing happens.
const listInterval = 10 * time.Second

// poller makes Observations. Its methods are for one goroutine.
type poller struct {
	cfg     *Config
	self    *remote
	others  map[uint64]*remote // the voters; one that has left stays until it is not busy
	arrived chan arrival

	list    []etcdapi.Member
	listErr error
	listed  time.Time

	weights    weights
	weightsErr error
}

type arrival struct {
	from *remote
	pollResult
}

func newPoller(cfg *Config) *poller {
	return &poller{
		cfg: cfg, self: &remote{session: session{cfg: cfg, url: cfg.ClientURL, timeout: cfg.Timeout}},
		others: map[uint64]*remote{}, arrived: make(chan arrival),
	}
}

// poll polls every voter whose last poll has ended. It waits for the local member, and for those
// that answered the last time, so a member that is down delays one poll only. With awaitAll it
// waits for everybody.
func (p *poller) poll(ctx context.Context, opts pollOptions, awaitAll bool) (Observation, error) {
	p.collectPolls(nil)
	if p.self.last.ID == 0 { // which of the listed members is the local one?
		p.self.last = p.self.pollClientPort(ctx)
	}
	if opts.probe || p.list == nil || time.Since(p.listed) >= listInterval {
		p.refresh(ctx)
	}
	err := p.syncRemotes()
	awaited := []*remote{p.self}
	p.start(ctx, p.self, pollOptions{metrics: opts.metrics && p.self.last.Leader == p.self.last.ID})
	for _, r := range p.others {
		if r.busy {
			continue
		}
		if awaitAll || r.last.clientErr == nil {
			awaited = append(awaited, r)
		}
		p.start(ctx, r, opts)
	}
	p.collectPolls(awaited)
	return p.observation(), err
}

// roundTrip is the longest one to another voter.
func (p *poller) roundTrip() (longest time.Duration) {
	for _, r := range p.others {
		longest = max(longest, r.meter.RoundTrip())
	}
	return longest
}

// timeout is the same for all members, because the local one too has to ask the others for a login,
// a read or a write.
func (p *poller) timeout() time.Duration {
	return max(p.cfg.Timeout, roundtrip.Allowance(p.roundTrip()))
}

func (p *poller) start(ctx context.Context, r *remote, opts pollOptions) {
	r.busy = true
	r.timeout = r.meter.Timeout(p.timeout())
	last := r.last
	go func() { p.arrived <- arrival{r, r.poll(ctx, opts, last)} }()
}

// collectPolls takes the results that have arrived, and waits for those of awaited.
func (p *poller) collectPolls(awaited []*remote) {
	for {
		var a arrival
		if slices.ContainsFunc(awaited, func(r *remote) bool { return r.busy }) {
			a = <-p.arrived
		} else {
			select {
			case a = <-p.arrived:
			default:
				return
			}
		}
		if a.ID == 0 {
			a.ID = a.from.last.ID
		}
		a.from.busy = false
		a.from.last = a.pollResult
		if a.Answered {
			a.from.meter.Add(a.took)
		} else {
			a.from.meter.Miss()
		}
	}
}

// refresh reads the member list and the weights. Each keeps its last value if it cannot be read.
func (p *poller) refresh(ctx context.Context) {
	limited, cancel := context.WithTimeout(ctx, p.cfg.Timeout)
	defer cancel()
	list, err := p.cfg.Dialer.PeerMembers(limited, p.cfg.PeerURL)
	p.listErr = err
	p.listed = time.Now()
	if err == nil {
		p.list = list
	}
	if p.self.last.Leader != 0 {
		var w weights
		w, p.weightsErr = p.self.readWeights(ctx)
		if p.weightsErr == nil {
			p.weights = w
		}
	}
}

// syncRemotes keeps one remote for each other voter of the list.
func (p *poller) syncRemotes() (err error) {
	self := p.self.last.ID
	for id, r := range p.others {
		current := slices.ContainsFunc(p.list, func(m etcdapi.Member) bool {
			return m.ID == id && id != self && slices.Equal(m.ClientURLs, r.listed.ClientURLs) &&
				slices.Equal(m.PeerURLs, r.listed.PeerURLs)
		})
		if !current && !r.busy {
			err = errors.Join(err, r.close())
			delete(p.others, id)
		}
	}
	for _, m := range p.list {
		if self != 0 && m.ID != self && !m.Learner && p.others[m.ID] == nil {
			p.others[m.ID] = &remote{session: session{cfg: p.cfg}, listed: m}
		}
	}
	return err
}

// resultOf is the result of a member's last poll.
func (p *poller) resultOf(id uint64) pollResult {
	if r := p.others[id]; r != nil {
		return r.last
	}
	if id == p.self.last.ID {
		return p.self.last
	}
	return pollResult{}
}

func (p *poller) observation() Observation {
	obs := Observation{Self: p.self.last.Member, RoundTrip: p.roundTrip()}
	for _, listed := range p.list {
		m := p.resultOf(listed.ID).Member
		m.ID = listed.ID
		m.Name = listed.Name
		m.Learner = listed.Learner
		m.Weight = p.weights.of(m.ID)
		if m.ID == obs.Self.ID {
			obs.Self.Name = m.Name
		}
		obs.Members = append(obs.Members, m)
	}
	return obs
}

// close waits for the polls under way, whose context should have ended.
func (p *poller) close() (err error) {
	all := []*remote{p.self}
	for _, r := range p.others {
		all = append(all, r)
	}
	p.collectPolls(all)
	for _, r := range all {
		err = errors.Join(err, r.close())
	}
	return err
}
