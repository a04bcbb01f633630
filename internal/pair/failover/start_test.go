package failover

import (
	"testing"

	"twok/arbiter"
)

func TestWhyNotStart(t *testing.T) {
	verdict, optional := Fence{Why: RolledBack}, Fence{Why: StoppedOnLoss, Optional: true}
	waiting := Fence{Why: StartWaits}
	for name, c := range map[string]struct {
		start Start
		want  Reason
	}{
		"a member of a pair":             {Start{}, None},
		"an empty disk":                  {Start{Blank: true, Permit: true}, DiskBlank},
		"a lone member":                  {Start{Lone: true}, StartWaits},
		"the next start of a survivor":   {Start{Lone: true, Serves: true}, StartWaits},
		"with a permit":                  {Start{Lone: true, Permit: true, OnDisk: Overridden}, None},
		"a fenced member":                {Start{Fence: verdict, Permit: true}, RolledBack},
		"a loser":                        {Start{Fence: optional}, None},
		"a loser that would lead alone":  {Start{Fence: optional, Lone: true}, StartWaits},
		"an earlier agent's fence":       {Start{OnDisk: Overridden}, Overridden},
		"while it is checked":            {Start{OnDisk: Overridden, Fence: waiting}, Overridden},
		"beside an etcd that serves":     {Start{OnDisk: Overridden, Serves: true}, None},
		"a survivor that is in a pair":   {Start{OnDisk: StartWaits}, None},
		"its flags have changed, so far": {Start{Fence: waiting}, StartWaits},
	} {
		same(t, name, c.start.WhyNot(), c.want)
	}
}

func TestStartOfAState(t *testing.T) {
	served := func(s *State) { s.Serving, s.Obs.FenceOnDisk = Admitted, Overridden }
	vary(t, representative(Leaderless), func(s State) Reason { return s.Start().WhyNot() }, []variant[Reason]{
		{"a member of a pair", unchanged, None},
		{"a fence that is not on the disk yet", func(s *State) { s.Fence.Why = RolledBack }, RolledBack},
		{"a fence beside an etcd that serves", func(s *State) { served(s); s.Obs.Running = true }, None},
		{"after that etcd has ended", served, Overridden},
	})
}

// stoppedSurvivor is the agent of a survivor whose etcd has ended.
func stoppedSurvivor() State {
	s := representative(Alone)
	s.Obs.SetSilent(EtcdUnreachable)
	s.Obs.Lone = true
	s.Phase = Leaderless
	return s
}

