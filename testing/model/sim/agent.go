package sim

import (
	"fmt"
	"strconv"

	"twok/arbiter"
	"twok/internal/pair/failover"
)

// agent is one member's agent: the real core, and a shell that answers each
// action as internal/pair/agent does.
type agent struct {
	liveShell
	raftShell
	front
	rehearsal rehearsal

	reload int  // the kind of the reload that waits
	wiped  bool // it has lost its memory once
	waived bool // by twok allow-start
	joined bool // its settings name the store that the pair moves to

	s          *site
	up         bool
	startAt    int
	paused     int // until this tick the agent does nothing
	crashAfter int // the agent dies before the n-th next step of an action
	st         failover.State
	jobs       []*job
	actions    [2]failover.Action // of a step, which has two slots
	locked     bool               // the locks are held
	appended   uint64             // the term of this section's append
	arb        arbState
	rate       int
	phase      int
	carry      uint32

	ticks         uint32 // that its cores have been given
	transferredAt uint32 // in those ticks, by weight
	exits         int    // of etcd, since this agent last stopped it
	sawUnsafe     bool   // etcd's command had --force-new-cluster at the last tick
	endedUnsafe   bool   // it has ended etcd, although it knew of --force-new-cluster

	// Kept beside the data.
	own         failover.Own
	seen        map[string]uint64
	outranked   failover.Title // this member's own, when it met a better one
	knowsURLs   bool           // the own peer URLs
	peerVersion uint32         // of the other etcd; zero: it was never seen

	obs     failover.Obs
	swapBad int // how the next swap ends: see swapFault
	failing failover.ActionKind
	side    *job // a token write that the core did not ask for (Off.TokenAnyone)

	blindTo, barredTo int // until then etcd's client port refuses the agent, or a check bars it

	leaving       leaving
	claim         forcedClaim
	overriddenFor int    // ticks since it read that somebody else was named, while its member leads alone; zero: it has not
	overriddenInc uint32 // that member's process
	pause         pauseTimer
	rivalSince    int   // the tick from which it has seen what would change outranked; zero: it does not
	shown         shown // Off.Fence: the record as it last named this member
}

type arbState uint8

const (
	arbUp arbState = iota
	arbDown
	arbSilent
)

// swapFault is how a swap can go wrong beside a silent or absent arbiter.
const (
	swapFine     = iota
	swapLost     // applied, the reply is lost
	swapLate     // unknown, applied later or never
	swapConflict // applied, but the answer is a conflict: something below repeated it (F29)
	swapNever    // unknown, never applied
	swapFaults
)

func params(cfg config) failover.Params {
	e := uint32(cfg.election)
	p := failover.Params{
		ClaimAfter: 2*e + 2, HeadStart: 3, ElectionTimeout: e, RecordIdle: 10, RecordAlone: 2, RecordBusy: 2,
		ListInterval: 2, ConfirmInterval: 20, GiveBackAfter: 12, MinRun: 12, MaxRun: 60, HoldMax: 12, HoldWindow: 100, FlapThreshold: 3, RetryFor: 4,
		ReturnAfter: 15,
	}
	if cfg.renew {
		p.TokenRenewAfter, p.TokenMinEntries = 20, 2
	}
	if cfg.eager {
		p.ClaimAfter = 2
	}
	if cfg.hold {
		p.HoldFirst = 3
	}
	return p
}

func newAgent(s *site) *agent {
	return &agent{s: s, rate: 100, seen: map[string]uint64{}, knowsURLs: true}
}

// start is a new process of the agent.
func (a *agent) start() {
	w := a.s.w
	a.up, a.jobs, a.carry = true, nil, 0
	a.st = failover.New(params(w.cfg), a.own)
	a.st.P.StopOnLoss, a.leaving = w.onLoss, leaving{}
	a.st.P.Live = a.live
	if w.off.Flapping {
		a.st.P.FlapThreshold = 0
	}
	a.obs = failover.Obs{}
	a.rehearsal = rehearsal{}
	a.exits = 0
	a.rivalSince = 0
	a.overriddenFor, a.pause = 0, pauseTimer{}
	a.inspectDisk()
}

