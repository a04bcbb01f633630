package failover

import (
	"slices"
	"testing"

	"twok/arbiter"
)

const candidate = 0xca

// liveRun is a live claim of member A on baseData, step by step.
type liveRun struct {
	State
	actions []Action // of the last step
}

func (r *liveRun) step(e Event) {
	e.Stamp = Stamp{Nonce: "mine"}
	e.FreshID = candidate
	r.State, r.actions = Step(r.State, e)
}

func (r *liveRun) tick() { r.step(Event{Kind: Tick, Obs: r.Obs}) }

func (r *liveRun) read(rec arbiter.Record, version string) {
	r.step(Event{Kind: RecordRead, Outcome: Done, Status: Readable, Record: rec, Version: arbiter.At(version)})
}

func (r *liveRun) saved(state RaftState) {
	r.step(Event{Kind: MessageSaved, Outcome: Done, Raft: state})
}

func (r *liveRun) kinds() (kinds []ActionKind) {
	for _, a := range r.actions {
		kinds = append(kinds, a.Kind)
	}
	return kinds
}

// liveData are those of an etcd that has stepped down.
func liveData() Data { return edited(baseData(), func(d *Data) { d.Term++ }) }

var (
	liveEnd     = liveData().Last
	liveRemoval = arbiter.Position{Index: liveEnd.Index + 1, Term: liveData().Term + 1}
	liveClaim   = Claim(baseRecord(), liveData(), "", Stamp{Nonce: "mine"})

	afterVote    = RaftState{Term: liveRemoval.Term, Vote: candidate, Commit: liveData().Commit, Last: liveEnd}
	afterRemoval = RaftState{Term: liveRemoval.Term, Vote: candidate, Commit: liveData().Commit, Last: liveRemoval}
	afterCommit  = RaftState{Term: liveRemoval.Term, Vote: candidate, Commit: liveRemoval.Index,
		Last: arbiter.Position{Index: liveRemoval.Index + 1, Term: liveRemoval.Term}}
)

// The moments of a live claim, by what it waits for.
const (
	atDue = iota
	atRecord
	atData
	atSwap
	atReadBack
	atVote
	atRemoval
	atRecheck
	atCommit
	atEnd
)

// liveAt is a claim that has gone well until a moment.
func liveAt(moment int) *liveRun {
	r := &liveRun{State: representative(Leaderless)}
	r.P.Live = true
	r.P.MinRun = 40
	r.NoLeader = 20
	r.PeerLost = 20
	r.Obs.Voters = Voters{Count: 2, IDs: [2]uint64{idA, idB}}
	r.Obs.LiveTested = true
	r.Rec.WholeGeneration = r.Rec.Generation
	r.Rec.MarkIndex = 90
	whole := r.Rec
	for _, step := range []func(){
		r.tick,
		func() { r.read(whole, "1") },
		func() { r.step(Event{Kind: DataRead, Outcome: Done, Data: liveData()}) },
		func() { r.step(Event{Kind: Swapped, Outcome: Done}) },
		func() { r.read(liveClaim, "2") },
		func() { r.saved(afterVote) },
		func() { r.saved(afterRemoval) },
		func() { r.read(liveClaim, "2") },
		func() { r.saved(afterCommit) },
	}[:moment] {
		step()
	}
	return r
}

// P30, P31: the whole order, with each message in full.
func TestLiveClaim(t *testing.T) {
	term := liveRemoval.Term
	for moment, want := range map[int][]Action{
		atRecord:   {{Kind: ReadRecord}},
		atData:     {{Kind: ReadData, Live: true}},
		atReadBack: {{Kind: ReadRecord}},
		atVote:     {{Kind: SendVote, For: ToChangeData, Term: term, After: liveEnd, Candidate: candidate}},
		atRemoval:  {{Kind: SendRemoval, For: ToChangeData, Term: term, After: liveEnd, ID: idB}},
		atRecheck:  {{Kind: ReadRecord}},
		atCommit:   {{Kind: SendCommit, For: ToChangeData, Term: term, After: liveRemoval}},
		atEnd:      nil,
	} {
		if got := liveAt(moment).actions; !slices.Equal(got, want) {
			t.Errorf("moment %d:\n got %+v\nwant %+v", moment, got, want)
		}
	}
	r := liveAt(atEnd)
	if want := (Takeover{Generation: liveClaim.Generation, Live: true}); r.LastTakeover != want {
		t.Errorf("the takeover is %+v, want %+v", r.LastTakeover, want)
	}
	if r.CriticalSection != (CriticalSection{}) || r.Phase != Leaderless || r.Why != None {
		t.Errorf("it ends in %s/%s with %+v", r.Phase, r.Why, r.CriticalSection)
	}
	if r.tick(); r.Phase != Leaderless {
		t.Errorf("it claims again before etcd has had the time to lead: %s", r.Phase)
	}
}

