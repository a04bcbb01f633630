package failover

import (
	"testing"

	"twok/arbiter"
)

// A list that showed this member as a voter may be older than the loss: its answer came after the
// return had ended. The loss counts all the same. A drain does not count.
func TestHoldDownCountsEveryLossAndNoDrain(t *testing.T) {
	for _, c := range []struct {
		name    string
		listed  Listing
		leaving uint64
		want    uint8
	}{{"a loss", NotListed, 0, 4}, {"an old list", ListedVoter, 0, 4}, {"a drain", NotListed, idA, 3}} {
		s := representative(Following)
		s.RecentLosses, s.LossAge, s.List.Self = 3, 5, c.listed
		s.Rec, s.HighestGeneration = recordOf(idB, "theirs"), 4
		s.Rec.Leaving, s.Rec.Drain = c.leaving, c.leaving != 0
		s, _ = Step(s, tickOf(obsOf(EtcdNoLeader)))
		if s.Phase != Lost || s.RecentLosses != c.want {
			t.Errorf("%s: %s, level %d; want lost, %d", c.name, s.Phase, s.RecentLosses, c.want)
		}
	}
}

// The history distinguishes a drain from a failover, also after the drain has ended. The data of
// the drained member are called drained only if they hold nothing that the pair has given up.
func TestDrainInHistory(t *testing.T) {
	mine, theirs := baseData(), baseData()
	theirs.Member = idB
	whole := NoteWhole(baseRecord(), idA, idB, 90, Stamp{})
	out := DrainClaim(Leave(whole, idA, "", Stamp{}), arbiter.Member{ID: idB}, mine.Last, Stamp{})
	back := Undrain(out, Stamp{})
	for _, c := range []struct {
		name           string
		rec            arbiter.Record
		drain, drained bool // the newest entry; the data of a
	}{
		{"a drain", out, true, true},
		{"after undrain", back, true, true},
		{"the survivor claimed again", Claim(back, theirs, "", Stamp{}), true, true},
		{"a failover", Claim(whole, theirs, "", Stamp{}), false, false},
		{"a failover after it", Claim(NoteWhole(back, idB, idC, 99, Stamp{}), theirs, "", Stamp{}),
			false, false},
		{"forced after it", Force(out, arbiter.Member{ID: idB}, "twok drain", "", Stamp{}), false, false},
	} {
		e, _ := c.rec.Newest()
		if IsDrain(e) != c.drain || leftByDrain(c.rec, mine) != c.drained {
			t.Errorf("%s: a drain: %t, the data are drained: %t",
				c.name, IsDrain(e), leftByDrain(c.rec, mine))
		}
		if leftByDrain(c.rec, theirs) {
			t.Errorf("%s: the survivor's data are called drained", c.name)
		}
	}
}

func TestDrainedOnlyWithTheTokenBeforeTheDrain(t *testing.T) {
	whole := NoteWhole(baseRecord(), idA, idB, 90, Stamp{})
	out := DrainClaim(Leave(whole, idA, "", Stamp{}), arbiter.Member{ID: idB}, baseData().Last, Stamp{})
	older := edited(baseData(), func(d *Data) { d.Token.Generation-- })
	same(t, "an older token", leftByDrain(out, older), false)
	foreign := edited(baseData(), func(d *Data) { d.Token.RecordID = "other" })
	same(t, "another record's", leftByDrain(out, foreign), false)
}

func TestHandOverInHistory(t *testing.T) {
	newest := func(rec arbiter.Record) arbiter.HistoryEntry { e, _ := asDrain(rec).Newest(); return e }
	claimed := Claim(baseRecord(), baseData(), "", Stamp{})
	same(t, "a drain", IsHandOver(newest(claimed)), false)
	claimed.HandOver = true
	same(t, "a hand-over", IsHandOver(newest(claimed)), true)
	same(t, "within a failover", IsDrain(newest(Claim(claimed, baseData(), "", Stamp{}))), false)
	same(t, "an operator of that name", IsHandOver(arbiter.HistoryEntry{Forced: true, By: byHandOver}), false)
}

func TestLastFailover(t *testing.T) {
	var rec arbiter.Record
	for i, by := range []string{"", "", byDrain, byJoin, byHandOver} {
		rec.History[i] = arbiter.HistoryEntry{First: uint64(i + 2), Last: uint64(i + 2), Survivor: idA, By: by}
	}
	same(t, "the last failover", LastFailover(rec), rec.History[1])
}