// kill ends the agent wherever it is. The kernel gives the locks back.
func (a *agent) kill() {
	w := a.s.w
	a.up, a.jobs, a.side, a.locked = false, nil, nil, false
	a.startAt = w.now + 2 + w.r.IntN(8)
	if a.s.n == nil {
		a.s.startAt = max(a.s.startAt, w.now+w.r.IntN(3))
	}
}

func (a *agent) tick() {
	w := a.s.w
	w.reg.deliver(w.now)
	if !a.up {
		if a.startAt > w.now || a.s.away {
			return
		}
		a.start()
	}
	if a.paused > w.now {
		if a.carry < 5 {
			a.carry++
		}
		return
	}
	a.work()
	a.leave()
	if !a.up {
		return
	}
	a.reloadIfDue()
	a.phase += a.rate
	if a.phase < 100 {
		return
	}
	n := uint32(a.phase/100) + a.carry
	a.phase, a.carry = a.phase%100, 0
	if w.r.IntN(8) > 0 {
		a.observe()
	}
	o := a.obs
	a.obs.Contact = false
	o.Restarted = a.leaving.until == 0
	o.PlannedStop = a.leaving.until != 0
	o.StartState = a.s.launch()
	o.HandedOver = a.leaving.removed && !a.leaving.halted
	o.Running = a.s.n != nil
	a.completeStart(&o)
	o.PeerVersion = a.peerVersion
	o.Raft = a.raftCheck()
	o.Unsafe = a.showsUnsafe()
	o.Ineligible = a.rehearse(&o)
	o.Rehearsed = a.rehearsal.removals
	o.Impaired, o.LossyLink = a.s.symptoms()
	o.CrashLoops = a.exits >= 3 && !w.off.BeginAnew
	a.sawUnsafe = a.s.isUnsafe()
	a.endedUnsafe = a.endedUnsafe && a.sawUnsafe // a flag that comes back is news to the agent
	o.Outranked = a.isOutranked()
	a.provokeSnapshot(&o)
	a.exchangeReports(&o)
	a.ticks += min(n, 5)
	if a.barredTo > w.now {
		o.BarringCheck = "a check"
	}
	if a.overriddenFor > 0 {
		a.overriddenFor++
	}
	a.step(&failover.Event{Kind: failover.Tick, Ticks: min(n, 5), Obs: o})
	if w.off.TokenAnyone {
		a.sideToken()
	}
	a.work()
}

func (a *agent) step(e *failover.Event) {
	w := a.s.w
	w.nonce++
	e.Stamp = failover.Stamp{Nonce: "n" + strconv.FormatUint(w.nonce, 10), Now: int64(w.now+1) * 100}
	if w.reg.ver == 0 {
		e.RecordID = "rec" + strconv.FormatUint(w.nonce, 10)
	}
	e.Random, e.FreshID = w.r.Uint32(), 1<<40|w.nonce
	before, why := a.st.Phase, a.st.Why
	acts := a.st.Step(e, a.actions[:0])
	if w.cover != nil {
		w.cover.note(before, e.Kind)
	}
	a.noteLostWrites(before)
	a.syncFence()
	a.begin(acts)
	if w.log != nil && (before != a.st.Phase || why != a.st.Why || interesting(acts)) {
		w.logf("%s %s %s: %s -> %s/%s %s", a.s.name, e.Kind, outcomes[e.Outcome], before, a.st.Phase, a.st.Why, describe(acts))
	}
}

// job is a fresh or a used one: they are large.
func (w *world) job() *job {
	if k := len(w.free); k > 0 {
		j := w.free[k-1]
		w.free = w.free[:k-1]
		return j
	}
	return &job{}
}

var outcomes = [...]string{"", "done", "conflict", "failed"}

func interesting(acts []failover.Action) bool {
	for _, x := range acts {
		if x.Kind != failover.ReadRecord && x.Kind != failover.ListMembers {
			return true
		}
	}
	return false
}

