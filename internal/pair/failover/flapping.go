package failover

// Flapping adds up the outages of a pair whose other member comes back only for moments, as an etcd
// in a crash loop does. Each moment with a leader resets the claim's own timers (P26).
type Flapping struct {
	// Downtime grows by each tick in which nothing can be written, and shrinks by each other tick. So
	// it grows only while the pair is down for more than half of the time.
	Downtime uint32
	Outages  uint8 // how many have begun since Downtime was zero, up to Params.FlapThreshold
}

// isOutage says whether etcd runs, and nothing can be written.
func (o *Obs) isOutage() bool {
	return o.Etcd == EtcdNoLeader || o.Etcd == EtcdHasLeader && o.Stalled
}

// after returns the count after so many ticks from the observation last to o. An agent whose own
// etcd was restarted begins anew, so that the member that keeps running claims, not the one that
// crashes.
func (f Flapping) after(last, o *Obs, ticks uint32, p Params) Flapping {
	restarted := o.StartID != last.StartID
	switch {
	case p.FlapThreshold == 0, restarted, o.isLone(), o.Learner, o.Etcd == EtcdUnreachable:
		return Flapping{}
	case o.isOutage():
		if !last.isOutage() {
			f.Outages++
			f.Downtime += f.unnoticed(o)
		}
		f.Outages = min(max(f.Outages, 1), p.FlapThreshold) // a count may begin within an outage
		limit := max(2*(p.ClaimAfter+p.HeadStart), p.longestWait(o))
		f.Downtime = min(f.Downtime+ticks, limit)
	case f.Downtime <= ticks:
		return Flapping{}
	default:
		f.Downtime -= ticks
	}
	return f
}

// unnoticed is what the count lacks because a stall shows only after a read has waited for a while.
// Those ticks were not added, and were even subtracted unless the count had run out.
func (f Flapping) unnoticed(o *Obs) uint32 {
	if f.Downtime == 0 {
		return o.StalledBefore
	}
	return 2 * o.StalledBefore
}

// flaps says whether the outages count together. One or two do not, so that a single short
// partition, with the election after it, is subject to claim-after alone. On a lossy link they do,
// because heartbeats may keep a leader whose appends are stuck.
func (s *State) flaps() bool {
	return s.Outages > 0 && (s.Outages >= s.P.FlapThreshold || s.Obs.LossyLink)
}

// LacksQuorum says whether the local etcd runs and can commit nothing. It notices that only after
// an election timeout or two. So a stall counts too, if the pair flaps, or the other member has
// been silent for half of claim-after (P22).
func (s *State) LacksQuorum() bool {
	suspect := s.flaps() || 2*s.PeerLost >= s.P.ClaimAfter
	return s.Obs.Etcd == EtcdNoLeader || s.Obs.isOutage() && suspect
}

// HasQuorum says whether the local etcd names a leader, and nothing speaks against that.
func (s *State) HasQuorum() bool { return s.Obs.Etcd == EtcdHasLeader && !s.LacksQuorum() }

// flappedFor is the time that counts towards claim-after because the other member flaps.
func (s *State) flappedFor() uint32 {
	if !s.flaps() {
		return 0
	}
	return s.Downtime
}