func TestStartCheckIsDue(t *testing.T) {
	checks := func(s State) bool {
		next, _ := ticked(s)
		return next.Section == StartCheck && next.Phase == Stopping && next.SiteAction == Stop
	}
	runs := func(e EtcdState, edit func(*State)) func(*State) {
		return func(s *State) {
			s.Obs = alone()
			s.Obs.Etcd, s.Obs.Lone, s.Obs.Running = e, true, true
			edit(s)
		}
	}
	first := func(s *State) { s.Phase = Starting }
	unasked := func(edit func(*State)) func(*State) {
		return runs(EtcdHasLeader, func(s *State) {
			s.Phase, s.Serving, s.Obs.Founded = Alone, Inherited, true
			s.Rec, s.RecStatus = arbiter.Record{}, Unavailable
			edit(s)
		})
	}
	vary(t, stoppedSurvivor(), checks, []variant[bool]{
		{"a lone member", unchanged, true},
		{"of any version", func(s *State) { s.Obs.Unsupported = true }, true},
		{"a member of a pair", func(s *State) { s.Obs.Lone = false }, false},
		{"which an earlier agent has fenced", func(s *State) { s.Obs.Lone, s.Obs.FenceOnDisk = false, RolledBack }, true},
		{"an empty disk", func(s *State) { s.Obs.Blank = true }, false},
		{"a person has stopped etcd", func(s *State) { s.Obs.StartState = StartStopped }, false},
		{"the agent cannot find etcd's process", func(s *State) { s.Obs.Etcd = EtcdHasLeader }, false},
		{"it has a permit", func(s *State) { s.Permit = true }, false},
		{"and the arbiter has gone", func(s *State) { s.Permit, s.RecStatus = true, Unavailable }, true},
		{"and the record was forgotten", func(s *State) { s.Permit, s.RecStatus = true, Absent }, true},
		{"an old process that an earlier agent has fenced", runs(EtcdUnreachable, func(s *State) {
			s.Phase, s.Obs.Aged, s.Obs.FenceOnDisk = Starting, true, Overridden
		}), true},
		{"which was waived", func(s *State) { s.Permit, s.RecStatus, s.Obs.Waiver = true, Unavailable, WaivedByCommand }, false},
		{"but etcd is starting", runs(EtcdUnreachable, func(s *State) { s.Permit, s.RecStatus = true, Unavailable }), false},
		{"etcd has started unasked", runs(EtcdHasLeader, unchanged), true},
		{"it was not polled yet", runs(EtcdUnknown, first), false},
		{"it hangs, and has served", runs(EtcdUnreachable, func(s *State) { s.Serving = Admitted }), false},
		{"a new agent finds it serving", runs(EtcdHasLeader, first), false},
		{"or cannot see it", runs(EtcdUnobservable, first), false},
		{"or finds it starting", runs(EtcdNoLeader, first), true},
		{"or silent for long", runs(EtcdUnreachable, func(s *State) { first(s); s.Obs.Aged = true }), false},
		{"a new cluster, and no arbiter", unasked(unchanged), true},
		{"which was not asked yet", unasked(func(s *State) { s.RecStatus = Unread }), false},
		{"which has no record", unasked(func(s *State) { s.RecStatus = Absent }), false},
		{"which has answered before", unasked(func(s *State) { s.Rec = recordOf(idA, "mine"); s.Obs.Token.Present = true }), false},
		{"it is in use", unasked(func(s *State) { s.Obs.InUse = true }), false},
		{"it was allowed", unasked(func(s *State) { s.Serving = Admitted }), false},
		{"it has a second member by now", unasked(func(s *State) { s.Obs.Lone, s.Obs.FenceOnDisk = false, Founded }), false},
		{"a survivor, and no arbiter", unasked(func(s *State) { s.Obs.Founded = false }), false},
	})
}

func TestPermitEndsWithItsData(t *testing.T) {
	s := stoppedSurvivor()
	s.Permit = true
	restored := s.Obs
	restored.Founded, restored.Restored = true, true
	next, _ := Step(s, Event{Kind: Tick, Ticks: 1, Obs: restored})
	same(t, "the answer for a restored snapshot", next.Start().WhyNot(), StartWaits)

	keepsPermit := func(before Obs) func(State) bool {
		return func(s State) bool { s.followStart(&before); return s.Permit }
	}
	vary(t, s, keepsPermit(s.Obs), []variant[bool]{
		{"the same data", unchanged, true},
		{"a new cluster", func(s *State) { s.Obs.Founded = true }, false},
		{"a restored snapshot", func(s *State) { s.Obs.Restored = true }, false},
		{"a member of a pair, and no arbiter", func(s *State) { s.Obs.Lone, s.RecStatus = false, Unavailable }, true},
	})
	s.Obs = restored
	vary(t, s, keepsPermit(restored), []variant[bool]{
		{"a permit for the restored snapshot", unchanged, true},
		{"which needed no record", func(s *State) { s.RecStatus = Absent }, true},
	})
}

