package sim

import (
	"math/rand/v2"
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"twok/arbiter"
	"twok/internal/failover"
)

// Live is the experiment of docs/design/live-takeover.md: after the won swap the survivor's agent
// gives the append to an etcd that goes on running, as messages of Raft. Only live_test.go turns it
// on. The other switches each take away one condition of it.
type Live struct {
	On     bool // the agent is a leader that this member alone has elected
	Open   bool // nobody has elected it: its term is only made known
	Hasty  bool // it does not wait until that vote is on disk
	Blind  bool // it does not look at the end of the log again after the vote
	AtOnce bool // it commits the removal with the message that brings it

	Voter  bool // instead the agent answers as the lost member: votes, and acknowledges everything
	Muzzle bool // and nothing that the survivor sends meanwhile reaches the lost member
}

// live carries out the actions of a claim beside a running etcd; ours: no, the ordinary way.
func (a *agent) live(j *job) (ended, ours bool) {
	w, s := a.s.w, a.s
	switch j.act.Kind {
	case failover.Stop:
		a.beside = w.off.Live.On && !a.locked && s.running() && s.n.open &&
			a.st.Phase == failover.Stopping && !a.st.ByOrder && !a.st.GivingBack
		return a.beside && j.done(), a.beside
	case failover.ReadData:
		if a.beside {
			j.e.Data = a.data(j.act.Index)
			return j.done(), true
		}
	case failover.Append:
		switch {
		case !a.beside:
		case w.off.Live.Voter:
			return a.answer(j), true
		default:
			return a.lead(j), true
		}
	case failover.Release:
		if a.beside {
			// P7 allows one attempt for each start of etcd, and this one goes on running.
			a.st.StopStart = 0
		}
		a.beside = false
	}
	return false, false
}

// keepDown stops an etcd that the core takes for stopped: the record names somebody else by now.
func (a *agent) keepDown() {
	if a.beside && a.st.Phase == failover.Fenced {
		a.s.crash(-1)
		a.beside, a.locked = false, true
	}
}

// lead makes the three writes of an append (P8) as a leader of the append's term. The member votes
// for an ID that nobody else has, which keeps the term from everybody else for ever. The append
// itself comes from nobody: etcd would forward its clients' writes to a leader that it knows.
func (a *agent) lead(j *job) bool {
	w, s, d, off := a.s.w, a.s, a.s.disk, &a.s.w.off.Live
	term, end, self := j.act.Term, a.st.Data.Last, 1<<50|a.st.LastClaim.Generation
	type entries = []*raftpb.Entry
	say := func(k raftpb.MessageType, from uint64, at arbiter.Position, es entries, commit uint64) {
		m := &raftpb.Message{Type: &k, To: &d.id, From: &from, Term: &term,
			Index: &at.Index, LogTerm: &at.Term, Entries: es, Commit: &commit}
		w.guard(s, func() { _ = s.n.rn.Step(m) })
	}
	later := func() bool { // an etcd that is down, or slow, is waited for
		if w.now > j.end+8 {
			return j.failed()
		}
		j.due = w.now + 1
		return false
	}
	if !s.running() {
		return later()
	}
	j.term = term
	ents := a.changes(j, end.Index)
	last := arbiter.Position{Index: end.Index + uint64(len(ents)), Term: term}
	switch j.stage {
	case 0:
		d.before, d.chain = d.hs, len(w.lines[d.line].chain)
		log := last
		if off.Open {
			log = arbiter.Position{} // who votes for that?
		}
		say(raftpb.MsgVote, self, log, nil, 0)
		return j.wait(w, 1)
	case 1:
		switch {
		case off.Hasty:
		case d.hs.term < term:
			return later()
		case d.hs.term > term || d.hs.vote != self && !off.Open: // the term is somebody else's, or over
			return j.failed()
		}
		if at, t := d.last(); !off.Blind && (arbiter.Position{Index: at, Term: t}) != end {
			return j.failed()
		}
		return j.wait(w, 6) // the message can be on its way for long
	case 2:
		commit := uint64(0)
		if off.AtOnce {
			commit = last.Index
		}
		say(raftpb.MsgApp, 0, end, ents, commit)
		return j.wait(w, 1)
	case 3:
		if d.term(last.Index) != term {
			return later()
		}
		return j.wait(w, 6)
	}
	// etcd syncs a commit only with an entry or a new term. If it is killed before that, its database
	// can have the removal and its Raft not: such a member never leads again.
	nudge := &raftpb.Entry{Type: raftpb.EntryNormal.Enum(), Index: ptr(last.Index + 1), Term: &term}
	say(raftpb.MsgApp, 0, last, entries{nudge}, last.Index)
	s.n.alone = term // now it is made to lead
	w.taken++
	return j.done()
}

// answer is the other way: the agent says what the lost member would say if it had everything.
func (a *agent) answer(j *job) bool {
	w, s, other := a.s.w, a.s, j.act.Remove[0]
	switch {
	case w.now > j.end+30 || other == 0:
		return j.failed()
	case !s.running():
		j.due = w.now + 1
		return false
	case s.n.state.gone(other):
		w.taken++
		return j.done()
	}
	n, st := s.n, s.n.rn.BasicStatus()
	last, _ := n.ms.LastIndex()
	kind, term := raftpb.MsgPreVoteResp, st.HardState.GetTerm()
	switch st.RaftState {
	case raft.StatePreCandidate:
		term++
	case raft.StateCandidate:
		kind = raftpb.MsgVoteResp
	case raft.StateLeader:
		kind = raftpb.MsgAppResp
		if n.applied == last { // its removal, by an ordinary call
			remove := failover.ConfChange{Kind: failover.ChangeRemove, ID: other}
			n.propose(payload{kind: payConf, conf: remove})
		}
	default:
		j.due = w.now + 1
		return false
	}
	w.guard(s, func() {
		_ = n.rn.Step(&raftpb.Message{Type: &kind, To: &n.id, From: &other, Term: &term, Index: &last})
	})
	w.pump(s)
	j.due = w.now + 1
	return false
}

// muzzled says whether this site's messages are kept from the lost member (Live.Muzzle).
func (s *site) muzzled() bool { return s.w.off.Live.Muzzle && s.a != nil && s.a.beside }

// drawLive is draw with links that break, and heal at about the time of the claim, and members that
// stand still meanwhile.
func drawLive(seed uint64, steps int) schedule {
	s := draw(seed, steps)
	r := rand.New(rand.NewPCG(seed, 0x11fe))
	for t := r.IntN(40); t < steps; t += 60 + r.IntN(60) {
		add := func(at int, verb string, arg ...int) { s.events = append(s.events, event{at, verb, arg}) }
		if r.IntN(3) == 0 {
			add(t, "pause", two(r), 10+r.IntN(20))
		} else {
			add(t, "cut")
		}
		add(t+1, "burst", 1+r.IntN(6))
		add(t+12+r.IntN(30), "heal", 0)
		if r.IntN(3) == 0 {
			add(t+12+r.IntN(30), "fuse", two(r), 1+r.IntN(20))
		}
	}
	s.events = slices.DeleteFunc(s.events, func(e event) bool { return e.at >= steps })
	slices.SortStableFunc(s.events, func(a, b event) int { return a.at - b.at })
	return s
}
