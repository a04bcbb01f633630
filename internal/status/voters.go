package status

import (
	"fmt"
	"slices"
	"strings"

	"twok/arbiter"
	etcdapi "twok/internal/etcd/api"
)

// Partitioned is the state of three or more voters with a leader, if one is seen without it.
const Partitioned State = "partitioned"

// Cluster is what was seen of three or more voters. Members are named as in a sentence.
type Cluster struct {
	Voters        int      `json:"voters"`
	Leader        string   `json:"leader"`         // empty: nobody names one
	WithoutLeader []string `json:"without_leader"` // voters that name no leader, or a former one
	Silent        []string `json:"silent"`         // voters that did not answer
}

// voters returns them if these are three or more without any sign of a pair. A pair that has got a
// third voter by mistake is still evaluated as a pair.
func (p *Pair) voters() (voters []Member) {
	var newest *etcdapi.Answer
	for _, m := range p.Members {
		if m.agent != nil {
			return nil
		}
		if n := m.etcd; n != nil && len(n.Members) > 0 && (newest == nil || n.Applied > newest.Applied) {
			newest = n
		}
	}
	// The record of a pair that has grown stays, so that the members can be a pair again.
	if rec := p.Arbiter.Record; newest == nil || rec != nil && namesLoneSurvivor(rec) {
		return nil
	}
	for _, m := range p.Members {
		if slices.ContainsFunc(newest.Members, func(l etcdapi.Member) bool {
			return !l.Learner && arbiter.FormatID(l.ID) == m.ID
		}) {
			voters = append(voters, m)
		}
	}
	if len(voters) < 3 {
		return nil
	}
	return voters
}

// evaluateVoters calls a cluster protected if every voter follows one leader.
func (ev *evaluation) evaluateVoters(voters []Member) {
	var leader string
	var term uint64
	for _, m := range voters {
		if n := m.etcd; n != nil && n.Leader != 0 && n.Term >= term {
			leader = arbiter.FormatID(n.Leader)
			term = n.Term
		}
	}
	c := &Cluster{Voters: len(voters), WithoutLeader: []string{}, Silent: []string{}}
	for _, m := range voters {
		if id, known := m.leader(); !known {
			c.Silent = append(c.Silent, m.String())
		} else if id == "" || id != leader {
			c.WithoutLeader = append(c.WithoutLeader, m.String())
		}
	}
	ev.Cluster = c
	ev.Unanswered = slices.DeleteFunc(ev.Unanswered, func(s string) bool {
		return slices.Contains(ev.silentAgents, s) // no agent is expected
	})
	without := strings.Join(c.WithoutLeader, ", ")
	silent := strings.Join(c.Silent, ", ")
	if leader != "" {
		c.Leader = ev.member(leader).String()
	}
	switch quorum := len(voters)/2 + 1; {
	case leader == "" && len(c.Silent) >= quorum:
		ev.setState(Unclear, "No leader at %s, and no answer from %s.", without, silent)
		ev.setOutlook(
			"The unreachable voters are a majority and may have a leader: run twok status on one of them.")
		ev.Protection = Unknown
	case leader == "":
		ev.setState(NoLeader, "No member accepts writes: no leader at %s.", without)
		ev.setOutlook("A leader needs %d of the %d voters to reach each other.", quorum, len(voters))
	case without != "":
		ev.setState(Partitioned, "%s leads. No leader at %s, where writes fail.",
			c.Leader, without)
		ev.setOutlook(
			"`twok leader` transfers the leadership to a member that reaches all others, if there is one.")
	case silent != "":
		ev.setState(Unclear, "%s leads. No answer from %s.", c.Leader, silent)
		ev.setOutlook("Such a voter is down or unreachable from here: run twok status on another member.")
		ev.Protection = Unknown
	default:
		ev.setState(Together, "%s leads, and all %d voters accept writes.", c.Leader, len(voters))
		ev.Protection = Yes
	}
	if leader != "" {
		ev.evaluateAlarms()
	}
	if ev.State == Together {
		ev.setOutlook("Writes continue with %d of them down, if the rest reach each other. "+
			"A partition between two followers is visible only from those two.", (len(voters)-1)/2)
	} else if ev.State == Alarm {
		ev.setOutlook("See etcdctl alarm list and etcd's log.")
	}
	ev.Protected = ev.Protection == Yes
}

// LeaderOf names the leader that a member has: "none", or empty if that is not known.
func (p *Pair) LeaderOf(m Member) string {
	switch id, known := m.leader(); {
	case !known:
		return ""
	case id == "":
		return "none"
	default:
		return fmt.Sprint((&evaluation{Pair: p}).member(id))
	}
}
