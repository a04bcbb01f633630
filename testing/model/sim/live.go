package sim

import (
	"math/rand/v2"
	"slices"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"twok/arbiter"
	"twok/internal/pair/failover"
	"twok/internal/pair/liveappend"
)

// LiveOff takes the conditions of a live append away (P31).
type LiveOff struct {
	Won          bool // a claim that was lost counts as won
	Vote         bool // the member only learns the term
	VoteSaved    bool // the agent does not wait for the vote
	End          bool // the log's end is not compared, neither by Raft nor by the agent
	RemovalSaved bool // the agent does not wait for the removal
	Entry        bool // no entry comes with the commit
	GiveBack     bool // P21: a live claim may be given back
}

// liveShell is an agent's part of the live takeover.
type liveShell struct {
	live bool // --takeover live
	// sent are all messages that it has ever sent, which a schedule may have arrive again.
	sent []*raftpb.Message
	// traps are the faults that wait for a step of its next live claim.
	traps []trap
}

// localMessage is on its way from an agent to whichever etcd runs at its site by then.
type localMessage struct {
	site *site
	due  int
	m    *raftpb.Message
}

// trap is a fault that happens just before a step.
type trap struct{ step, fault, ticks int }

// liveSteps are the steps before which a fault can happen.
var liveSteps = []failover.ActionKind{failover.Swap, failover.SendVote, failover.SendRemoval,
	failover.SendCommit, failover.SendStepDown}

// The faults of a trap.
const (
	trapHeal      = iota // the link heals, and the agent is slow
	trapKillEtcd         // etcd is killed
	trapKillAgent        // the agent is killed once it has sent the message
	trapPowerOff
	trapFreeze    // etcd hangs
	trapDelay     // the message takes long
	trapCrashSoon // etcd dies while it saves the message, on a slow disk
	trapHang      // the agent hangs
	trapNoStart   // etcd ends for good, and the agent is killed
	trapFaults
)

// springTraps lets the faults happen that wait for this action, and returns the message's delay.
func (a *agent) springTraps(j *job) (delay int) {
	w, s := a.s.w, a.s
	due := func(t trap) bool { return a.st.Live() && liveSteps[t.step] == j.act.Kind }
	for _, t := range a.traps {
		if !due(t) {
			continue
		}
		w.logf("> fault %d before %s of %s", t.fault, j.act.Kind, s.name)
		switch t.fault {
		case trapHeal:
			w.cut = [3][3]bool{}
			w.slow = [3]int{}
			delay = t.ticks
		case trapKillEtcd:
			s.crash(w.r.IntN(len(s.disk.pend) + 1))
		case trapKillAgent:
			a.crashAfter = 1
		case trapPowerOff:
			s.crash(w.r.IntN(len(s.disk.pend) + 1))
			a.crashAfter = 1
		case trapFreeze:
			s.pausedTo = w.now + t.ticks
		case trapDelay:
			delay = t.ticks
		case trapCrashSoon:
			s.slowDisk = w.now + t.ticks
			s.crashAfter = 1 + t.ticks%12
		case trapHang:
			a.paused = w.now + t.ticks
			delay = t.ticks
		case trapNoStart:
			s.cannotStart = true
			s.crash(-1)
			a.crashAfter = 1
		}
	}
	a.traps = slices.DeleteFunc(a.traps, due)
	return delay
}

// readDataLive is internal/pair/member.ReadRunning: the database, and a moment later the log.
func (a *agent) readDataLive(j *job) bool {
	d := a.s.disk
	if j.stage == 0 {
		j.db = d.db
		return j.wait(a.s.w, 1)
	}
	now := d.db
	d.db = j.db
	j.e.Data = a.data(j.act.Index)
	d.db = now
	return j.done()
}

// sendMessage is liveappend.Sender.Send, with the real message.
func (a *agent) sendMessage(j *job) bool {
	w, d, off := a.s.w, a.s.disk, a.s.w.off.Live
	if j.stage == 0 {
		m, err := liveappend.Message(j.act, d.id)
		if err != nil {
			w.violation("%s: %v", a.s.name, err)
			return j.failed()
		}
		m = proto.CloneOf(m) // it points into the job, which is used again
		off.weakenMessage(j.act.Kind, m)
		if j.act.Kind == failover.SendVote {
			d.before = d.hs
			d.chain = len(w.histories[d.hist].chain)
		}
		a.sent = append(a.sent, m)
		w.local = append(w.local, localMessage{a.s, w.now + a.springTraps(j), m})
		w.deliverLocal()
		j.stage++
		return false
	}
	index, term := d.last()
	saved := failover.RaftState{Term: d.hs.term, Vote: d.hs.vote, Commit: d.hs.commit,
		Last: arbiter.Position{Index: index, Term: term}}
	off.weakenState(a, j.act, &saved)
	switch {
	case saved.Answers(j.act):
	case a.inc() != j.inc || w.now > j.end:
		return j.failed()
	default:
		return false
	}
	if j.act.Kind == failover.SendCommit && saved.Commit >= j.act.After.Index {
		w.liveTakeovers++
		if n := a.s.n; n != nil && n.inc == j.inc {
			n.alone = j.act.Term
		}
	}
	if j.act.Kind == failover.SendStepDown && saved.Vote == 0 {
		w.stepDowns++
		if a.obs.Etcd == failover.EtcdHasLeader {
			a.obs.SetStatus(a.obs.Member, a.obs.Cluster, 0)
		}
	}
	j.e.Raft = saved
	return j.done()
}

