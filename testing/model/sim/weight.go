package sim

import (
	"math/rand/v2"

	"twok/internal/pair/failover"
)

// report is what an agent has last written into etcd (P32). It outlasts the agent.
type report struct {
	armed  bool
	why    failover.Reason
	weight int
	// generation is that of the record, as long as this member is in the pair or named by it.
	generation uint64
}

// exchangeReports writes this agent's report, and reads the other one's while this member leads.
func (a *agent) exchangeReports(o *failover.Obs) {
	w, s := a.s.w, a.s
	n := w.client(s.i, s.i)
	if n == nil || n.lead == 0 {
		return
	}
	armed, why := a.st.Armed()
	s.report = report{armed: armed, why: why, weight: s.weight, generation: s.report.generation}
	if a.st.Phase.InPair() || a.st.Rec.Survivor.ID == n.id {
		s.report.generation = a.st.Rec.Generation
	}
	if other := w.sites[1-s.i].report; n.leads {
		o.PeerArmed = other.armed
		o.PeerPreferred = other.weight > s.weight
		o.PeerWhy = other.why
	}
}

// checkTransfer checks that a transfer by weight goes to a voter with a higher weight, and follows
// the last one by return-after at least.
func (a *agent) checkTransfer(act *failover.Action) {
	w, other := a.s.w, a.s.w.sites[1-a.s.i]
	if other.report.weight <= a.s.weight || act.ID == a.s.disk.id {
		w.violation("%s gives the leadership to %x, which is not preferred", a.s.name, act.ID)
	}
	if since := a.ticks - a.transferredAt; since < a.st.P.ReturnAfter {
		w.violation("%s transfers by weight after %d ticks", a.s.name, since)
	}
	a.transferredAt = a.ticks
	w.tally.Transfers++
}

// drawWeights is a schedule in which one site is preferred, and later perhaps the other one.
func drawWeights(seed uint64, steps int) schedule {
	s := []func(uint64, int) schedule{draw, drawHandOvers, drawDrains, drawLive}[seed%4](seed, steps)
	r := rand.New(rand.NewPCG(seed, 0x2032))
	s.events = append(s.events, event{0, "weight", []int{two(r), 1}})
	for weight := range r.IntN(3) {
		s.events = append(s.events, event{r.IntN(steps), "weight", []int{two(r), 2 + weight}})
	}
	if seed%4 == 1 {
		// A hand-over needs an armed member, and the time to complete before the other trouble.
		const quiet = 60
		for i := range s.events {
			s.events[i].at += quiet
		}
		s.steps += quiet
		s.events = append(s.events, event{quiet / 2, "handover", []int{two(r), 10}})
	}
	return s.sorted()
}