func TestServing(t *testing.T) {
	base := representative(Leaderless)
	base.Obs.Running = true
	serving := func(s State) Serving { s.followStart(&base.Obs); return s.Serving }
	led := func(voters uint8) func(*State) {
		return func(s *State) { s.Obs.Etcd, s.Obs.Voters.Count = EtcdHasLeader, voters }
	}
	vary(t, base, serving, []variant[Serving]{
		{"a member of a pair", led(2), Admitted},
		{"a learner", led(1), Admitted},
		{"before its member list", led(0), NotServing},
		{"with a permit", func(s *State) { led(0)(s); s.Permit = true }, Admitted},
		{"an old list, and no leader", func(s *State) { s.Obs.Voters.Count = 2 }, NotServing},
		{"a new agent finds it", func(s *State) { led(2)(s); s.Phase = Starting }, Inherited},
		{"and sees it again", func(s *State) { led(2)(s); s.Serving = Inherited }, Inherited},
		{"a new agent finds it silent", func(s *State) { s.Phase, s.Obs.Etcd = Starting, EtcdUnreachable }, NotServing},
	})
}

func TestPermitCoversOneStart(t *testing.T) {
	s := stoppedSurvivor()
	s.Permit = true
	observe := func(edit func(*Obs)) Admission {
		o := s.Obs
		edit(&o)
		s.SiteAction, s.ArbiterAction = ListMembers, ReadRecord // so that no check begins
		s, _ = Step(s, Event{Kind: Tick, Obs: o})
		return s.Admission
	}
	same(t, "a process", observe(func(o *Obs) { o.Running = true }), Admission{Permit: true})
	same(t, "an answer from an earlier one",
		observe(func(o *Obs) { o.Etcd, o.OtherProcess = EtcdNoLeader, true }), Admission{Permit: true})
	same(t, "its own answer",
		observe(func(o *Obs) { o.OtherProcess, o.StartID = false, o.StartID+1 }), Admission{Serving: Admitted})
	same(t, "the next process", observe(func(o *Obs) { o.StartID++ }), Admission{})
	same(t, "a member of a pair, before its list",
		observe(func(o *Obs) { o.Lone, o.Etcd = false, EtcdHasLeader }), Admission{})
	same(t, "with its list",
		observe(func(o *Obs) { o.Voters = obsOf(EtcdHasLeader).Voters }), Admission{Serving: Admitted})

	s = edited(stoppedSurvivor(), func(s *State) { lostToB(s); s.Permit = true })
	s, _ = ticked(s)
	same(t, "a permit after a loss", s.Permit, false)
	s = edited(representative(Alone), func(s *State) { s.Permit = true })
	s, _ = replied(s, Restart, Event{Outcome: Failed})
	same(t, "a permit after a restart that failed", s.Permit, false)
}

func TestWhatGivesAPermit(t *testing.T) {
	permitAfter := func(part func(*machine)) func(State) bool {
		return func(s State) bool { m := machine{s: s}; part(&m); return m.s.Permit }
	}
	permitted := func(s *State) { s.Permit = true }
	vary(t, representative(Deciding), permitAfter(func(m *machine) { m.abortSection(Paused) }), []variant[bool]{
		{"a claim that was refused", unchanged, true},
		{"at a lone member", func(s *State) { s.Obs.Lone = true }, false},
	})
	wrongRaft := edited(representative(Alone), func(s *State) { s.Obs.Raft, s.RecStatus = RaftDiffers, Unavailable })
	barred := func(s *State) { s.Obs.ChecksPending = true }
	vary(t, wrongRaft, permitAfter((*machine).keepRaftRight), []variant[bool]{
		{"a restart for the Raft configuration", unchanged, true},
		{"which is refused", barred, false},
		{"and takes no permit away", func(s *State) { barred(s); permitted(s) }, true},
	})
	s := edited(representative(Alone), permitted)
	same(t, "a fence", permitAfter(func(m *machine) { m.keepDown(Clone) })(s), false)
	s, _ = replied(s, Restart, Event{Outcome: Done})
	same(t, "a restart that has worked", s.Permit, true)

	s, _ = ticked(dueLiveClaim())
	same(t, "a live claim accepts the etcd that runs", s.Serving, Admitted)
}

