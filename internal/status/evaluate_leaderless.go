package status

import (
	"fmt"
	"strings"
	"time"

	"twok/arbiter"
	"twok/internal/daemon"
	"twok/internal/pair/failover"
	"twok/internal/pair/news"
)

// evaluateClaimed is for a pair whose record names a survivor that is not seen to lead.
func (ev *evaluation) evaluateClaimed() {
	rec := ev.rec
	s := ev.member(arbiter.FormatID(rec.Survivor.ID))
	confirmed := rec.Confirmed.Index != 0
	lastSign := rec.ClaimedAt
	last := "it claimed"
	if confirmed {
		lastSign = rec.ConfirmedAt
		last = "it last confirmed"
	}
	age := ev.now.Sub(time.UnixMilli(lastSign)).Round(time.Second)
	ago := fmt.Sprintf("%v ago", max(age, 0))
	alone := "took over"
	others := "The other member rejoins when the two reach each other."
	switch {
	case rec.Drain && rec.HandOver:
		alone = "took over for a hand-over"
		others = "The other member rejoins when both run. If this one was stopped too, start it."
	case rec.Drain:
		alone = "took over for a drain"
		others = "The other member is drained until twok undrain."
	}
	switch {
	case failover.Ordered(*rec, rec.Survivor.ID):
		ev.setState(TakingOver, "A forced claim names %s, and its agent has not carried it out yet.", s)
		ev.setOutlook(
			"Writes resume when it has. Until then only an overridden survivor could accept writes.")
	case s.leaderless() && !confirmed:
		ev.setState(TakingOver, "No member accepts writes: %s claimed %s, and does not lead yet.", s, ago)
		ev.setOutlook("Writes resume at %s when its etcd has started.", s)
	case s.leaderless():
		ev.setState(SurvivorDown,
			"No member accepts writes: %s %s, and its etcd does not lead.", s, alone)
		ev.setOutlook("Writes resume when the etcd of %s leads again. Only it has the newest writes.", s)
	case age < -news.ConfirmationTimeout:
		ev.setState(Unclear,
			"%s %s, and whether it accepts writes cannot be determined from here.", s, alone)
		ev.setOutlook("The times in the record are meaningless, because this clock is %v behind them.",
			-age)
	case age > news.ConfirmationTimeout:
		ev.setState(SurvivorSilent, "%s %s and may be lost: it cannot be reached from here, and %s %s.",
			s, alone, last, ago)
		ev.setOutlook("If %s is lost, writes stop until it is back. If it merely cannot reach the "+
			"arbiter, or its agent has exited, it still accepts writes: find that out first.", s)
	case !confirmed:
		ev.setState(TakingOver,
			"%s is taking over: it claimed %s, and cannot be reached from here.", s, ago)
		ev.setOutlook("Writes resume at %s when its etcd has started. %s", s, others)
	default:
		ev.setState(SurvivorUnseen,
			"%s %s and, according to the record, accepted writes %s; "+
				"it cannot be reached from here.", s, alone, ago)
		ev.setOutlook("%s confirms in the record once a minute while it leads. %s", s, others)
	}
	if !s.leaderless() {
		ev.addRemedy("run twok status on the machine of %s", s)
		if rec.Drain && !rec.HandOver && ev.State == SurvivorUnseen {
			ev.Protection = Unknown
		}
	}
}

// evaluateUnclaimed is for a pair in which no leader is seen, and of which no record names a
// survivor.
func (ev *evaluation) evaluateUnclaimed() {
	out := ev.filter(func(m Member) bool { return m.leaderless() || m.learner() })
	denied := ev.filter(func(m Member) bool { return m.says(failover.EtcdAuth) })
	switch {
	case len(out) == 0 && len(denied) > 0:
		ev.setState(Unclear,
			"Whether the pair accepts writes is unknown: etcd's authentication rejects twok.")
		ev.setOutlook("%s.", reasons(denied))
	case len(out) == 0:
		ev.setState(Unclear, "Whether the pair accepts writes is unknown: no etcd responds.")
		ev.Protection = Unknown
		if unarmed := ev.filter(func(m Member) bool { return m.Reason != "" }); len(unarmed) > 0 {
			ev.setOutlook("%s.", reasons(unarmed))
			ev.Protection = No
		} else {
			ev.explainFromRecord()
		}
		ev.addRemedy("pass --endpoints with the client URL of a member, and the --client-… flags for TLS")
	case len(out) == 1 && out[0].says(failover.StartWaits):
		ev.setState(Unclear,
			"%s does not accept writes: its etcd starts when the record allows it.", out[0])
		ev.setOutlook("If the arbiter will not be back soon, see docs/tasks/no-writes.md.")
	case len(out) == 1 && (ev.rec == nil || len(ev.Members) > 2): // the rest may have taken over
		others := ev.filter(func(m Member) bool { return m.ID != out[0].ID })
		ev.setState(Unclear,
			"%s does not accept writes, and whether %s does cannot be determined from here.",
			out[0], names(others))
		ev.setOutlook("If %s took over, %s rejoins when the two reach each other.", names(others), out[0])
		ev.addRecordRemedy()
		ev.addRemedy("run twok status on the machine of %s", names(others))
	default:
		ev.setState(NoLeader, "No member accepts writes: there is no leader.")
		ev.explainTakeover()
	}
}

// explainTakeover says what the agents of a pair without a leader will do.
func (ev *evaluation) explainTakeover() {
	claims := ev.filter(func(m Member) bool {
		waits := m.hasRole(failover.Leaderless) && m.says(failover.NoLeader)
		acts := m.hasRole(failover.Stopping, failover.Deciding, failover.Claiming, failover.Appending,
			failover.Rechecking)
		return (waits || acts) && m.agent.Mode != string(daemon.Observe)
	})
	paused := ev.rec != nil && failover.Suspended(*ev.rec) != failover.None
	if len(claims) > 0 && ev.Arbiter.failed() {
		ev.setOutlook("Whether a member takes over is not known: " + arbiterNeeded)
		ev.addRecordRemedy()
		return
	}
	if len(claims) > 0 && ev.recordProblem != "" {
		ev.setOutlook("Whether a member takes over is not known: %s.", ev.recordProblem)
		ev.addRecordRemedy()
		return
	}
	if len(claims) > 0 && !paused {
		ev.setOutlook("A failover is under way: unless a leader is elected first, " +
			"one member takes over when claim-after has passed.")
		return
	}
	var says []string
	for _, m := range ev.Members {
		switch {
		case m.Armed == nil:
			says = append(says, fmt.Sprintf(
				"Whether %s takes over is unknown, because its agent does not respond.", m))
		case *m.Armed:
			says = append(says, fmt.Sprintf("The agent of %s has not noticed that yet.", m))
		default:
			says = append(says, fmt.Sprintf("%s does not take over now (%s).", m, m.Reason))
		}
	}
	ev.setOutlook("%s", strings.Join(says, " "))
	if unseen := ev.filter(func(m Member) bool { return m.Armed == nil }); len(unseen) > 0 {
		ev.addAgentsRemedy(unseen)
	}
}
