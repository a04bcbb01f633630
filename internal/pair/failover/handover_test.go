package failover

import (
	"testing"

	"twok/arbiter"
)

// Each clause of the rule by which a drained member keeps a log that holds its own removal (P13).
func TestKeepLogAfterDrain(t *testing.T) {
	const self, survivor = 0xa, 0xb
	for name, c := range map[string]struct {
		edit func(*arbiter.Record, *Data)
		keep bool
	}{
		"it has applied its removal": {func(*arbiter.Record, *Data) {}, true},
		"it has not got its removal": {func(_ *arbiter.Record, d *Data) {
			d.Confs.AnyAlone, d.Confs.Last = false, true
		}, true},
		"no token":               {func(_ *arbiter.Record, d *Data) { d.Token.Present = false }, false},
		"a bad token":            {func(_ *arbiter.Record, d *Data) { d.Token.Bad = true }, false},
		"another record's token": {func(_ *arbiter.Record, d *Data) { d.Token.RecordID = "x" }, false},
		"an older token":         {func(_ *arbiter.Record, d *Data) { d.Token.Generation-- }, false},
		"a run of claims":        {func(r *arbiter.Record, _ *Data) { r.History[0].First-- }, false},
		"a forced claim":         {func(r *arbiter.Record, _ *Data) { r.History[0].Forced = true }, false},
		"a claim with an append": {func(r *arbiter.Record, _ *Data) { r.Fork.Term++ }, false},
		"a claim without a fork": {func(r *arbiter.Record, _ *Data) {
			r.Fork, r.ClaimEnd = arbiter.Position{}, arbiter.Position{}
		}, false},
		"a third voter":           {func(_ *arbiter.Record, d *Data) { d.Confs.Others = 2 }, false},
		"another member survives": {func(_ *arbiter.Record, d *Data) { d.Confs.Other = 0xc }, false},
		"it was alone itself":     {func(_ *arbiter.Record, d *Data) { d.Confs.Last = true }, false},
		"it has committed what the survivor confirmed": {
			func(r *arbiter.Record, d *Data) { r.Confirmed.Index = d.Commit }, false},
	} {
		rec := Create("rec", 7, Stamp{})
		rec.Generation = 3
		rec = DrainClaim(rec, arbiter.Member{ID: survivor}, arbiter.Position{Index: 10, Term: 2}, Stamp{})
		rec = Confirm(rec, arbiter.Position{Index: 21, Term: 2}, Stamp{})
		d := Data{Member: self, Commit: 20, Applied: 20, Last: arbiter.Position{Index: 20, Term: 2},
			Token: Token{Present: true, RecordID: "rec", Generation: 3},
			Confs: Confs{Others: 1, Other: survivor, AnyAlone: true}}
		c.edit(&rec, &d)
		if why := KeepLog(rec, d); (why == None) != c.keep {
			t.Errorf("%s: %s", name, why)
		}
	}
}

// When a claim is due, in ticks, with an election timeout of 10 and a head start of 2.
func TestClaimIsDue(t *testing.T) {
	for name, c := range map[string]struct {
		claimAfter, headStarts, lag uint32
		peerLost, noLeader          uint32 // it is due then, and not a tick before
	}{
		"the former leader":                 {50, 0, 4, 50, 10},
		"the follower, with a slow arbiter": {50, 1, 4, 56, 10},
		"a third of claim-after":            {20, 0, 0, 20, 6},
		"less than an election timeout":     {6, 1, 0, 8, 2},
		"an election has two timeouts":      {10, 0, 0, 0, 22},
	} {
		due := func(peerLost, noLeader uint32) bool {
			m := machine{s: State{P: Params{ClaimAfter: c.claimAfter, HeadStart: 2, ElectionTimeout: 10}}}
			m.s.PeerLost, m.s.NoLeader, m.s.Obs.ArbiterDelay = peerLost, noLeader, c.lag
			return m.claimIsDue(c.headStarts)
		}
		if !due(c.peerLost, c.noLeader) || c.peerLost > 0 && due(c.peerLost-1, c.noLeader) ||
			c.noLeader > 0 && due(c.peerLost, c.noLeader-1) {
			t.Errorf("%s: not due at exactly %d and %d", name, c.peerLost, c.noLeader)
		}
	}
}

// A member that is about to stop begins no claim, however long the other one is away (P24).
func TestNoClaimBeforePlannedStop(t *testing.T) {
	for _, planned := range []bool{false, true} {
		ticks := stalls(100, 0, 1, func(o *Obs, _ int) {
			o.SetSilent(EtcdNoLeader)
			o.PlannedStop = planned
		})
		same(t, "a claim", ticks != 0, !planned)
	}
}

// Nor does it begin the other member's drain. One that it has claimed is finished.
func TestNoDrainBeforePlannedStop(t *testing.T) {
	for _, c := range []struct{ planned, claimed, want bool }{
		{false, false, true}, {true, false, false}, {true, true, true},
	} {
		m := machine{s: representative(Leading)}
		m.s.Rec = recordOf(idA, "mine")
		m.s.Rec.Leaving = idB
		m.s.Rec.Drain = c.claimed
		m.s.Obs.PlannedStop = c.planned
		if got := m.drain(); got != c.want {
			t.Errorf("%+v: the drain goes on: %v", c, got)
		}
	}
}