func describe(acts []failover.Action) (s string) {
	for _, x := range acts {
		s += " " + x.Kind.String()
		switch x.Kind {
		case failover.Swap:
			s += fmt.Sprintf("(g%d, claim %v)", x.Record.Generation, x.Claim)
		case failover.Append:
			s += fmt.Sprintf("(term %d, remove %x, join %x)", x.Term, x.Remove[0], x.ID)
		case failover.Rewrite:
			s += fmt.Sprintf("(%x, keep %v %s)", x.ID, x.Keep, x.Why)
		case failover.WriteToken:
			s += fmt.Sprintf("(g%d)", x.Generation)
		}
	}
	return s
}

func (a *agent) inc() uint32 {
	if a.s.n == nil {
		return 0
	}
	return a.s.n.inc
}

// observe polls the local etcd and the other one, as the agent's watcher does.
func (a *agent) observe() {
	w, s, o := a.s.w, a.s, &a.obs
	other := w.sites[1-s.i]
	if m, ok := s.disk.db.member(s.disk.id); ok || o.PeerID == 0 {
		_ = m
		a.observeOther()
	}
	o.Version, o.Blank, o.JoinsExisting = w.cfg.version(), s.disk.id == 0, s.joins
	o.PeerReachable = w.reach(s.i, other.i) && (other.running() || other.foreignTo > w.now)
	o.Stalled = false
	o.Contact = o.Contact || o.PeerReachable
	if o.PeerReachable {
		a.peerVersion = w.cfg.version()
	}
	n := s.n
	if n == nil || s.pausedTo > w.now {
		o.SetSilent(failover.EtcdUnreachable)
		if n == nil {
			o.StartID = 0
		}
		return
	}
	o.StartID = n.inc
	if !n.open {
		o.SetSilent(failover.EtcdNoLeader)
		return
	}
	if a.blindTo > w.now {
		o.SetSilent(w.off.unseen())
		return
	}
	o.SetStatus(n.id, clusterID, n.lead)
	o.LiveTested = true
	o.Term, o.Commit = n.appliedT, n.commit
	if n.leads && n.appliedT != n.term {
		o.Commit = 0
	}
	if o.SetMembers(n.state.members) {
		a.knowsURLs = true
		o.Lone = o.Voters.Count == 1 && !o.Learner
		o.Stalled = !o.PeerReachable && w.third == 0 && o.Voters.Count > 1
		o.PeerURLsChanged = s.movedIn(n.state.members, n.id)
		o.SetToken(n.state.token)
	}
}

// observeOther notes the other member's ID, as the local data last showed it.
func (a *agent) observeOther() {
	ms := a.s.disk.db.members
	id := a.s.disk.id
	if n := a.s.n; n != nil && n.open {
		ms = n.state.members
	}
	other, voter := uint64(0), false
	for _, m := range ms {
		if m.ID == id || a.s.w.siteOf(m.PeerURLs[0]) == a.s.i {
			continue
		}
		if other == 0 || (!m.Learner && !voter) {
			other, voter = m.ID, !m.Learner
		}
	}
	if other != 0 {
		a.obs.PeerID = other
	}
}

// inspectDisk reads what a starting agent learns from the data directory.
func (a *agent) inspectDisk() {
	d := a.s.disk
	if d.id == 0 {
		a.observeOther()
		return
	}
	a.obs.Member, a.obs.Cluster, a.obs.Lone = d.id, clusterID, a.isLone()
	if a.s.n == nil {
		a.obs.SetToken(d.db.token)
	}
	a.observeOther()
}