func TestWaitingEtcd(t *testing.T) {
	base := stoppedSurvivor()
	base.Phase, base.Locked, base.Fence.Why, base.Why = Fenced, true, StartWaits, StartWaits
	base.RecStatus, base.Obs.FenceOnDisk = Unavailable, StartWaits
	waits, starts := ends(Fenced, StartWaits, ReadRecord), ends(Releasing, None, Release)
	timedOut := func(edit func(*State)) func(*State) {
		return func(s *State) { s.Obs.Waiver = WaivedByTimeout; edit(s) }
	}
	vary(t, base, afterTick, []variant[ending]{
		{"without the arbiter", unchanged, waits},
		{"without the locks", func(s *State) { s.Locked = false }, ends(Fenced, StartWaits, Stop, ReadRecord)},
		{"twok allow-start", func(s *State) { s.Obs.Waiver, s.RecStatus = WaivedByCommand, Absent }, starts},
		{"during a stop", func(s *State) { s.Obs.Waiver, s.SiteAction = WaivedByCommand, Stop }, waits},
		{"for a fenced member", func(s *State) { s.Obs.Waiver, s.Obs.FenceOnDisk = WaivedByCommand, Overridden }, waits},
		{"the timeout", timedOut(unchanged), starts},
		{"for a record that is gone", timedOut(func(s *State) { s.RecStatus = Absent }), waits},
		{"for a new cluster", timedOut(func(s *State) { s.Obs.Founded = true }), waits},
		{"for a forced one", timedOut(func(s *State) { s.Obs.ForcesNewCluster = true }), waits},
		{"a person stops etcd", func(s *State) { s.Obs.StartState = StartStopped }, starts},
		{"and the fence is not written", func(s *State) { s.Obs.StartState, s.Obs.FenceOnDisk = StartStopped, None }, waits},
		{"a person replaces the data", func(s *State) { s.Obs.LockLost = true }, starts},
	})
	for name, edit := range map[string]func(*State){
		"a person stops etcd":        func(s *State) { s.Obs.StartState = StartStopped },
		"a person replaces the data": func(s *State) { s.Obs.LockLost = true },
	} {
		s, actions := ticked(edited(base, edit))
		same(t, name, s.Start().WhyNot(), StartWaits)
		same(t, name+": the repair", sole(t, actions).Repair, !s.Obs.LockLost)
	}
	vary(t, base, afterRead, []variant[ending]{
		{"the arbiter is silent", unchanged, ends(Fenced, StartWaits)},
		{"beside an earlier fence", func(s *State) { s.Obs.FenceOnDisk = Overridden }, ends(Fenced, Overridden)},
		{"it answers", func(s *State) { s.RecStatus = Readable }, ends(Fenced, StartWaits, ReadData)},
		{"and names the other member", func(s *State) { s.RecStatus = Readable; lostToB(s) }, ends(Fenced, StartWaits, ReadData)},
		{"before the locks", func(s *State) { s.RecStatus, s.Locked = Readable, false }, ends(Fenced, StartWaits, Stop)},
		{"during a stop", func(s *State) { s.Obs.Lone, s.SiteAction = false, Stop }, ends(Fenced, StartWaits)},
		{"the start was waived", func(s *State) { s.Obs.Waiver = WaivedByCommand }, starts},
		{"but the other member leads alone", func(s *State) {
			s.Obs.Waiver, s.Obs.Outranked = WaivedByCommand, true
		}, ends(Fenced, SplitBrain)},
		{"which waits for a read of the data", func(s *State) {
			s.Obs.Outranked, s.SiteAction = true, ReadData
		}, ends(Fenced, StartWaits)},
	})
	_, actions := reread(edited(base, func(s *State) { s.RecStatus = Readable }))
	same(t, "the entry whose term is read", sole(t, actions).Index, base.Rec.Confirmed.Index)

	base.RecStatus, base.Data = Readable, baseData()
	base.Data.Term, base.Data.Last = 6, arbiter.Position{Index: 110, Term: 6}
	vary(t, base, afterData, []variant[ending]{
		{"the data of the survivor", unchanged, starts},
		{"of an overridden one", lostToB, ends(Fenced, Overridden)},
	})
}