// P26: the outages that led to a takeover do not count towards another one while etcd elects
// itself.
func TestLiveClaimEndsFlapping(t *testing.T) {
	r := liveAt(atCommit)
	r.P.FlapThreshold = 3
	r.Flapping = Flapping{Outages: 3, Downtime: 2 * (r.P.ClaimAfter + r.P.HeadStart)}
	r.saved(afterCommit)
	if r.tick(); r.Phase != Leaderless {
		t.Errorf("it claims again: %s", r.Phase)
	}
}

// The record is the same as after a restart. Only the right to give the claim back is not kept
// (P21).
func TestLiveClaimIsAnOrdinaryOne(t *testing.T) {
	restart := liveAt(atData)
	restart.Section = RestartClaim
	restart.Locked = true
	restart.step(Event{Kind: DataRead, Outcome: Done, Data: liveData()})
	want := restart.actions[0]
	if want.Own.Mark == 0 {
		t.Fatal("the claim with a restart cannot be given back")
	}
	want.Own.Mark = 0
	if got := liveAt(atSwap).actions; !slices.Equal(got, []Action{want}) {
		t.Errorf("\n got %+v\nwant %+v", got, want)
	}
}

// P30: each surprise, and what follows it at once or at the next tick.
func TestLiveSurprises(t *testing.T) {
	data := func(edit func(*Data)) func(*liveRun) {
		return func(r *liveRun) {
			d := liveData()
			edit(&d)
			r.step(Event{Kind: DataRead, Outcome: Done, Data: d})
		}
	}
	saved := func(state RaftState, edit func(*RaftState)) func(*liveRun) {
		edit(&state)
		return func(r *liveRun) { r.saved(state) }
	}
	notSaved := func(r *liveRun) { r.step(Event{Kind: MessageSaved, Outcome: Failed}) }
	hangs := func(r *liveRun) {
		r.Obs.SetSilent(EtcdUnreachable)
		notSaved(r)
	}
	order := func(r *liveRun) {
		r.read(Force(baseRecord(), arbiter.Member{ID: idA}, "", "", Stamp{Nonce: "order"}), "2")
		data(func(*Data) {})(r)
	}
	for name, c := range map[string]struct {
		moment   int
		surprise func(*liveRun)
		want     Fallback
	}{
		"the client port is silent": {atDue, func(r *liveRun) { r.Obs.SetSilent(EtcdNoLeader) }, FallbackSilent},
		"an untested version":       {atDue, func(r *liveRun) { r.Obs.LiveTested = false }, FallbackVersion},
		"etcd is silent before the swap": {atData, func(r *liveRun) {
			r.Obs.SetSilent(EtcdNoLeader)
			data(func(*Data) {})(r)
		}, FallbackSilent},
		"an order":                 {atRecord, order, FallbackForced},
		"no data":                  {atData, func(r *liveRun) { r.step(Event{Kind: DataRead, Outcome: Failed}) }, FallbackData},
		"a torn WAL":               {atData, data(func(d *Data) { d.Problem = DataUnreadable }), FallbackData},
		"a database that is ahead": {atData, data(func(d *Data) { d.Applied = d.Last.Index + 1 }), FallbackData},
		"another member's data":    {atData, data(func(d *Data) { d.Member = idB }), FallbackData},
		"a learner":                {atData, data(func(d *Data) { d.Confs.Remove[1] = idC }), FallbackMembers},
		"a removal in the tail":    {atData, data(func(d *Data) { d.Confs.AnyAlone = true }), FallbackMembers},

		"another vote":              {atVote, saved(afterVote, func(s *RaftState) { s.Vote = idB }), FallbackLogChanged},
		"the term without the vote": {atVote, saved(afterVote, func(s *RaftState) { s.Vote = 0 }), FallbackLogChanged},
		"a later term":              {atVote, saved(afterVote, func(s *RaftState) { s.Term++ }), FallbackLogChanged},
		"a longer log":              {atVote, saved(afterVote, func(s *RaftState) { s.Last.Index++ }), FallbackLogChanged},
		"a removal before its time": {atVote, saved(afterCommit, func(s *RaftState) { s.Last = liveRemoval }), FallbackLogChanged},
		"no removal":                {atRemoval, saved(afterVote, func(*RaftState) {}), FallbackLogChanged},
		"another entry":             {atRemoval, saved(afterRemoval, func(s *RaftState) { s.Last.Term++ }), FallbackLogChanged},
		"an election":               {atRemoval, saved(afterRemoval, func(s *RaftState) { s.Term++ }), FallbackLogChanged},
		"no commit":                 {atCommit, saved(afterRemoval, func(*RaftState) {}), FallbackLogChanged},

		"the vote is not saved":    {atVote, notSaved, FallbackNotSaved},
		"etcd hangs":               {atVote, hangs, FallbackNotSaved},
		"the removal is not saved": {atRemoval, notSaved, FallbackNotSaved},
		"the commit is not saved":  {atCommit, hangs, FallbackNotSaved},
	} {
		r := liveAt(c.moment)
		c.surprise(r)
		if r.ArbiterAction == ReadRecord {
			r.read(liveClaim, "2")
		}
		if r.Phase == Leaderless {
			r.tick()
		}
		if r.Phase != Stopping || !slices.Contains(r.kinds(), Stop) || r.Live() || r.Fallback != c.want ||
			r.Data != (Data{}) || r.LastTakeover != (Takeover{}) {
			t.Errorf("%s: %s/%s, %v, fallback %s; want a stop, and %s", name, r.Phase, r.Why, r.kinds(), r.Fallback, c.want)
		}
	}
}