// data is internal/pair/member.Read: what the data directory says under the locks.
func (a *agent) data(asked uint64) failover.Data {
	d, w := a.s.disk, a.s.w
	if d.id == 0 {
		return failover.Data{Problem: failover.DiskBlank}
	}
	snap := d.snapshot()
	last, term := d.last()
	out := failover.Data{
		Member: d.id, Cluster: clusterID, Name: a.s.name, Term: d.hs.term, Commit: d.hs.commit, Applied: d.db.ci,
		BetterAside: a.s.hasBetterAside(), Snap: snap.index, Last: arbiter.Position{Index: last, Term: term},
	}
	if asked != 0 {
		out.TermAtIndex = d.term(asked)
	}
	if d.db.ci > last || snap.index > d.db.ci || d.hs.commit > last {
		out.Problem = failover.DataUnreadable
		return out
	}
	kept := d.kept()
	if len(kept) > 0 {
		out.First = kept[0].GetIndex()
	}
	out.Token = d.db.token
	m := failover.Membership{Applied: d.db.members, Removed: d.db.removed}
	if a.knowsURLs {
		m.Site = append(a.s.peerURLs(), a.s.former...)
	}
	for _, e := range kept {
		if e.GetIndex() > d.db.ci {
			break
		}
		if c, ok := w.changeOf(e); ok {
			m.Changes = append(m.Changes, failover.PlacedChange{ConfChange: c, Index: e.GetIndex(), Term: e.GetTerm()})
		}
		if id, p, ok := w.payloadOf(e); ok && out.Token.Present && p.kind == payToken && id == d.db.tokSeq {
			out.TokenIndex = e.GetIndex()
			out.Token.EntryTerm = e.GetTerm()
			if w.off.TokenRedial {
				out.Token.EntryTerm = out.Token.Term
			}
		}
	}
	ents, ok := d.after(d.db.ci)
	if !ok {
		out.Problem = failover.DataUnreadable
		return out
	}
	var tail []failover.ConfChange
	for _, e := range ents {
		if c, ok := w.changeOf(e); ok {
			tail = append(tail, c)
			m.Changes = append(m.Changes, failover.PlacedChange{ConfChange: c, Index: e.GetIndex(), Term: e.GetTerm()})
		} else if _, p, ok := w.payloadOf(e); ok && p.kind == payToken {
			out.Tail.AddWrite(p.tok.RecordID, p.tok.Generation)
		}
	}
	out.Writes = a.writes(out)
	out = failover.Survey(out, m)
	if w.off.Past {
		out.Past = failover.Past{}
	}
	out.VoteMayNotCount = out.VoteMayNotCount && !w.off.Votes
	a.weaken(&out, tail)
	return out
}

// weaken shows the core data from which a rule's evidence was taken away.
func (a *agent) weaken(out *failover.Data, changes []failover.ConfChange) {
	w, d := a.s.w, a.s.disk
	if w.off.Pair && len(changes) > 0 {
		ms, gone := d.db.members, d.db.removed
		for _, c := range changes {
			accept(&ms, &gone, c)
		}
		all := out.Confs
		out.Confs = failover.FoldConfs(d.id, ms, gone, nil)
		out.Confs.Remove = all.Remove // the append still removes everybody
		if out.Confs.Self {
			// "I am a voter" was the whole test.
			out.Confs.MaxOthers, out.Confs.Others = min(out.Confs.MaxOthers, 1), min(out.Confs.Others, 1)
			out.Confs.Applied, out.Confs.Other = all.Applied, out.Token.Other(d.id)
		}
	}
	if v := out.Confs.Applied; w.off.TokenApplied && v.Count == 2 && w.reg.ver > 0 {
		out.Token = failover.Token{Present: true, RecordID: w.reg.rec.ID, Generation: w.reg.rec.Generation, Cluster: clusterID,
			Members: [2]uint64{min(v.IDs[0], v.IDs[1]), max(v.IDs[0], v.IDs[1])}, Term: 1, EntryTerm: 1}
		out.TokenIndex = max(out.TokenIndex, 1)
		out.Tail = failover.Tail{}
	}
	if w.off.VoidOrder && w.reg.rec.Forced && w.reg.rec.Survivor.ID == d.id {
		out.Token.Generation = min(out.Token.Generation, w.reg.rec.Generation-1)
		out.Tail.Generation = min(out.Tail.Generation, w.reg.rec.Generation-1)
	}
}

// begin makes a job of each action.
func (a *agent) begin(acts []failover.Action) {
	w := a.s.w
	for i := range acts {
		a.checkAction(&acts[i])
		j := w.job()
		j.unsafe = a.sawUnsafe
		j.act, j.due, j.inc = acts[i], w.now+w.r.IntN(2), a.inc()
		a.jobs = append(a.jobs, j)
	}
}
