package news

import (
	"fmt"

	"twok/internal/pair/failover"
)

// Takeover is a claim that nobody had planned.
type Takeover struct {
	ID     string // the same for claims that follow each other without a whole pair in between
	Forced bool
}

// TakeoverOf returns the takeover by which this member leads alone, or zero. It follows from the
// record and the state file, so an agent that was restarted during its claim finds it too.
func TakeoverOf(s *failover.State) Takeover {
	if s.Phase != failover.Alone || !s.Rec.Names(s.Obs.Member) || s.Rec.WholeGeneration != 0 {
		return Takeover{}
	}
	e, _ := s.Rec.Newest()
	// A move names the survivor too, but by no claim of its agent.
	hasClaimed := s.LastClaim.RecordID == s.Rec.ID && s.LastClaim.Generation >= e.First
	if InDrain(s) || !hasClaimed && !e.Forced {
		return Takeover{}
	}
	return Takeover{ID: fmt.Sprint(s.Rec.ID, "/", e.First), Forced: e.Forced}
}

func (t Takeover) sentence(name string) string {
	if t.Forced {
		return "The etcd member " + name + " took over by a forced claim, so the newest writes of " +
			"the other member may be lost"
	}
	return "The etcd member " + name + " took over, and accepts writes alone until the other " +
		"member rejoins"
}

// Role is a member's role for the log.
type Role struct {
	Sentence  string
	IsWarning bool // nobody has planned it
	isAlone   bool // no plan covers the loss of this member
	hasLeft   bool // as planned; the plan ends before the rejoin does
}

// RoleOf returns the role of a member that had another one last. A step of a claim or a rejoin is
// no role of its own, so last stays.
func RoleOf(s *failover.State, last Role) Role {
	isPlanned := s.Rec.Leaving != 0 || InDrain(s)
	switch s.Phase {
	case failover.Leading:
		return Role{Sentence: "this member leads, and the other member follows"}
	case failover.Following:
		return Role{Sentence: "this member follows, and the other member leads"}
	case failover.CatchingUp:
		return Role{Sentence: "this member is rejoining as a learner"}
	case failover.Leaderless:
		// etcd needs a moment for its election after a takeover, and after its start.
		isExpected := isPlanned || last == Role{} || s.Rec.WholeGeneration == 0
		return Role{IsWarning: last.isAlone || !isExpected,
			Sentence: "this member has no leader, and accepts no writes"}
	}
	if s.RecStatus == failover.Unread { // only the record says whether the other roles are planned
		return last
	}
	switch s.Phase {
	case failover.Alone:
		role := aloneRole(s, isPlanned)
		role.isAlone = true
		return role
	case failover.Lost, failover.Fenced:
		return outRole(s, isPlanned, last)
	}
	return last
}

func aloneRole(s *failover.State, isPlanned bool) Role {
	switch t := TakeoverOf(s); {
	case t.Forced:
		return Role{IsWarning: true,
			Sentence: "this member took over by a forced claim, and accepts writes alone"}
	case t.ID != "":
		return Role{IsWarning: true,
			Sentence: "this member took over, and accepts writes alone until the other one rejoins"}
	case isPlanned:
		return Role{Sentence: "this member accepts writes alone, because the other one left as planned"}
	}
	return Role{Sentence: "this member accepts writes alone"}
}

func outRole(s *failover.State, isPlanned bool, last Role) Role {
	otherIsAlone := s.Rec.Survivor.ID != 0 && !s.Rec.Names(s.Obs.Member) && s.Rec.WholeGeneration == 0
	switch {
	case otherIsAlone && (isPlanned || last.hasLeft):
		return Role{Sentence: "this member left the pair as planned", hasLeft: true}
	case otherIsAlone:
		return Role{IsWarning: true,
			Sentence: "the other member took over, and this member is out until it rejoins"}
	case s.Why == failover.RecordUnread: // the last read of the record may be from before the removal
		return last
	}
	return Role{IsWarning: !isPlanned,
		Sentence: "this member is out of the pair, and must not accept writes"}
}