// The restart makes a claim of its own, says why, and the next outage is live again.
func TestRestartAfterLive(t *testing.T) {
	r := liveAt(atRemoval)
	r.step(Event{Kind: MessageSaved, Outcome: Failed})
	r.step(Event{Kind: Stopped, Outcome: Done})
	r.read(liveClaim, "2")
	voted := liveData()
	voted.Term++
	r.step(Event{Kind: DataRead, Outcome: Done, Data: voted})
	swap := r.actions[0]
	if swap.Record.Generation != liveClaim.Generation+1 || swap.Own.Mark != 0 {
		t.Fatalf("want a claim that cannot be given back: %+v", swap)
	}
	r.step(Event{Kind: Swapped, Outcome: Done})
	r.read(swap.Record, "3")
	if a := r.actions[0]; a.Kind != Append || a.Term != liveRemoval.Term+1 || a.Fallback != FallbackNotSaved {
		t.Fatalf("want an append above the term of the messages: %+v", a)
	}
	r.step(Event{Kind: Appended, Outcome: Done})
	r.read(swap.Record, "3")
	r.step(Event{Kind: Released, Outcome: Done})
	r.step(Event{Kind: Tick, Obs: alone()})
	want := Takeover{Generation: swap.Record.Generation, Fallback: FallbackNotSaved}
	if r.LastTakeover != want || r.Fallback != NoFallback {
		t.Errorf("%+v, then %s; want %+v", r.LastTakeover, r.Fallback, want)
	}
}

// P30: a claim that is lost or refused stops no etcd, and is repeated as a live one after a pause.
func TestLostLiveClaimStopsNothing(t *testing.T) {
	theirs := recordOf(idB, "theirs")
	for name, c := range map[string]struct {
		moment int
		fail   func(*liveRun)
		want   Reason
	}{
		"the other member was first": {atRecord, func(r *liveRun) {
			r.read(theirs, "2")
			r.step(Event{Kind: DataRead, Outcome: Done, Data: liveData()})
		}, NamedOther},
		"it won the swap": {atSwap, func(r *liveRun) {
			r.step(Event{Kind: Swapped, Outcome: Conflict})
			r.read(theirs, "2")
		}, SwapLost},
		"the store refuses": {atSwap, func(r *liveRun) {
			r.step(Event{Kind: Swapped, Outcome: Failed, Why: RecordForbidden})
		}, RecordForbidden},
		"the disk is full": {atData, func(r *liveRun) {
			r.step(Event{Kind: DataRead, Outcome: Done, Data: fullDisk()})
		}, DiskFull},
	} {
		r := liveAt(c.moment)
		c.fail(r)
		if r.Phase != Leaderless || r.Why != c.want || len(r.actions) > 0 || r.Live() || r.Fallback != NoFallback {
			t.Errorf("%s: %s/%s, %v", name, r.Phase, r.Why, r.kinds())
		}
		if r.Rec == theirs {
			continue
		}
		r.P.RecordBusy = 100
		r.StopStart = r.Obs.StartID // the limit for each start of etcd does not apply
		for range r.P.MinRun/8 - 1 {
			if r.tick(); r.Live() || r.Why != c.want {
				t.Fatalf("%s: no pause: %s/%s", name, r.Phase, r.Why)
			}
		}
		if r.tick(); !r.Live() {
			t.Errorf("%s: no live claim after the pause: %s/%s", name, r.Phase, r.Why)
		}
	}
}

