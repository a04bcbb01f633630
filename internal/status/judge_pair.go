package status

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"twok/internal/daemon/check"
	etcdapi "twok/internal/etcd/api"
	"twok/internal/pair/agentreport"
	"twok/internal/pair/failover"
)

// arbiterNeeded is said in place of a promise that a member takes over.
const arbiterNeeded = "that needs the arbiter, which cannot be read from here."

// together judges a pair that has a leader. Only its agent knows whether a member is armed.
func (j *judge) together(leader string) {
	pair := j.pairOf(leader)
	j.is(Together, "The pair takes writes, and %s leads.", j.member(leader))
	var armed, not, unseen []Member
	for _, m := range pair {
		switch {
		case m.Armed == nil:
			unseen = append(unseen, m)
		case *m.Armed:
			armed = append(armed, m)
		default:
			not = append(not, m)
		}
	}
	suspended := failover.None
	if j.rec != nil {
		suspended = failover.Suspended(*j.rec)
	}
	blind := len(armed)+len(not) < 2
	switch {
	case suspended != failover.None: // the agents may not know it yet
		j.next("The pair is %s. Until that ends, nothing can write if the link or a site is lost.",
			suspended)
		return
	case (len(not) == 0 || len(armed) > 0) && j.wrong != "": // the agents may not have read it yet
		j.next("What a network partition would do is not known: %s.", j.wrong)
		if len(not) == 0 {
			j.Protection = Unknown
		}
		j.cureRecord()
	case len(armed) > 0 && j.Arbiter.failed(): // the agents read the record only once a minute
		j.next("Whether a member could take over is not known: " + arbiterNeeded)
		if len(not) == 0 {
			j.Protection = Unknown
		}
		j.cureRecord()
	case len(armed) == 2:
		j.next("If the network partitions now, %s takes over. If its site is lost, %s does.",
			armed[0], armed[1])
		j.Protection = Yes
	case len(armed) == 1 && !blind:
		j.next("If the network partitions now, %s takes over. "+
			"If its site is lost, nothing can write: %s.", armed[0], reasons(not))
	case !blind:
		j.next("If the network partitions now, nothing can write: %s.", reasons(not))
	case len(armed) == 1:
		j.next("%s could take over. Whether %s could cannot be seen, because its agent does not answer.",
			armed[0], names(unseen))
	case len(not) == 1:
		j.next("%s. Whether %s is armed cannot be seen, because its agent does not answer.",
			reasons(not), names(unseen))
	default:
		j.noAgent()
	}
	if blind {
		j.cureAgents(unseen)
		if len(not) == 0 {
			j.Protection = Unknown
		}
	}
}

// pairOf are the members of this leader's cluster, in the order in which their agents claim (P20).
// An agent that answers for another cluster is not among them.
func (j *judge) pairOf(leader string) []Member {
	pair := j.those(func(m Member) bool {
		id, _ := m.leader()
		return m.ID != "" && (id == "" || id == leader)
	})
	older := func(m Member) bool {
		minor := etcdapi.Minor(m.Version)
		newer := func(o Member) bool { return minor != 0 && minor < etcdapi.Minor(o.Version) }
		return len(j.those(newer)) > 0
	}
	untried := func(c agentreport.Check) bool {
		return c.Name == "next-start" && c.State == check.Warning.String()
	}
	turn := func(m Member) int {
		switch {
		case older(m):
			return 0
		case slices.ContainsFunc(m.Checks, untried):
			return 3
		case m.ID == leader:
			return 1
		}
		return 2
	}
	slices.SortStableFunc(pair, func(a, b Member) int { return cmp.Compare(turn(a), turn(b)) })
	return pair
}

// noAgent repeats what the record means.
func (j *judge) noAgent() {
	if j.rec != nil && len(j.Arbiter.Words) > 0 {
		j.next("No agent answers. The record says: %s", strings.Join(j.Arbiter.Words, " "))
		return
	}
	j.next("No agent answers, and no record was read: " +
		"nobody can say what a network partition would do.")
}

// cureAgents says how to see the agents of these members.
func (j *judge) cureAgents(unseen []Member) {
	alarm := slices.ContainsFunc(j.Members, func(m Member) bool {
		return strings.Contains(strings.Join(m.Errors, " "), "alarm:")
	})
	mayReport := func(m Member) bool { return !m.keepsNoReport }
	if len(unseen) > 0 && !slices.ContainsFunc(unseen, mayReport) {
		why := "it is stopped, not in mode enforce, or of an earlier release"
		if alarm {
			why = "etcd has an alarm"
		}
		j.cure("run twok status on the machine of %s: its agent keeps no report in etcd, because %s",
			names(unseen), why)
		return
	}
	j.cure("run twok status on the machine of %s; to see both members from one place, "+
		"give each agent a --health-listen that is not on loopback (such as :7380), or give --agents",
		names(unseen))
}

func reasons(ms []Member) string {
	var all []string
	for _, m := range ms {
		all = append(all, fmt.Sprintf("%s is not armed (%s)", m, m.Reason))
	}
	return strings.Join(all, "; ")
}