func (o LiveOff) weakenMessage(kind failover.ActionKind, m *raftpb.Message) {
	switch {
	case o.Vote && kind == failover.SendVote:
		m.Type = raftpb.MsgHeartbeat.Enum()
		m.From = proto.Uint64(0)
	case o.End && kind == failover.SendVote:
		m.LogTerm = m.Term
	case o.Entry && kind == failover.SendCommit:
		m.Entries = nil
	}
}

// weakenState shows the core what it waits for.
func (o LiveOff) weakenState(a *agent, act failover.Action, saved *failover.RaftState) {
	switch {
	case o.Vote && saved.Vote == 0:
		saved.Vote = a.st.Candidate
	case o.VoteSaved && act.Kind == failover.SendVote:
		*saved = failover.RaftState{Term: act.Term, Vote: act.Candidate, Last: act.After}
	case o.End && act.Kind == failover.SendVote:
		saved.Last = act.After
	case o.RemovalSaved && act.Kind == failover.SendRemoval:
		saved.Last = arbiter.Position{Index: act.After.Index + 1, Term: act.Term}
	}
}

// deliverLocal hands the agents' messages that are due to etcd. They wait at an etcd that hangs.
func (w *world) deliverLocal() {
	var later []localMessage
	var got []*site
	for _, l := range w.local {
		switch s := l.site; {
		case l.due > w.now || s.n != nil && !s.running():
			later = append(later, l)
		case s.n != nil && s.n.id == l.m.GetTo():
			w.guard(s, func() { _ = s.n.rn.Step(proto.CloneOf(l.m)) })
			got = append(got, s)
		}
	}
	w.local = later
	for _, s := range got { // only now, so that messages which come together are saved together
		w.pump(s)
	}
}

// echo has every message that an agent has sent arrive again, in order or in reverse.
func (a *agent) echo(reverse bool) {
	again := slices.Clone(a.sent)
	if reverse {
		slices.Reverse(again)
	}
	for _, m := range again {
		a.s.w.local = append(a.s.w.local, localMessage{a.s, a.s.w.now, m})
	}
}

// beEager gives the agents a claim-after that is over before etcd notices an outage.
func (w *world) beEager() {
	w.cfg.eager = true
	for _, s := range w.sites[:2] {
		s.a.st.P.ClaimAfter = params(w.cfg).ClaimAfter
	}
}

func (a *agent) goLive() {
	a.live = true
	a.st.P.Live = true
}

// drawLive is a schedule of any kind with --takeover live at one site or at both, with outages, with
// faults between the steps of a claim, and with messages that arrive again at any later time.
func drawLive(seed uint64, steps int) schedule {
	r := rand.New(rand.NewPCG(seed, 0x11fe))
	s := schedule{seed: seed, steps: steps, start: whole}
	switch seed % 8 {
	case 0:
		s = drawForced(seed, steps, false)
	case 1:
		s = drawReloads(seed, steps)
	case 2, 3, 4:
		s = draw(seed, steps)
	}
	events := []event{{0, "live", []int{0}}, {0, "live", []int{1}}, {0, "swift", nil}}
	if r.IntN(4) == 0 {
		events = slices.Delete(events, 0, 1)
	}
	if seed/8%2 == 0 {
		events = append(events, event{24, "eager", nil})
	}
	for at := 25 + r.IntN(20); at < steps; at += 50 + r.IntN(60) {
		events = append(events, drawLiveOutage(r, at)...)
	}
	for range r.IntN(8) {
		events = append(events, event{r.IntN(steps), "echo", []int{two(r), r.IntN(4) / 3}})
	}
	s.events = slices.DeleteFunc(append(events, s.events...), func(e event) bool { return e.at >= steps })
	slices.SortStableFunc(s.events, func(a, b event) int { return a.at - b.at })
	return s
}

// drawLiveOutage is one outage from tick at on, with up to two faults in the claim that follows.
func drawLiveOutage(r *rand.Rand, at int) (events []event) {
	add := func(verb string, arg ...int) { events = append(events, event{at, verb, arg}) }
	for range r.IntN(3) {
		step, fault, ticks := r.IntN(len(liveSteps)), r.IntN(trapFaults), r.IntN(40)
		add("between", 0, step, fault, ticks)
		add("between", 1, step, fault, ticks)
	}
	if r.IntN(3) > 0 {
		add("cut")
		at += 15 + r.IntN(50)
	} else { // a member hangs, goes on with its writes for a moment, and is cut off
		pause := 15 + r.IntN(30)
		add("pause", two(r), pause)
		at += pause + r.IntN(3)
		add("burst", 1+r.IntN(3))
		at += r.IntN(3)
		add("cut")
		at += 10 + r.IntN(40)
	}
	add("undud", 0)
	add("undud", 1)
	at += r.IntN(8)
	add("echo", two(r), 0)
	at += r.IntN(8)
	add("heal", 0)
	return events
}
