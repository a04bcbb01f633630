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
// third voter by mistake is still judged as a pair.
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
	if newest == nil || p.Arbiter.Record != nil {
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

// judgeVoters calls a cluster protected if every voter follows one leader.
func (j *judge) judgeVoters(voters []Member) {
	var leader string
	var term uint64
	for _, m := range voters {
		if n := m.etcd; n != nil && n.Leader != 0 && n.Term >= term {
			leader, term = arbiter.FormatID(n.Leader), n.Term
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
	j.Cluster = c
	j.Unseen = slices.DeleteFunc(j.Unseen, func(s string) bool {
		return strings.HasPrefix(s, "agent at ") // none is expected
	})
	without, silent := strings.Join(c.WithoutLeader, ", "), strings.Join(c.Silent, ", ")
	if leader != "" {
		c.Leader = j.member(leader).String()
	}
	switch quorum := len(voters)/2 + 1; {
	case leader == "" && len(c.Silent) >= quorum:
		j.is(Unclear, "No leader at %s, and no answer from %s.", without, silent)
		j.next("The silent voters are a majority and may have a leader: ask at one of them.")
		j.Protection = Unknown
	case leader == "":
		j.is(NoLeader, "Nothing takes writes: no leader at %s.", without)
		j.next("A leader needs %d of the %d voters to reach each other.", quorum, len(voters))
	case without != "":
		j.is(Partitioned, "%s leads. No leader at %s, where no writes are taken.", c.Leader, without)
		j.next("`twok leader` moves the lead to a member that reaches everybody, if there is one.")
	case silent != "":
		j.is(Unclear, "%s leads. No answer from %s.", c.Leader, silent)
		j.next("A silent voter is down, or cut off from here: ask at another member.")
		j.Protection = Unknown
	default:
		j.is(Together, "%s leads, and all %d voters take writes.", c.Leader, len(voters))
		j.Protection = Yes
	}
	if leader != "" {
		j.alarms()
	}
	if j.State == Together {
		j.next("Writes continue with %d of them down, if the rest reach each other. "+
			"A partition between two followers shows only at those two.", (len(voters)-1)/2)
	} else if j.State == Alarm {
		j.next("See etcdctl alarm list and etcd's log.")
	}
	j.Protected = j.Protection == Yes
}

// LeaderOf names the leader that a member has: "none", or empty if that is not known.
func (p *Pair) LeaderOf(m Member) string {
	switch id, known := m.leader(); {
	case !known:
		return ""
	case id == "":
		return "none"
	default:
		return fmt.Sprint((&judge{Pair: p}).member(id))
	}
}
