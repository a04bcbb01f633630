package failover

import (
	"slices"
	"testing"
)

// At which ticks the leader's agent transfers by weight, if its etcd goes on leading (P32).
func TestTransfersByWeight(t *testing.T) {
	for _, c := range []struct {
		name  string
		ticks uint32 // of each event
		edit  func(o *Obs, event int)
		want  []int
	}{
		{"after return-after, and then again", 1, func(*Obs, int) {}, []int{20, 40}},
		{"a tick without a number is one", 0, func(*Obs, int) {}, []int{20, 40}},
		{"several ticks at once", 2, func(*Obs, int) {}, []int{10, 20, 30, 40}},
		{"the other is unarmed once", 1, func(o *Obs, n int) { o.PeerArmed = n != 5 }, []int{25, 45}},
		{"this one is unarmed once", 1, func(o *Obs, n int) { o.OtherAlarm = n == 5 }, []int{25, 45}},
		{"the weight comes late", 1, func(o *Obs, n int) { o.PeerPreferred = n >= 30 }, []int{30}},
		{"no higher weight", 1, func(o *Obs, _ int) { o.PeerPreferred = false }, nil},
		{"the other member leads", 1, func(o *Obs, _ int) { o.Leader = idB }, nil},
		{"it has led until a moment ago", 1, func(o *Obs, n int) {
			if n < 10 {
				o.Leader = idB
			}
		}, []int{29, 49}},
		{"two versions", 1, func(o *Obs, _ int) { o.PeerVersion = v37 }, nil},
		{"two versions for a while", 1, func(o *Obs, n int) {
			if n < 10 {
				o.PeerVersion = v37
			}
		}, []int{29, 49}},
	} {
		s := representative(Leading)
		s.DiscardedAt = s.Rec.Generation
		var got []int
		for n := 1; n < 50; n++ {
			o := obsOf(EtcdHasLeader)
			o.PeerVersion = v36
			o.PeerArmed = true
			o.PeerPreferred = true
			c.edit(&o, n)
			var acts []Action
			s, acts = Step(s, Event{Kind: Tick, Ticks: c.ticks, Obs: o})
			if a := asked(acts, TransferLeadership); a.Kind != NoAction {
				same(t, c.name, a, Action{Kind: TransferLeadership, For: ToPrefer, ID: idB})
				got = append(got, n)
				s, _ = Step(s, Event{Kind: MemberChanged, Outcome: Failed})
			}
			if s.BothArmed > s.P.ReturnAfter {
				t.Fatalf("%s: the timer has reached %d", c.name, s.BothArmed)
			}
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: transfers at %v, want %v", c.name, got, c.want)
		}
	}
}

// A transfer that finds the slot taken does not begin its wait anew.
func TestTransferWaitsForTheSlot(t *testing.T) {
	s := representative(Leading)
	s.DiscardedAt = s.Rec.Generation
	s.BothArmed = s.P.ReturnAfter
	s.SiteAction = DiscardOldWALs
	s.Obs.PeerVersion = v36
	s.Obs.PeerArmed = true
	s.Obs.PeerPreferred = true
	s, acts := Step(s, tickOf(s.Obs))
	same(t, "beside another action", asks(acts, TransferLeadership), false)
	s, _ = Step(s, Event{Kind: OldWALsDiscarded, Outcome: Done})
	_, acts = Step(s, tickOf(s.Obs))
	same(t, "after it", asks(acts, TransferLeadership), true)
}
