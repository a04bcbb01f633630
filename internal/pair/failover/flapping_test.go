package failover

import "testing"

// Rules: P26.
func TestOutagesAreCounted(t *testing.T) {
	serves, down := obsOf(EtcdHasLeader), obsOf(EtcdNoLeader)
	stalled := edited(serves, func(o *Obs) { o.Stalled = true })
	unseen := edited(obsOf(EtcdUnobservable), func(o *Obs) { o.Stalled = true })
	learner := edited(down, func(o *Obs) { o.Learner = true })
	for name, c := range map[string]struct {
		last, now Obs
		ticks     uint32
		threshold uint8
		want      Flapping
	}{
		"the leader is lost":            {serves, down, 1, 3, Flapping{Downtime: 6, Outages: 3}},
		"the pair stalls":               {serves, stalled, 1, 3, Flapping{Downtime: 6, Outages: 3}},
		"the outage goes on":            {stalled, down, 2, 3, Flapping{Downtime: 7, Outages: 2}},
		"the count ends at a threshold": {serves, down, 1, 1, Flapping{Downtime: 6, Outages: 1}},
		"the count is turned off":       {serves, down, 1, 0, Flapping{}},
		"the pair serves":               {down, serves, 4, 3, Flapping{Downtime: 1, Outages: 2}},
		"it has served for as long":     {down, serves, 5, 3, Flapping{}},
		"it has served for longer":      {down, serves, 6, 3, Flapping{}},
		"etcd cannot be seen":           {serves, unseen, 1, 3, Flapping{Downtime: 4, Outages: 2}},
		"this member leads alone":       {down, alone(), 1, 3, Flapping{}},
		"it is a learner":               {down, learner, 1, 3, Flapping{}},
		"its own etcd is down":          {down, obsOf(EtcdUnreachable), 1, 3, Flapping{}},
	} {
		p := edited(testParams, func(p *Params) { p.FlapThreshold = c.threshold })
		same(t, name, Flapping{Downtime: 5, Outages: 2}.after(&c.last, &c.now, c.ticks, p), c.want)
	}
}

// The count is the same as if the stall had been seen from its beginning.
func TestStallCountsFromItsBeginning(t *testing.T) {
	serves := obsOf(EtcdHasLeader)
	stalled := edited(serves, func(o *Obs) { o.Stalled = true })
	late := edited(stalled, func(o *Obs) { o.StalledBefore = 3 })
	for _, before := range []Flapping{{}, {Downtime: 4, Outages: 1}, {Downtime: 9, Outages: 2}} {
		got := before.after(&serves, &serves, 3, testParams).after(&serves, &late, 1, testParams)
		same(t, "seen at its fourth tick", got, before.after(&serves, &stalled, 4, testParams))
		same(t, "within an outage", before.after(&stalled, &late, 1, testParams),
			before.after(&stalled, &stalled, 1, testParams))
	}
}

// A long outage is forgotten after twice claim-after and the head start. But the count must reach
// the longest wait of a claim.
func TestDowntimeIsBounded(t *testing.T) {
	for name, c := range map[string]struct {
		obs  Obs
		want uint32
	}{
		"a sound member":  {Obs{Etcd: EtcdNoLeader}, 28},
		"an impaired one": {Obs{Etcd: EtcdNoLeader, Impaired: true}, 28},
		"a slow arbiter":  {Obs{Etcd: EtcdNoLeader, ArbiterDelay: 20}, 38},
	} {
		same(t, name, Flapping{}.after(&c.obs, &c.obs, 1000, testParams).Downtime, c.want)
	}
}

// From the third outage on, or the first on a lossy link, a stall is the lack of a quorum, and the
// downtime counts towards a claim (P26).
func TestStallOfAFlappingPair(t *testing.T) {
	for name, c := range map[string]struct {
		obs     Obs
		outages uint8
		lacks   bool
		counted uint32
	}{
		"the second stall":          {Obs{Etcd: EtcdHasLeader, Stalled: true}, 2, false, 0},
		"the third":                 {Obs{Etcd: EtcdHasLeader, Stalled: true}, 3, true, 7},
		"between two stalls":        {Obs{Etcd: EtcdHasLeader}, 3, false, 7},
		"etcd cannot be seen":       {Obs{Etcd: EtcdUnobservable, Stalled: true}, 3, false, 7},
		"the first on a lossy link": {Obs{Etcd: EtcdHasLeader, Stalled: true, LossyLink: true}, 1, true, 7},
		"one that is not counted":   {Obs{Etcd: EtcdHasLeader, Stalled: true, LossyLink: true}, 0, false, 0},
		"no leader":                 {Obs{Etcd: EtcdNoLeader}, 1, true, 0},
	} {
		s := State{P: testParams, View: View{Obs: c.obs}, Flapping: Flapping{Downtime: 7, Outages: c.outages}}
		same(t, name+": lacks a quorum", s.LacksQuorum(), c.lacks)
		same(t, name+": the time that counts", s.flappedFor(), c.counted)
	}
}

// A claim does not wait until etcd notices that its leader is gone. Rules: P22.
func TestStallBesideASilentMember(t *testing.T) {
	s := State{P: testParams, View: View{Obs: Obs{Etcd: EtcdHasLeader, Stalled: true}}}
	s.PeerLost = testParams.ClaimAfter / 2
	vary(t, s, func(s State) bool { return s.LacksQuorum() }, []variant[bool]{
		{"silent for half of claim-after", unchanged, true},
		{"for less", func(s *State) { s.PeerLost-- }, false},
		{"the pair works all the same", func(s *State) { s.Obs.Stalled = false }, false},
	})
}

// A short claim-after concerns only a member that is silent. Rules: P20.
func TestHealedPairHasItsTime(t *testing.T) {
	s := representative(Leaderless)
	s.P.HealTime = 3 * s.P.ClaimAfter
	s.PeerLost, s.NoLeader = 0, s.P.HealTime+s.P.HeadStart-1
	vary(t, s, asking(func(m *machine) bool { return m.claimIsDue(0) }), []variant[bool]{
		{"the other member answers", unchanged, false},
		{"that time is over", func(s *State) { s.NoLeader++ }, true},
		{"it is silent", func(s *State) { s.PeerLost = s.P.ClaimAfter }, true},
	})
	m := machine{s: s}
	same(t, "the head start still orders the agents", m.outageWait(1), m.outageWait(0)+s.P.HeadStart)
}
