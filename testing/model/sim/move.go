package sim

import (
	"math/rand/v2"
	"slices"
	"strconv"

	"twok/arbiter"
	"twok/internal/pair/failover"
)

// relocation is the move of the pair to another store (P3). world.reg is always the store of the
// newest token that was applied. The old one goes on working, which is the harder case.
type relocation struct {
	spare register // the new store, and once the token has moved the old one
	begun bool
	moved bool
	write *tokenWrite
}

// tokenWrite is the second half of twok arbiter init --rebind.
type tokenWrite struct {
	due   int
	at    *node // the connection is not dialled again
	token failover.Token
}

// store is the one that the agent's settings name.
func (a *agent) store() *register {
	w := a.s.w
	if a.joined != w.relocation.moved {
		return &w.relocation.spare
	}
	return &w.reg
}

// join restarts the agent with the new store, whether or not that has a record.
func (a *agent) join() {
	if !a.joined {
		a.joined = true
		a.s.w.relocation.begun = true
		a.kill()
	}
}

func (w *world) operatorStamp() failover.Stamp {
	w.nonce++
	return failover.Stamp{Nonce: "n" + strconv.FormatUint(w.nonce, 10), Now: int64(w.now+1) * 100}
}

// rebind is internal/pair/bind. Its token follows after so many ticks, or never.
func (w *world) rebind(delay int) {
	r, n := &w.relocation, w.leader()
	r.begun = true
	if n == nil || !n.open || n.appliedT != n.term || n.applied != n.commit {
		return
	}
	next := &r.spare
	if r.moved {
		// It is done, unless a member has taken over before the token was committed.
		next = &w.reg
		fits := next.rec.Survivor.ID != 0 && next.rec.ID == n.state.token.RecordID
		if n.state.voters().Count != 1 || fits || failover.WasUsed(next.rec) {
			return
		}
	}
	if w.off.Move {
		r.spare.swap(r.spare.version(), w.reg.rec)
		return
	}
	token := n.state.token
	move := failover.Move{Cluster: clusterID, Above: token.Generation}
	switch pair, isPair := pairOf(n.state.members); {
	case isPair && n.s.a.showPair(n, pair):
		token.Members = pair
	case n.state.voters().Count == 1:
		move.Survivor = arbiter.Member{ID: n.id, Name: n.s.name}
		move.Applied = arbiter.Position{Index: n.applied, Term: n.term}
	default:
		return
	}
	if next.ver == 0 || !move.Fits(next.rec) && !failover.WasUsed(next.rec) {
		stamp := w.operatorStamp()
		next.swap(next.version(), move.Record("rec"+stamp.Nonce, stamp))
	}
	token.RecordID = next.rec.ID
	token.Generation = move.TokenGeneration(next.rec)
	token.Term = n.term
	r.write = &tokenWrite{w.now + delay, n, token}
}

// stepMove sends the token that is due, and checks that two stores never allow two claims.
func (w *world) stepMove() {
	r := &w.relocation
	if !r.begun {
		return
	}
	r.spare.deliver(w.now)
	if t := r.write; t != nil && t.due <= w.now {
		r.write = nil
		if s := t.at.s; s.n == t.at && s.running() {
			w.guard(s, func() { s.n.propose(payload{kind: payToken, tok: t.token, mod: s.n.state.tokMod}) })
		}
	}
	for i, s := range w.sites[:2] {
		if other := w.sites[1-i]; s.mayClaim(&r.spare) && other.mayClaim(&w.reg) {
			w.violation("%s and %s may both claim, at different stores", s.name, other.name)
		}
	}
}

func (s *site) mayClaim(g *register) bool {
	if g.ver == 0 {
		return false
	}
	_, why := failover.Eligible(g.rec, s.a.data(g.rec.Confirmed.Index), 0)
	return why == failover.None
}

// followToken is told of each token that is applied.
func (w *world) followToken(t failover.Token) {
	if r := &w.relocation; !r.moved && t.RecordID == r.spare.rec.ID && t.RecordID != w.reg.rec.ID {
		r.moved = true
		w.reg, r.spare = r.spare, w.reg
		w.tally.Moves++
	}
}

// repeatMove is the operator who runs the command at both members until it has worked.
func (w *world) repeatMove() {
	r := &w.relocation
	if !r.begun || w.now%16 != 0 {
		return
	}
	for _, s := range w.sites[:2] {
		if r.moved {
			s.a.join()
		}
		s.a.allowStart()
	}
	w.rebind(0)
}

// orderWithoutRecord is twok arbiter claim --record-lost, which knows only this member's files.
func (w *world) orderWithoutRecord(i int) {
	s := w.sites[i]
	token := s.disk.db.token
	if token.Present {
		w.tally.Remade++
		seen := max(token.Generation, s.a.seen[token.RecordID])
		w.orderAfter(failover.Remade(token.RecordID, clusterID, seen, w.operatorStamp()), s)
	}
}

// drawMoves is a schedule in which the steps of a move come in any order, or the record is lost
// before a forced claim.
func drawMoves(seed uint64, steps int) schedule {
	if seed%4 == 0 {
		s := drawForced(seed, steps, false)
		if i := slices.IndexFunc(s.events, func(e event) bool { return e.verb == "force" }); i >= 0 {
			s.events = slices.Insert(s.events, i+1, event{s.events[i].at, "remake", s.events[i].arg})
		}
		return s
	}
	s := draw(seed, steps)
	if seed%4 == 1 {
		s.events = append(s.events, event{0, "live", []int{0}}, event{0, "live", []int{1}})
	}
	s.start = max(s.start, whole)
	s.events = slices.DeleteFunc(s.events, func(e event) bool { return e.verb == "third" || e.verb == "remove" })
	r := rand.New(rand.NewPCG(seed, 0x2003))
	at := r.IntN(steps * 3 / 4)
	for range 1 + r.IntN(3) {
		s.events = append(s.events, event{at + r.IntN(20), "rebind", []int{r.IntN(3) * r.IntN(20)}})
	}
	s.events = append(s.events, event{at + r.IntN(40), "join", []int{0}}, event{at + r.IntN(40), "join", []int{1}},
		event{at + r.IntN(40), "cut", nil})
	return s.sorted()
}