// P30: an etcd that has a leader again gets no message, and is not stopped.
func TestLiveClaimEndsWithALeader(t *testing.T) {
	for moment, reply := range map[int]Event{
		atData:     {Kind: DataRead, Outcome: Done, Data: liveData()},
		atReadBack: {Kind: RecordRead, Outcome: Done, Status: Readable, Record: liveClaim},
		atVote:     {Kind: MessageSaved, Outcome: Failed},
		atRemoval:  {Kind: MessageSaved, Outcome: Failed},
	} {
		r := liveAt(moment)
		r.step(Event{Kind: Tick, Obs: obsOf(EtcdHasLeader)})
		r.step(reply)
		acts := slices.ContainsFunc(r.kinds(), func(k ActionKind) bool { return k != ReadRecord })
		if r.tick(); acts || r.Phase != Leading || r.Live() {
			t.Errorf("moment %d: %s, acts: %t", moment, r.Phase, acts)
		}
	}
}

// P16: a claim that was overridden before its commit keeps etcd down.
func TestOverriddenLiveClaim(t *testing.T) {
	r := liveAt(atRecheck)
	r.read(Force(liveClaim, arbiter.Member{ID: idB}, "", "", Stamp{Nonce: "order"}), "3")
	if r.Phase != Fenced || r.Why != Overridden || r.Live() || !slices.Equal(r.kinds(), []ActionKind{Stop}) {
		t.Errorf("%s/%s, %v", r.Phase, r.Why, r.kinds())
	}
}

// A live claim begins only with both slots free, and nothing else takes them until it ends.
func TestLiveClaimHasBothSlots(t *testing.T) {
	for _, slots := range []InFlight{{SiteAction: ListMembers}, {ArbiterAction: ReadRecord}} {
		r := liveAt(atDue)
		r.InFlight = slots
		if r.tick(); r.Phase != Leaderless || r.Why != NoLeader || len(r.actions) > 0 || r.Fallback != NoFallback {
			t.Errorf("%+v: %s/%s, %v", slots, r.Phase, r.Why, r.kinds())
		}
		if blocks := r.SiteBlocks(Event{Kind: Tick, Obs: r.Obs}); blocks != (slots.SiteAction != NoAction) {
			t.Errorf("%+v: the call is canceled: %t", slots, blocks)
		}
	}
	r := liveAt(atRecord)
	r.step(Event{Kind: RecordRead, Outcome: Done, Status: Readable, Record: baseRecord(), PauseOver: true})
	if !slices.Equal(r.kinds(), []ActionKind{ReadData}) {
		t.Errorf("a pause is ended in the middle of a claim: %v", r.kinds())
	}
	r = liveAt(atSwap)
	r.Obs.PeerReachable = true
	r.PeerGone = true
	r.SectionTicks = r.P.RetryFor
	if r.KeepsPairDown() || r.Settled() {
		t.Error("a live claim keeps the pair down, or allows a reload")
	}
}

// The agent waits for a message until etcd has saved its result, or can no longer do so.
func TestRaftStateAnswers(t *testing.T) {
	before := RaftState{Term: liveData().Term, Commit: liveData().Commit, Last: liveEnd}
	grown := before
	grown.Last.Index++
	elected := afterVote
	elected.Term++
	halfCommit := afterCommit
	halfCommit.Commit = afterRemoval.Commit // etcd writes the entry before the hard state
	for moment, c := range map[int]struct{ waits, answers []RaftState }{
		atVote:    {[]RaftState{before}, []RaftState{afterVote, grown, elected}},
		atRemoval: {[]RaftState{afterVote}, []RaftState{afterRemoval, elected}},
		atCommit:  {[]RaftState{afterRemoval, halfCommit}, []RaftState{afterCommit, elected}},
	} {
		message := liveAt(moment).actions[0]
		for _, state := range slices.Concat(c.waits, c.answers) {
			if want := slices.Contains(c.answers, state); state.Answers(message) != want {
				t.Errorf("%s, %+v: want %t", message.Kind, state, want)
			}
		}
	}
}
