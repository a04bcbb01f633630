package sim

import (
	"math/rand/v2"
	"slices"

	"twok/internal/pair/failover"
)

// The kinds of a reload (P29). The arbiter and the mode are only said to be new, so the invariants
// show whether an agent may forget what it knew at any such moment.
const (
	noReload = iota
	reloadOnLoss
	reloadArbiter
	reloadMode
	reloadKinds
)

// reloadIfDue applies the reload that waits, if the core allows it now.
func (a *agent) reloadIfDue() {
	r := failover.Reload{Params: a.st.P, OldTick: 1, NewTick: 1, Enforced: true,
		NewArbiter: a.reload == reloadArbiter, NewMode: a.reload == reloadMode}
	if a.reload == reloadOnLoss {
		r.Params.StopOnLoss = !r.Params.StopOnLoss
	}
	if a.reload == noReload || !a.st.MayReload(r) {
		return
	}
	a.reload = noReload
	var actions []failover.Action
	a.st, actions = a.st.Reloaded(r)
	a.begin(actions)
}

// withReloads adds many reloads to a schedule.
func withReloads(s schedule, seed uint64, steps int) schedule {
	r := rand.New(rand.NewPCG(seed, 0x2029))
	for range 1 + r.IntN(steps/10) {
		s.events = append(s.events, event{r.IntN(steps), "reload", []int{two(r), 1 + r.IntN(reloadKinds-1)}})
	}
	slices.SortStableFunc(s.events, func(a, b event) int { return a.at - b.at })
	return s
}

// drawReloads is a schedule of any kind, with reloads.
func drawReloads(seed uint64, steps int) schedule {
	switch seed % 3 {
	case 0:
		return withReloads(drawRoutine(seed, steps), seed, steps)
	case 1:
		return withReloads(drawForced(seed, steps, false), seed, steps)
	}
	return withReloads(draw(seed, steps), seed, steps)
}
