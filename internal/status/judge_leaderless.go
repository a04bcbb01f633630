package status

import (
	"fmt"
	"strings"
	"time"

	"twok/arbiter"
	"twok/internal/daemon"
	"twok/internal/pair/failover"
)

// overdue is the age at which a survivor's next confirmation is missed. It confirms at least once
// a minute (P10); the rest is for a slow store and for clocks that differ.
const overdue = 90 * time.Second

// claimed judges a pair whose record names a survivor that is not seen to lead.
func (j *judge) claimed() {
	rec := j.rec
	s := j.member(arbiter.FormatID(rec.Survivor.ID))
	confirmed := rec.Confirmed.Index != 0
	sign, last := rec.ClaimedAt, "it claimed"
	if confirmed {
		sign, last = rec.ConfirmedAt, "it last confirmed"
	}
	age := j.now.Sub(time.UnixMilli(sign)).Round(time.Second)
	ago := fmt.Sprintf("%v ago", max(age, 0))
	alone, others := "took over", "The other member rejoins when the two reach each other."
	switch {
	case rec.Drain && rec.HandOver:
		alone = "took over for a hand-over"
		others = "The other member rejoins when both run. If this one was stopped too, start it."
	case rec.Drain:
		alone, others = "took over for a drain", "The other member is drained until twok undrain."
	}
	switch {
	case failover.Ordered(*rec, rec.Survivor.ID):
		j.is(TakingOver, "A forced claim names %s, and its agent has not carried it out yet.", s)
		j.next("Writes resume when it has. Until then only an overridden survivor could take writes.")
	case s.leaderless() && !confirmed:
		j.is(TakingOver, "Nothing takes writes now: %s claimed %s, and does not lead yet.", s, ago)
		j.next("Writes resume at %s when its etcd has started.", s)
	case s.leaderless():
		j.is(SurvivorDown, "Nothing takes writes now: %s %s, and its etcd does not lead.", s, alone)
		j.next("Writes resume when the etcd of %s leads again. Only it has the newest writes.", s)
	case age < -overdue:
		j.is(Unclear, "%s %s, and whether it takes writes cannot be seen from here.", s, alone)
		j.next("The times in the record tell nothing, because this clock is %v behind them.", -age)
	case age > overdue:
		j.is(SurvivorSilent, "%s %s and may be lost: it cannot be seen from here, and %s %s.",
			s, alone, last, ago)
		j.next("If %s is lost, nothing can write until it is back. If it only does not reach the "+
			"arbiter, or its agent has exited, it still takes writes: find that out first.", s)
	case !confirmed:
		j.is(TakingOver, "%s is taking over: it claimed %s, and cannot be seen from here.", s, ago)
		j.next("Writes resume at %s when its etcd has started. %s", s, others)
	default:
		j.is(SurvivorUnseen, "%s %s and took writes %s, says the record; it cannot be seen from here.",
			s, alone, ago)
		j.next("%s confirms in the record once a minute while it leads. %s", s, others)
	}
	if !s.leaderless() {
		j.cure("run twok status on the machine of %s", s)
		if rec.Drain && !rec.HandOver && j.State == SurvivorUnseen {
			j.Protection = Unknown
		}
	}
}

// unclaimed judges a pair in which no leader is seen, and of which no record names a survivor.
func (j *judge) unclaimed() {
	out := j.those(func(m Member) bool { return m.leaderless() || m.learner() })
	denied := j.those(func(m Member) bool { return m.Reason == failover.EtcdAuth.String() })
	switch {
	case len(out) == 0 && len(denied) > 0:
		j.is(Unclear,
			"Whether the pair takes writes cannot be seen: etcd's authentication refuses twok.")
		j.next("%s.", reasons(denied))
	case len(out) == 0:
		j.is(Unclear, "Whether the pair takes writes cannot be seen: no etcd answers.")
		j.Protection = Unknown
		if not := j.those(func(m Member) bool { return m.Reason != "" }); len(not) > 0 {
			j.next("%s.", reasons(not))
			j.Protection = No
		} else {
			j.noAgent()
		}
		j.cure("give --endpoints with the client URL of a member, and the --client-… flags for TLS")
	case len(out) == 1 && (j.rec == nil || len(j.Members) > 2): // the rest may have gone on
		others := j.those(func(m Member) bool { return m.ID != out[0].ID })
		j.is(Unclear, "%s takes no writes, and whether %s does cannot be seen from here.",
			out[0], names(others))
		j.next("If %s took over, %s rejoins when the two reach each other.", names(others), out[0])
		j.cureRecord()
		j.cure("run twok status on the machine of %s", names(others))
	default:
		j.is(NoLeader, "Nothing takes writes now: there is no leader.")
		j.whoTakesOver()
	}
}

// whoTakesOver says what the agents of a pair without a leader will do.
func (j *judge) whoTakesOver() {
	claims := j.those(func(m Member) bool {
		waits := m.in(failover.Leaderless) && m.Reason == failover.NoLeader.String()
		acts := m.in(failover.Stopping, failover.Deciding, failover.Claiming, failover.Appending,
			failover.Rechecking)
		return (waits || acts) && m.agent.Mode != string(daemon.Observe)
	})
	paused := j.rec != nil && failover.Suspended(*j.rec) != failover.None
	if len(claims) > 0 && j.Arbiter.failed() {
		j.next("Whether a member takes over is not known: " + arbiterNeeded)
		j.cureRecord()
		return
	}
	if len(claims) > 0 && j.wrong != "" {
		j.next("Whether a member takes over is not known: %s.", j.wrong)
		j.cureRecord()
		return
	}
	if len(claims) > 0 && !paused {
		j.next("A failover is under way: unless a leader is elected first, " +
			"one member takes over when claim-after has passed.")
		return
	}
	var says []string
	for _, m := range j.Members {
		switch {
		case m.Armed == nil:
			says = append(says, fmt.Sprintf("Whether %s takes over cannot be seen, "+
				"because its agent does not answer.", m))
		case *m.Armed:
			says = append(says, fmt.Sprintf("The agent of %s has not noticed that yet.", m))
		default:
			says = append(says, fmt.Sprintf("%s does not take over now (%s).", m, m.Reason))
		}
	}
	j.next("%s", strings.Join(says, " "))
	if unseen := j.those(func(m Member) bool { return m.Armed == nil }); len(unseen) > 0 {
		j.cureAgents(unseen)
	}
}
