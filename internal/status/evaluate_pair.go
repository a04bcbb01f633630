package status

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	etcdapi "twok/internal/etcd/api"
	"twok/internal/pair/failover"
	"twok/internal/pair/protection"
	"twok/internal/ui"
)

// arbiterNeeded is said in place of a promise that a member takes over.
const arbiterNeeded = "that needs the arbiter, which cannot be read from here."

// evaluateTogether is for a pair that has a leader. Only its agent knows whether a member is armed.
func (ev *evaluation) evaluateTogether(leader string) {
	pair := ev.claimOrder(leader)
	ev.setState(Together, "The pair accepts writes, and %s leads.", ev.member(leader))
	var armed, unarmed, unseen []Member
	for _, m := range pair {
		switch {
		case m.Armed == nil:
			unseen = append(unseen, m)
		case *m.Armed:
			armed = append(armed, m)
		default:
			unarmed = append(unarmed, m)
		}
	}
	suspended := failover.None
	if ev.rec != nil {
		suspended = failover.Suspended(*ev.rec)
	}
	incomplete := len(armed)+len(unarmed) < 2
	switch {
	case ev.hasThirdVoter(leader):
		ev.setOutlook("etcd has more than two voters, so a majority of them keeps accepting writes in " +
			"a partition. The agents do not take over: docs/leader.md#from-two-members-to-three.")
		return
	case suspended != failover.None: // the agents may not know it yet
		ev.setOutlook("The pair is %s. Until that ends, writes stop if the link or a site is lost.",
			suspended)
		return
	case ev.Arbiter.WriteError != "": // the agents write the record only once a minute
		ev.setOutlook("If the network partitions now, writes stop: the arbiter rejects writes.")
		return
	case (len(unarmed) == 0 || len(armed) > 0) && ev.recordProblem != "":
		// The agents may not have read that record yet.
		ev.setOutlook("What a network partition would do is not known: %s.", ev.recordProblem)
		if len(unarmed) == 0 {
			ev.Protection = Unknown
		}
		ev.addRecordRemedy()
	case len(armed) > 0 && ev.Arbiter.failed(): // the agents read the record only once a minute
		ev.setOutlook("Whether a member could take over is not known: " + arbiterNeeded)
		if len(unarmed) == 0 {
			ev.Protection = Unknown
		}
		ev.addRecordRemedy()
	case len(armed) == 2:
		ev.evaluateArmed(armed, leader)
	case len(armed) == 1 && slices.ContainsFunc(unarmed, Member.cannotWrite):
		ev.setOutlook("Whether a member could take over is not known: %s.", reasons(unarmed))
	case len(armed) == 1 && !incomplete:
		ev.setOutlook("If the network partitions now, %s takes over. If its site is lost, "+
			"writes stop: %s.", armed[0], reasons(unarmed))
	case !incomplete:
		ev.setOutlook("If the network partitions now, writes stop: %s.", reasons(unarmed))
	case len(armed) == 1:
		ev.setOutlook("%s could take over. The state of %s is unknown, "+
			"because its agent does not respond.", armed[0], names(unseen))
	case len(unarmed) == 1:
		ev.setOutlook("%s. Whether %s is armed is unknown, because its agent does not respond.",
			reasons(unarmed), names(unseen))
	default:
		ev.explainFromRecord()
	}
	if incomplete {
		ev.addAgentsRemedy(unseen)
		if len(unarmed) == 0 {
			ev.Protection = Unknown
		}
	}
}

// evaluateArmed is for two armed members, in the order in which they claim.
func (ev *evaluation) evaluateArmed(pair []Member, leader string) {
	gap := protection.Gap(protection.Member{Name: pair[0].String(), Report: pair[0].agentReport()},
		protection.Member{Name: pair[1].String(), Report: pair[1].agentReport()})
	switch {
	case gap.Cause == protection.None:
		ev.Protection = Yes
	case gap.Cause != protection.LostWrites: // those are the first thing that the status says
		ev.setOutlook("The pair is not protected, because %s.", gap.What)
		return
	}
	ev.setOutlook("If the network partitions now, %s takes over. If its site is lost, %s does.",
		pair[0], pair[1])
	if pair[0].claimWait() == 0 || pair[1].claimWait() == 0 {
		ev.setOutlook("If the network partitions now, one of the members takes over. " +
			"If one site is lost, the other one does.")
	}
	ev.Outlook += preferenceOf(pair, leader) + differenceOf(pair)
}

