package explore

import "twok/internal/pair/failover"

// tickPreferring is a tick at which the leader's agent reads a report with a higher weight (P32).
// A report may be of any age, so it need not be true.
func (w *World) tickPreferring(i int) bool {
	obs := w.obs(i)
	obs.PeerArmed = true
	obs.PeerPreferred = true
	core := &w.Sites[i].S
	core.DiscardedAt = core.Rec.Generation // else the slot depends on a dead field
	free := w.Sites[i].Out[site] == nil
	w.tickWith(i, obs)
	a := w.Sites[i].Out[site]
	return free && a != nil && a.For == failover.ToPrefer // any other result is that of a plain tick
}

// transferByWeight has the leader i hand the leadership to the member id.
func (w *World) transferByWeight(i int, id uint64) bool {
	o := 1 - i
	if !w.meets(i, o) || w.Nodes[o].ID != id {
		return false
	}
	w.replicate(i, o, true)
	return w.elect(o, false)
}

// isHandedOver says whether the other member's list lacks the one that has asked to leave (P24).
func (w *World) isHandedOver(i int) bool {
	n, o := &w.Nodes[i], &w.Nodes[1-i]
	if !w.Rec.HandOver || w.Rec.Leaving != n.ID {
		return false
	}
	c := w.conf(o, o.Applied)
	return c.gone(n.ID)
}

// tickHandedOver is a tick at which the agent has found that out.
func (w *World) tickHandedOver(i int) bool {
	if !w.Link || !w.alive(i) || !w.isHandedOver(i) {
		return false
	}
	obs := w.obs(i)
	obs.HandedOver = true
	w.tickWith(i, obs)
	return true
}

// tickCrashing is a tick at which a learner's etcd counts as crash-looping, so that its rejoin
// begins anew (P13). That may be wrong, and it may be promoted meanwhile.
func (w *World) tickCrashing(i int) bool {
	obs := w.obs(i)
	obs.CrashLoops = true
	w.tickWith(i, obs)
	return true
}

// haltEtcd is the action Halt. Whoever runs that etcd may start it again.
func (w *World) haltEtcd(i int) {
	n := &w.Nodes[i]
	if committed := w.conf(&Node{Log: w.Hist}, len(w.Hist)); committed.voter(n.ID) {
		w.violate("C5", "%s halts a voter (P24)", w.name(i))
	}
	n.Dead = true
	w.halt(i)
}