func TestStartCheckReadsTheDataWithoutARecord(t *testing.T) {
	base := representative(Deciding)
	base.Section, base.Obs.Lone, base.RecStatus = StartCheck, true, Absent
	same(t, "the step", afterRead(base), ends(Deciding, None, ReadData))
}

// A lone member's etcd starts only if the record shows that it may (P38).
func TestStartCheck(t *testing.T) {
	whyNotStart := asking((*machine).whyNotStart)
	survivor := representative(Rechecking)
	survivor.Obs.Lone = true
	survivor.Data.Term = 6
	survivor.Data.Last = arbiter.Position{Index: 110, Term: 6}
	rolledBack := func(s *State) { s.Data.Last.Index = s.Rec.Confirmed.Index - 1 }
	vary(t, survivor, whyNotStart, []variant[Reason]{
		{"the survivor", unchanged, None},
		{"its log ends below its confirmation", rolledBack, RolledBack},
		{"the pair was whole since", func(s *State) { s.Rec.WholeGeneration = s.Rec.Generation }, RolledBack},
		{"a copy of its disk has claimed", func(s *State) { s.Rec.ClaimNonce = "copy" }, Clone},
		{"its token is of another record", func(s *State) { s.Tok.RecordID = "other" }, StartWaits},
		{"but its log has this record's", func(s *State) {
			rolledBack(s)
			s.Tok.RecordID, s.Data.Tail.RecordID = "other", s.Rec.ID
		}, None},
		{"the locks are not held", func(s *State) { s.Locked = false }, StartWaits},
		{"the arbiter is silent", func(s *State) { s.RecStatus = Unavailable }, StartWaits},
		{"and etcd has other flags by now", func(s *State) { s.RecStatus, s.Obs.Lone = Unavailable, false }, None},
		{"and an earlier agent's fence", func(s *State) {
			s.RecStatus, s.Obs.Lone, s.Obs.FenceOnDisk = Unavailable, false, RolledBack
		}, StartWaits},
		{"the record is gone", func(s *State) { s.RecStatus = Absent }, StartWaits},
		{"and there is no token", func(s *State) { s.RecStatus, s.Tok = Absent, Token{} }, None},
		{"unreadable data under a fence", func(s *State) { s.Data.Problem, s.Obs.FenceOnDisk = DataUnreadable, Clone }, StartWaits},
		{"but a fence", func(s *State) { s.RecStatus, s.Tok, s.Obs.FenceOnDisk = Absent, Token{}, Overridden }, StartWaits},
		{"and etcd was restored", func(s *State) { s.RecStatus, s.Obs.Founded = Absent, true }, None},
		{"the store was rolled back", func(s *State) { s.HighestGeneration = 9; rolledBack(s) }, None},
		{"after a fence", func(s *State) { s.HighestGeneration, s.Obs.FenceOnDisk = 9, Overridden }, StartWaits},
		{"and etcd forces a new cluster", func(s *State) { s.HighestGeneration, s.Obs.ForcesNewCluster = 9, true }, StartWaits},
		{"the survivor forces a new cluster", func(s *State) { s.Obs.ForcesNewCluster = true }, None},
		{"after the pair was whole", func(s *State) { s.Obs.ForcesNewCluster, s.Rec.WholeGeneration = true, s.Rec.Generation }, StartWaits},
		{"nobody has taken over", func(s *State) { s.Obs.ForcesNewCluster, s.Rec.Survivor = true, arbiter.Member{} }, StartWaits},
		{"the other member was removed by hand", func(s *State) { s.Rec.Survivor = arbiter.Member{} }, None},
		{"the data cannot be read", func(s *State) { rolledBack(s); s.Data.Problem = DataUnreadable }, None},
		{"nor their token", func(s *State) {
			s.Rec.WholeGeneration, s.Data.Problem = s.Rec.Generation, DataUnreadable
		}, None},
		{"a new cluster has got this record", func(s *State) { s.Obs.Founded = true }, None},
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

	vary(t, edited(survivor, lostToB), whyNotStart, []variant[Reason]{
		{"the record names the other member", unchanged, Overridden},
		{"the data cannot be read", func(s *State) { s.Data.Problem = DataUnreadable }, Overridden},
		{"it is of another cluster", func(s *State) { s.Rec.ClusterID++ }, StartWaits},
		{"and there is no token", func(s *State) { s.Rec.ClusterID++; s.Tok = Token{} }, None},
		{"not even if etcd forces a new cluster", func(s *State) {
			s.Rec.ClusterID++
			s.Tok, s.Obs.ForcesNewCluster = Token{}, true
		}, None},
		{"it forces this cluster, without a token", func(s *State) { s.Tok, s.Obs.ForcesNewCluster = Token{}, true }, StartWaits},
		{"etcd has other flags by now", func(s *State) { s.Obs.Lone = false }, None},
		{"the record is gone, and etcd was restored", func(s *State) { s.RecStatus, s.Obs.Founded = Absent, true }, None},
		{"no token, and unreadable data", func(s *State) { s.Tok, s.Data.Problem = Token{}, DataUnreadable }, StartWaits},
		{"the database has a newer token", func(s *State) { s.Tok.Generation = s.Rec.Generation }, None},
		{"it has the token of the whole pair, and the record was raised since", func(s *State) {
			s.Tok.Generation, s.Rec.WholeGeneration = s.Rec.Generation, s.Rec.Generation
			s.Rec.Generation++
		}, None},
		{"the log has one", func(s *State) { s.Data.Tail.Generation = s.Rec.Generation }, None},
		{"etcd has founded a new cluster", foundedAnew, Founded},
		{"that cluster is in use", func(s *State) { foundedAnew(s); s.Obs.InUse = true }, None},
		{"its site is not known", func(s *State) { foundedAnew(s); s.Obs.Cluster++ }, StartWaits},
		{"but it has restored the token", func(s *State) { s.Obs.Founded, s.Obs.Restored = true, true; s.Obs.Cluster++ }, Founded},
		{"no pair has used the record", func(s *State) { foundedAnew(s); s.Rec = baseRecord(); s.Rec.WholeGeneration = 0 }, None},
		{"an order names an empty disk", func(s *State) {
			foundedAnew(s)
			orderFor(s, idA)
			s.Rec.Confirmed.Index, s.Data.Problem = 1, DiskBlank
		}, Founded},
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

// A restore may be the first step of a rollback, so only a cluster on an empty disk rejoins (P23).
func TestRestoredClusterStaysOut(t *testing.T) {
	base := representative(Lost)
	lostToB(&base)
	base.List = List{OK: true, Cluster: clusterID, Voters: Voters{Count: 1, IDs: [2]uint64{idB}}}
	base.Obs.Founded, base.Obs.Restored = true, true
	elsewhere := func(s *State) { s.Obs.Cluster++ } // and at an address that the record lacks
	vary(t, base, func(s State) Reason { return s.facts().refusal(ToRejoin) }, []variant[Reason]{
		{"at a site of the pair", unchanged, Founded},
		{"on an empty disk", func(s *State) { s.Obs.Restored = false }, None},
		{"a member of a restored pair", func(s *State) { s.Obs.Founded = false }, None},
		{"with the pair's token", elsewhere, Founded},
		{"with another token", func(s *State) { elsewhere(s); s.Tok.RecordID = "other" }, RecordForeign},
		{"not restored", func(s *State) { elsewhere(s); s.Obs.Restored = false }, RecordForeign},
	})
}
