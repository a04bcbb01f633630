package failover

import (
	"slices"
	"testing"
)

func asks(acts []Action, kind ActionKind) bool {
	return slices.ContainsFunc(acts, func(a Action) bool { return a.Kind == kind })
}

// Whatever keeps a member from being armed keeps its agent from stopping or waking etcd, for the
// same reason.
func TestNotArmedIsNotTouched(t *testing.T) {
	for _, c := range []struct {
		name string
		edit func(*Obs)
		want Reason
	}{
		{"nothing", func(*Obs) {}, None},
		{"NOSPACE", func(o *Obs) { o.Alarm = true }, None},
		{"blind", func(o *Obs) { o.SetSilent(EtcdUnobservable) }, EtcdUnseen},
		{"denied", func(o *Obs) { o.Denied = true }, EtcdAuth},
		{"CORRUPT", func(o *Obs) { o.OtherAlarm = true }, EtcdAlarm},
		{"a check", func(o *Obs) { o.BarringCheck = "exchange" }, Barred},
		{"a version", func(o *Obs) { o.Unsupported = true }, Barred},
	} {
		for _, p := range []Phase{Following, Leading} {
			s := representative(p)
			c.edit(&s.Obs)
			s, _ = Step(s, Event{Kind: Tick, Obs: s.Obs})
			if armed, why := s.Armed(); armed != (c.want == None) || why != c.want || s.Phase != p {
				t.Errorf("%s, %s: %s, armed %t because of %s", c.name, p, s.Phase, armed, why)
			}
		}
		s := representative(Leaderless)
		s.NoLeader, s.PeerLost = 20, 20
		c.edit(&s.Obs)
		s, acts := Step(s, Event{Kind: Tick, Obs: s.Obs})
		if asks(acts, Stop) != (c.want == None) || s.Why != c.want {
			t.Errorf("%s, without a leader: %s/%s, %v", c.name, s.Phase, s.Why, acts)
		}
	}
}

// A member that a check bars does not return either, because a return rewrites its files.
func TestBarredDoesNotRejoin(t *testing.T) {
	for _, o := range []Obs{{BarringCheck: "wal-dir"}, {Unsupported: true}} {
		s := representative(Lost)
		s.Obs.BarringCheck, s.Obs.Unsupported, s.SiteAction = o.BarringCheck, o.Unsupported, ListMembers
		s, acts := Step(s, Event{Kind: Listed, Outcome: Done, List: joinable()})
		if len(acts) > 0 || s.Why != Barred {
			t.Errorf("%+v: %s, %v", o, s.Why, acts)
		}
	}
}

// A new leader's commit index is not known until it has committed an entry, and each new term gets
// a mark of its own.
func TestMarkOfTheNewTerm(t *testing.T) {
	s := representative(Leading)
	s.NoteAge, s.RecordAge, s.DiscardedAt = 0, 0, s.Rec.Generation
	s.Rec.WholeGeneration, s.Rec.WholeMembers = s.Rec.Generation, s.Obs.Voters.IDs
	marks := func(o Obs) (index uint64) {
		var acts []Action
		if s, acts = Step(s, Event{Kind: Tick, Obs: o}); asks(acts, ReadRecord) {
			s, acts = Step(s, Event{Kind: RecordRead, Outcome: Done, Status: Readable, Record: s.Rec, Version: s.RecordVersion})
		}
		for _, a := range acts {
			if a.Kind == Swap {
				return a.Record.MarkIndex
			}
		}
		return 0
	}
	o := s.Obs
	if got := marks(o); got != 0 {
		t.Errorf("a mark of %d that is not due", got)
	}
	o.Term, o.Commit = o.Term+1, 0
	if marks(o); s.ArbiterAction == Swap {
		t.Error("a mark before the new term's first commit")
	}
	o.Commit = 77
	if got := marks(o); got != 77 {
		t.Errorf("the mark is %d after the new term's first commit", got)
	}
}

// What is a cluster that etcd founded in the place of a member, and what is not.
func TestFounded(t *testing.T) {
	const here = "http://a"
	for _, c := range []struct {
		name   string
		edit   func(*State)
		fenced bool
	}{
		{"the record lists the site", func(*State) {}, true},
		{"the cluster ID is the record's", func(s *State) { s.Rec.Peers, s.Obs.Cluster = "", s.Rec.ClusterID }, true},
		{"before the other member's claim", func(s *State) {
			s.Rec.Survivor.ID, s.Rec.Confirmed.Index, s.Rec.WholeGeneration = 0, 0, s.Rec.Generation
		}, true},
		{"another cluster, with a wrong arbiter URL", func(s *State) { s.Rec.Peers = "http://ab http://b" }, false},
		{"data that had other members, or a token", func(s *State) { s.Obs.Founded = false }, false},
		{"a cluster that is in use", func(s *State) { s.Obs.InUse = true }, false},
		{"a record that was just made for it", func(s *State) {
			s.Rec.Survivor.ID, s.Rec.Confirmed.Index, s.Rec.WholeGeneration = s.Obs.Member, 0, 0
		}, false},
	} {
		s := representative(Alone)
		s.Obs.Founded, s.Obs.LocalPeerURL, s.Obs.Token, s.Obs.Cluster = true, here, Token{}, s.Rec.ClusterID+1
		s.Rec.Peers, s.Rec.Survivor.ID = here+" http://b", idB
		c.edit(&s)
		s, acts := Step(s, Event{Kind: Tick, Obs: s.Obs})
		if (s.Phase == Fenced && s.Why == Founded) != c.fenced || asks(acts, Stop) != c.fenced {
			t.Errorf("%s: %s/%s, %v", c.name, s.Phase, s.Why, acts)
		}
		if !c.fenced {
			continue
		}
		s, _ = Step(s, Event{Kind: Stopped, Outcome: Done})
		s.ArbiterAction = ReadRecord
		if _, acts = Step(s, Event{Kind: RecordRead, Outcome: Done, Status: Absent}); !asks(acts, Release) {
			t.Errorf("%s: etcd stays down although the record was ended", c.name)
		}
	}
}

func TestEvictionAndRepair(t *testing.T) {
	same(t, "an eviction touches etcd", Evict.Touches(), true)
	same(t, "the reply to a repair", RepairRaft.Reply(), RaftRepaired)
}
