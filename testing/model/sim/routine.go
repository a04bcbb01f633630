package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"

	"twok/internal/pair/failover"
)

// routine is what people and service managers do to a site.
type routine struct {
	former []string // the peer URLs that it has left, oldest first

	loopsTo int // until then its etcd dies one tick after each time that it has a leader
	led     int // ticks for which the etcd of such a loop has had one

	foreignTo   int // until then another cluster answers at its address
	foreignList failover.List
}

// peerURLs are those in the flags of the site's etcd.
func (s *site) peerURLs() []string {
	if len(s.former) == 0 {
		return urls[s.i : s.i+1 : s.i+1]
	}
	return []string{fmt.Sprintf("%s.%d", urls[s.i], len(s.former))}
}

// movedIn says whether a member list has this site's member under a URL that the site has left.
func (s *site) movedIn(ms []failover.ConfMember, id uint64) bool {
	return len(s.former) > 0 && slices.ContainsFunc(ms, func(m failover.ConfMember) bool {
		return m.ID == id && slices.Contains(s.former, m.PeerURLs[0])
	})
}

// relocate switches a machine off, and starts it later with another address.
func (w *world) relocate(s *site, down int) {
	w.powerOff(s)
	s.former = append(s.former, s.peerURLs()...)
	s.startAt = w.now + down
	s.a.startAt = w.now + down
}

// crashLoop ends an etcd of a crash loop, which is restarted after one election timeout.
func (s *site) crashLoop() {
	w := s.w
	if s.loopsTo <= w.now || s.n == nil || s.n.lead == 0 {
		return
	}
	s.led++
	if s.led > 1 {
		s.crash(0)
		s.led = 0
		s.startAt = w.now + w.cfg.election
	}
}

// foundCluster switches a site off, and lets a cluster of one member answer there for a while. etcd
// derives IDs from URLs, so that cluster may have the pair's cluster ID.
func (w *world) foundCluster(s *site, lasts int, sameID bool) {
	w.powerOff(s)
	s.away = true
	s.foreignTo = w.now + lasts
	founder := []failover.ConfMember{{ID: 0xf0, PeerURLs: s.peerURLs()}}
	other := w.sites[1-s.i]
	s.foreignList = other.a.list(founder, 0xf0)
	if !sameID {
		s.foreignList.Cluster++
	}
}

// halt is systemctl stop, and a start after so many ticks. The agent keeps running.
func (s *site) halt(ticks int) {
	s.crash(-1)
	s.startAt = s.w.now + ticks
}

// launch is what the service manager tells the agent. An etcd that is due waits for the lock.
func (s *site) launch() failover.StartState {
	switch left := s.startAt - s.w.now; {
	case !s.w.announces || s.n != nil || left <= 0:
		return failover.StartAllowed
	case left <= 4:
		return failover.StartAnnounced
	}
	return failover.StartStopped
}

// drawRoutine is drawHandOvers with crash loops, foreign clusters, new addresses and stopped etcds.
func drawRoutine(seed uint64, steps int) schedule {
	s := drawHandOvers(seed, steps)
	r := rand.New(rand.NewPCG(seed, 0x2077))
	if two(r) == 0 {
		s.events = append(s.events, event{0, "announce", nil})
	}
	for range 1 + r.IntN(4) {
		verb := []string{"loop", "foreign", "relocate", "halt"}[r.IntN(4)]
		e := event{r.IntN(steps), verb, []int{two(r), 1 + r.IntN(80)}}
		if verb == "foreign" {
			e.arg = append(e.arg, two(r))
		}
		s.events = append(s.events, e)
	}
	s.events = slices.DeleteFunc(s.events, func(e event) bool {
		return e.verb == "third" || e.verb == "remove"
	})
	slices.SortStableFunc(s.events, func(a, b event) int { return a.at - b.at })
	return s
}
