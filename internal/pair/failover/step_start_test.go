package failover

import (
	"testing"

	"twok/arbiter"
)

func TestStartCheckHoldsBackAnyEtcd(t *testing.T) {
	s := representative(Leaderless)
	s.Obs.AwaitsRecord, s.Obs.Unsupported = true, true
	same(t, "the step", afterTick(s), ends(Stopping, None, Stop))
}

// A lone member's etcd is kept down only if it is certain that it must not serve (P16).
func TestStartCheck(t *testing.T) {
	whyOutdated := asking((*machine).whyOutdated)
	survivor := representative(Rechecking)
	survivor.Data.Term = 6
	survivor.Data.Last = arbiter.Position{Index: 110, Term: 6}
	rolledBack := func(s *State) { s.Data.Last.Index = s.Rec.Confirmed.Index - 1 }
	vary(t, survivor, whyOutdated, []variant[Reason]{
		{"the survivor", unchanged, None},
		{"its log ends below its confirmation", rolledBack, RolledBack},
		{"the pair was whole since", func(s *State) { s.Rec.WholeGeneration = s.Rec.Generation }, RolledBack},
		{"a copy of its disk has claimed", func(s *State) { s.Rec.ClaimNonce = "copy" }, Clone},
		{"its token is of another record", func(s *State) { rolledBack(s); s.Tok.RecordID = "other" }, None},
		{"the other member leads alone too", func(s *State) { s.Obs.Outranked = true }, SplitBrain},
		{"but an order names this one", func(s *State) { s.Obs.Outranked = true; orderFor(s, idA) }, None},
		{"or the data that it has replaced", func(s *State) {
			s.Obs.Outranked, s.ReplacedID = true, idC
			orderFor(s, idC)
		}, None},
		{"or its forced claim is not confirmed", func(s *State) {
			s.Obs.Outranked = true
			s.Rec = ForcedClaim(s.Rec, s.Data, idC, Stamp{})
		}, None},
	})

	vary(t, edited(survivor, lostToB), whyOutdated, []variant[Reason]{
		{"the record names the other member", unchanged, Overridden},
		{"the data cannot be read", func(s *State) { s.Data.Problem = WALUnreadable }, None},
		{"the record cannot be read", func(s *State) { s.RecStatus = Unavailable }, None},
		{"it is of another cluster", func(s *State) { s.Rec.ClusterID++ }, None},
		{"the database has a newer token", func(s *State) { s.Data.Token.Generation = s.Rec.Generation }, None},
		{"the log has one", func(s *State) { s.Data.Tail.Generation = s.Rec.Generation }, None},
		{"etcd has founded a new cluster", foundedAnew, Founded},
		{"that cluster is in use", func(s *State) { foundedAnew(s); s.Obs.InUse = true }, None},
	})
}

func TestNewClusterIsFenced(t *testing.T) {
	base := representative(Alone)
	lostToB(&base)
	foundedAnew(&base)
	vary(t, base, asking((*machine).fenceIfFounded), []variant[bool]{
		{"the record names the other member", unchanged, true},
		{"which has not confirmed yet", func(s *State) { s.Rec.Confirmed = arbiter.Position{} }, true},
		{"the record cannot be read", func(s *State) { s.RecStatus = Unavailable }, false},
	})

	// The first member of a pair has founded its cluster too.
	first := View{Rec: Create("rec", clusterID, Stamp{}), Obs: alone()}
	first.Obs.Founded, first.Obs.InUse = true, true
	same(t, "no pair has used the record", first.foundedInUse(), false)
}