// differenceOf names unequal values of claim-after, as a replaced machine may bring. They override
// the leadership and the weights.
func differenceOf(pair []Member) string {
	var after [2]time.Duration
	for i := range after {
		if report := pair[i].agentReport(); report != nil {
			after[i] = time.Duration(report.ClaimAfterMS) * time.Millisecond
		}
	}
	if after[0] == after[1] || min(after[0], after[1]) == 0 {
		return ""
	}
	return fmt.Sprintf(" claim-after is %v at %s and %v at %s, so the shorter one wins whoever "+
		"leads: set the same value on both.", after[0], ui.Printable(pair[0].String()), after[1],
		ui.Printable(pair[1].String()))
}

// cannotWrite says whether the store has not taken this agent's last write. The other agent writes
// only once a minute, so it may not know yet.
func (m Member) cannotWrite() bool {
	return m.says(failover.WriteFailed) || m.says(failover.RecordForbidden)
}

// hasThirdVoter believes the leader's member list, or else the agents.
func (ev *evaluation) hasThirdVoter(leader string) bool {
	if n := ev.member(leader).etcd; n != nil && len(n.Members) > 0 {
		isLearner := func(l etcdapi.Member) bool { return l.Learner }
		return len(slices.DeleteFunc(slices.Clone(n.Members), isLearner)) > 2
	}
	return slices.ContainsFunc(ev.Members, func(m Member) bool { return m.says(failover.ThirdVoter) })
}

// claimWait is zero if the agent does not report it.
func (m Member) claimWait() int64 {
	if report := m.agentReport(); report != nil {
		return report.ClaimWaitMS
	}
	return 0
}

// preferenceOf says what the weights of two armed members mean, or nothing if they are equal (P32).
func preferenceOf(pair []Member, leader string) string {
	heavier := slices.MaxFunc(pair, func(a, b Member) int { return cmp.Compare(a.Weight, b.Weight) })
	switch name := ui.Printable(heavier.String()); {
	case pair[0].Weight == pair[1].Weight:
		return ""
	case heavier.ID == leader, etcdapi.Minor(pair[0].Version) != etcdapi.Minor(pair[1].Version):
		return " " + name + " has the higher weight."
	default:
		return " " + name + " has the higher weight, and leads after --return-after."
	}
}

// claimOrder returns the members of this leader's cluster, in the order in which their agents claim
// (P20). An agent that answers for another cluster is not among them.
func (ev *evaluation) claimOrder(leader string) []Member {
	pair := ev.filter(func(m Member) bool {
		id, _ := m.leader()
		return m.ID != "" && (id == "" || id == leader)
	})
	follows := func(m Member) int {
		if m.ID == leader {
			return 0
		}
		return 1
	}
	slices.SortStableFunc(pair, func(a, b Member) int {
		return cmp.Or(cmp.Compare(a.claimWait(), b.claimWait()), cmp.Compare(follows(a), follows(b)))
	})
	return pair
}

// explainFromRecord repeats what the record means.
func (ev *evaluation) explainFromRecord() {
	if ev.rec != nil && len(ev.Arbiter.Meaning) > 0 {
		ev.setOutlook("No agent responds. The record says: %s", strings.Join(ev.Arbiter.Meaning, " "))
		return
	}
	ev.setOutlook(
		"No agent responds, and no record was read: the effect of a network partition is unknown.")
}

// addAgentsRemedy says how to see the agents of these members.
func (ev *evaluation) addAgentsRemedy(unseen []Member) {
	alarm := slices.ContainsFunc(ev.Members, func(m Member) bool {
		return strings.Contains(strings.Join(m.Errors, " "), "alarm:")
	})
	mayReport := func(m Member) bool { return !m.keepsNoReport }
	if len(unseen) > 0 && !slices.ContainsFunc(unseen, mayReport) {
		why := "it is stopped, or not in enforce mode"
		if alarm {
			why = "etcd has an alarm"
		}
		ev.addRemedy("run twok status on the machine of %s: "+
			"its agent keeps no report in etcd, because %s", names(unseen), why)
		return
	}
	ev.addRemedy("run twok status on the machine of %s; to see both members from one place, "+
		"give each agent a --health-listen that is not on loopback (such as :7380), or pass --agents",
		names(unseen))
}

func reasons(ms []Member) string {
	var all []string
	for _, m := range ms {
		all = append(all, fmt.Sprintf("%s is not armed (%s)", m, m.Reason))
	}
	return strings.Join(all, "; ")
}
