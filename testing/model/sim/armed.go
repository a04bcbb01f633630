package sim

import (
	"math/rand/v2"
	"slices"

	"twok/internal/pair/failover"
)

// unseen is what the core is shown of an etcd whose client port refuses the agent.
func (o Off) unseen() failover.EtcdState {
	if o.Blind {
		return failover.EtcdNoLeader
	}
	return failover.EtcdUnobservable
}

func (a *agent) isArmed() bool {
	armed, _ := a.st.Armed()
	return armed
}

// checkAction checks an action that the core has just asked for: an agent that is blind or barred
// stops etcd for no claim, and one that is barred begins no rejoin (P22).
func (a *agent) checkAction(act *failover.Action) {
	st, kind := &a.st, act.Kind
	a.checkPurpose(act)
	a.checkLeftToWork(act)
	if act.For == failover.ToPrefer {
		a.checkTransfer(act)
	}
	if act.For == failover.ToRestartRaft {
		a.checkNoteCameFirst()
	}
	claim := kind == failover.Stop && st.Phase == failover.Stopping && st.Section <= failover.LiveClaim
	stops := claim || kind == failover.Restart
	switch {
	case claim && st.Fallback == failover.FallbackNotSaved && st.Obs.Etcd != failover.EtcdHasLeader:
		// A live claim that was won goes on with a restart, also if etcd hangs (P30).
	case claim && st.Obs.PlannedStop:
		a.s.w.violation("%s begins a claim although it is about to stop (P24)", a.s.name)
	case act.For == failover.ToRestartRaft && st.Obs.Raft != failover.RaftDiffers:
		a.s.w.violation("%s restarts an etcd whose voters were not found to differ", a.s.name)
	case stops && act.For != failover.ToRestartRaft && !st.LacksQuorum():
		a.s.w.violation("%s stops an etcd that was not seen without a leader", a.s.name)
	case (stops || kind == failover.AddLearner) && st.Obs.BarringCheck != "":
		a.s.w.violation("%s asks for %s although a check bars it", a.s.name, kind)
	case kind == failover.AddLearner && st.Obs.StartState != failover.StartAllowed:
		a.s.w.violation("%s begins to rejoin before its etcd was started", a.s.name)
	}
}

// tryTakeover holds a whole pair to its word: a site is lost, the other agent, which is armed,
// stops its etcd for the claim when claim-after is over, and the pair becomes whole again.
func (w *world) tryTakeover(lose int) (end string) {
	lost, a := w.sites[lose], w.sites[1-lose].a
	for range 60 { // pauses and slow streams of the schedule end, and so do the effects of its faults
		w.tick()
	}
	if end, _ := w.endFaults(); end != "whole" {
		return end
	}
	if armed, why := a.st.Armed(); !armed {
		w.violation("%s is not armed in a whole pair: %s", a.s.name, why)
	}
	w.logf("> trial")
	w.powerOff(lost)
	lost.away = true
	p := a.st.P
	due := w.now + int(p.ClaimAfter+2*p.HeadStart+2*p.ElectionTimeout)
	for before := a.own; a.st.Phase != failover.Stopping && !a.locked && a.own == before; {
		w.tick()
		if w.now > due {
			w.violation("%s was armed, and does not take over in time: %s", a.s.name, a.st.Why)
			return "violated"
		}
	}
	for range 40 {
		w.tick()
	}
	end, _ = w.endFaults()
	return end
}

// drawArmed is draw with agents that are blind or barred for a while, and a trial at the end.
func drawArmed(seed uint64, steps int) schedule {
	s := draw(seed, steps)
	r := rand.New(rand.NewPCG(seed, 0xb11d))
	s.events = append(s.events, event{0, "trial", nil})
	for range 1 + r.IntN(4) {
		verb := []string{"blind", "barred"}[two(r)]
		s.events = append(s.events, event{r.IntN(steps), verb, []int{two(r), 1 + r.IntN(120)}})
	}
	slices.SortStableFunc(s.events, func(a, b event) int { return a.at - b.at })
	return s
}
