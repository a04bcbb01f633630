package sim

import "math/rand/v2"

// This file has members that are sick but alive (P12, P20, P26).

type ailment int

const (
	lossyLink ailment = iota // the link between the members stalls most of the time
	lossyCard                // the same, and the agent at this site sees that its own calls suffer
	starved                  // etcd stands still most of the time
	slowSyncs                // each save takes some ticks, which alone costs no leader
	ailments
)

type sickness struct {
	ailment        ailment
	sickAt, sickTo int
	stalled        bool
	flipsAt        int // the next stall begins then, or this one ends
}

func (s *site) fallSick(a ailment, ticks int) {
	s.sickness = sickness{ailment: a, sickAt: s.w.now, sickTo: s.w.now + ticks}
	if a == slowSyncs {
		s.slowDisk = s.sickTo
	}
}

// holdSickFor sets the hold-down of the running agents, so that a sick learner waits for so long.
func (w *world) holdSickFor(ticks uint32) {
	for _, s := range w.sites[:2] {
		p := &s.a.st.P
		p.HoldFirst = ticks / 8
		p.HoldMax = ticks
		p.HoldWindow = 2 * ticks
	}
}

// suffer begins and ends the stalls. None of them lasts for claim-after.
func (w *world) suffer() {
	for _, s := range w.sites[:2] {
		if s.flipsAt > w.now || s.sickTo <= w.now && !s.stalled {
			continue
		}
		s.stalled = !s.stalled
		s.flipsAt = w.now + 2 + w.r.IntN(2)
		if s.stalled {
			s.flipsAt += w.cfg.election
		}
		switch {
		case s.ailment <= lossyCard:
			w.setCut(0, 1, s.stalled)
			w.setCut(1, 0, s.stalled)
		case s.ailment == starved && s.stalled:
			s.pausedTo = s.flipsAt
		}
	}
}

// shows says whether the site has had an ailment for so long that an agent has measured it.
func (s *site) shows(a ailment) bool {
	w := s.w
	return s.ailment == a && s.sickAt+2*w.cfg.election <= w.now && w.now < s.sickTo && !w.off.Symptoms
}

// symptoms are Obs.Impaired and Obs.LossyLink.
func (s *site) symptoms() (impaired, lossy bool) {
	for _, x := range s.w.sites[:2] {
		lossy = lossy || x.shows(lossyLink) || x.shows(lossyCard)
	}
	return s.shows(lossyCard) || s.shows(starved), lossy
}

// drawSick is a schedule in which one site is sick for a while, or both are.
func drawSick(seed uint64, steps int) schedule {
	r := rand.New(rand.NewPCG(seed, 0x51c))
	s := []func(uint64, int) schedule{draw, drawSwift, drawLive}[r.IntN(3)](seed, steps)
	for range 1 + r.IntN(2) {
		arg := []int{two(r), r.IntN(int(ailments)), 20 + r.IntN(steps)}
		s.events = append(s.events, event{r.IntN(steps / 2), "sick", arg})
	}
	return s.sorted()
}
