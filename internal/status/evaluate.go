package status

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"twok/arbiter"
	"twok/internal/pair/failover"
	"twok/internal/pair/maintain"
	"twok/internal/pair/recordtext"
)

// State is Pair.Now in one word, for scripts.
type State string

// The states.
const (
	Together       State = "together"        // both members take writes
	Alone          State = "alone"           // one does, after a failover or a removal by hand
	Drained        State = "drained"         // one does, and the other one is out by plan
	HandedOver     State = "handed-over"     // one does, and the other one rejoins at its next start
	Alarm          State = "alarm"           // there is a leader, and etcd reports an alarm or error
	Overridden     State = "overridden"      // one takes writes that will be given up
	NoLeader       State = "no-leader"       // none does, and none has claimed
	TakingOver     State = "taking-over"     // one is named, and does not lead yet
	SurvivorDown   State = "survivor-down"   // the survivor is seen without a leader
	SurvivorUnseen State = "survivor-unseen" // it cannot be seen, and has confirmed a short time ago
	SurvivorSilent State = "survivor-silent" // it cannot be seen, and its confirmation is overdue
	Restored       State = "restored"        // one or both are from a snapshot; the record is newer
	Unclear        State = "unknown"         // too little can be seen
)

const splitBrainSteps = "docs/tasks/split-brain.md"

// Protection distinguishes "not protected" from "that cannot be seen".
type Protection string

// The answers to whether the pair is protected.
const (
	Yes     Protection = "yes"
	No      Protection = "no"
	Unknown Protection = "unknown"
)

// Reached says whether anything of the pair answered.
func (p Pair) Reached() bool {
	return p.Arbiter.Record != nil || slices.ContainsFunc(p.Members, Member.answered)
}

// evaluation is one run of Pair.Evaluate.
type evaluation struct {
	*Pair
	now time.Time
	// rec is the record, if it speaks of these members as they are now. It is nil if the record was
	// not read, is another cluster's, or is older than what an agent has read.
	rec *arbiter.Record
	// recordProblem says why rec is nil although the store has answered. Otherwise it is empty.
	recordProblem string
}

// Evaluate says who takes writes now, what comes next, and whether the pair is protected. now is
// compared with the times in the record, which are by their writers' clocks.
func (p *Pair) Evaluate(now time.Time) {
	ev := &evaluation{Pair: p, now: now}
	p.Remedies = []string{}
	p.Protection = No
	if p.Arbiter.Record != nil {
		p.Arbiter.Meaning = recordtext.Explain(*p.Arbiter.Record, now)
	}
	if voters := p.voters(); voters != nil {
		ev.evaluateVoters(voters)
		return
	}
	p.warnOfSilence()
	p.sumUpBackups()
	ev.validateRecord()
	leader := ev.leader()
	alone := ev.filter(Member.alone)
	switch {
	case !p.Reached():
		ev.setState(Unclear, "No member, agent or record was reachable.")
		ev.Outlook = ev.Now
		ev.Protection = Unknown
	case len(alone) > 0:
		ev.evaluateAlone(alone)
	case leader != "": // a restored pair that keeps its leader gets a new token, and is armed
		ev.evaluateTogether(leader)
	case len(ev.restored()) > 0:
		ev.explainRestore()
	case ev.rec != nil && namesLoneSurvivor(ev.rec):
		ev.evaluateClaimed()
	default:
		ev.evaluateUnclaimed()
	}
	if ev.rec != nil {
		if why := failover.Suspended(*ev.rec); why != failover.None && ev.State != Together {
			ev.Outlook += fmt.Sprintf(" The pair is %s: until that ends, no member takes over or rejoins.",
				why)
			if ev.Protection == Unknown {
				ev.Protection = No
			}
		}
	}
	if ev.recordProblem == recordtext.Retired {
		ev.setOutlook("No member can take over by this arbiter, because %s.", recordtext.Retired)
	}
	if len(alone) == 1 && ev.Arbiter.failed() && !alone[0].says(failover.OneMember) {
		ev.Outlook += " No member rejoins until its agent can read the arbiter."
	}
	if ev.State != SurvivorSilent && ev.State != SurvivorDown && ev.State != Restored {
		ev.adviseNoForce()
	}
	if leader != "" {
		ev.evaluateAlarms()
	}
	if lost := ev.filter(Member.lostWrites); len(lost) > 0 {
		ev.Now = fmt.Sprintf("Writes that %s has acknowledged MAY BE LOST. %s", names(lost), ev.Now)
		ev.Protection = No // a store that forgets protects nothing
	}
	p.Protected = p.Protection == Yes
}

func (ev *evaluation) setState(s State, format string, args ...any) {
	ev.State = s
	ev.Now = fmt.Sprintf(format, args...)
}

func (ev *evaluation) setOutlook(format string, args ...any) {
	ev.Outlook = fmt.Sprintf(format, args...)
}

func (ev *evaluation) addRemedy(format string, args ...any) {
	ev.Remedies = append(ev.Remedies, fmt.Sprintf(format, args...))
}

func (ev *evaluation) filter(are func(Member) bool) []Member {
	return slices.DeleteFunc(slices.Clone(ev.Members), func(m Member) bool { return !are(m) })
}

// member is the one with this ID, of which perhaps nothing else is known.
func (ev *evaluation) member(id string) Member {
	if ms := ev.filter(func(m Member) bool { return m.ID == id }); len(ms) > 0 {
		return ms[0]
	}
	if r := ev.Arbiter.Record; r != nil && arbiter.KnownID(r.Survivor.ID) == id {
		return Member{ID: id, Name: r.Survivor.Name}
	}
	return Member{ID: id}
}

// validateRecord decides whether the record speaks of these members as they are now.
func (ev *evaluation) validateRecord() {
	rec := ev.Arbiter.Record
	if rec == nil {
		if ev.Arbiter.answered {
			ev.recordProblem = ev.Arbiter.State
		}
		return
	}
	if failover.IsRetired(*rec) {
		ev.recordProblem = recordtext.Retired
		ev.addRemedy("%s", recordtext.RetiredRemedy)
		return
	}
	for _, m := range ev.Members {
		switch {
		case m.etcd != nil && m.etcd.Cluster != rec.ClusterID:
			ev.recordProblem = "the record belongs to another cluster"
			return
		case m.agentReport() != nil && m.agentReport().Generation > rec.Generation:
			ev.recordProblem = fmt.Sprintf("the record is at generation %d, and the agent of %s has read %d",
				rec.Generation, m, m.agentReport().Generation)
			return
		case m.says(failover.SplitBrain) && arbiter.KnownID(rec.Survivor.ID) == m.ID:
			// By this record it would be the true survivor whose writes are discarded (P37).
			ev.recordProblem = fmt.Sprintf("the record names %s, but the other member has a newer one", m)
			return
		}
	}
	ev.rec = rec
}

// leader is the ID of a member that leads, or empty. A follower's word counts only if that member
// itself cannot be seen, and has not taken over from the follower, as far as the record says.
func (ev *evaluation) leader() string {
	if ms := ev.filter(Member.leads); len(ms) > 0 {
		return ms[0].ID
	}
	for _, m := range ev.Members {
		id, _ := m.leader()
		left := ev.rec != nil && namesLoneSurvivor(ev.rec) && !m.hasRole(failover.Following)
		if id != "" && !left && !ev.member(id).leaderless() {
			return id
		}
	}
	return ""
}

// evaluateAlone is for members that are seen to lead alone. There are two after a forced claim,
// until the overridden one has read the record.
func (ev *evaluation) evaluateAlone(alone []Member) {
	for _, m := range alone {
		if ev.rec != nil && namesLoneSurvivor(ev.rec) && arbiter.FormatID(ev.rec.Survivor.ID) != m.ID {
			ev.setState(Overridden, "%s accepts writes that will be discarded, because the record names %s.",
				m, ev.member(arbiter.FormatID(ev.rec.Survivor.ID)))
			ev.setOutlook("The agent of %s stops its etcd when it reads the record. "+
				"If that agent is not running or cannot reach the arbiter, stop that etcd: "+
				splitBrainSteps, m)
			return
		}
	}
	m := alone[0]
	says := func(why failover.Reason) bool {
		return len(ev.filter(func(m Member) bool { return m.says(why) })) > 0
	}
	drained := says(failover.Drained)
	handedOver := says(failover.HandedOver)
	if ev.rec != nil {
		drained = ev.rec.Drain
		handedOver = ev.rec.Drain && ev.rec.HandOver
	}
	switch {
	case len(alone) > 1:
		ev.setState(Overridden, "%s each accept writes alone, and the writes of one will be discarded.",
			names(alone))
		ev.setOutlook("The record says which member is the survivor. Stop the etcd of the other one: " +
			splitBrainSteps)
		ev.addRecordRemedy()
	case m.says(failover.OneMember):
		ev.setState(Alone, "%s accepts writes: one member, not protected.", m)
		ev.setOutlook("If %s is lost, writes stop until it is back.", m)
		if len(ev.Members) > 1 {
			ev.Outlook += " A second member is joining. If twok pair join has ended there, run it again."
		}
	case len(ev.Members) == 1 && m.agentReport() == nil && ev.Arbiter.URL == "":
		ev.setState(Alone, "%s accepts writes: one member, not protected.", m)
		ev.setOutlook("If %s is lost, writes stop until it is back. "+
			"If it has never had a second member, run twok pair init on its machine.", m)
	case handedOver:
		ev.evaluateHandedOver(m)
	case ev.rec != nil && maintain.HasLeft(*ev.rec):
		ev.setState(Drained, "%s accepts writes alone.", m)
		ev.setOutlook("If %s is lost, writes stop, because %s.", m, maintain.AfterLeave)
	case drained:
		ev.setState(Drained, "%s accepts writes alone, because the other member is drained.", m)
		ev.setOutlook("If %s is lost, writes stop. twok undrain lets the other member rejoin.", m)
	default:
		ev.setState(Alone, "%s accepts writes alone.", m)
		rejoin := "The other member rejoins when the two reach each other. " +
			"If it does not, run twok status there."
		held := ev.filter(func(o Member) bool {
			waitsForLink := []failover.Reason{failover.SurvivorSilent, failover.NamedOther,
				failover.StoppedOnLoss, failover.DiskBlank, failover.Overridden}
			return o.ID != m.ID && o.agent != nil && o.Remedy != "" &&
				!slices.ContainsFunc(waitsForLink, o.says)
		})
		switch {
		case says(failover.SplitBrain):
			rejoin = "The other member was stopped, because it led alone too."
		case len(ev.filter(func(o Member) bool { return o.says(failover.NotKeepingUp) })) > 0:
			rejoin = "The other member stays a learner until it keeps up."
		case len(ev.filter(func(o Member) bool { return o.ID != m.ID && o.says(failover.Barred) })) > 0:
			rejoin = "A failed check keeps the other member from rejoining."
		case len(ev.filter(Member.isStuck)) > 0:
			rejoin = "The other member is stuck while rejoining."
		case len(ev.filter(Member.learner)) > 0:
			rejoin = "The other member is rejoining. If that takes long, run twok status there."
		case m.says(failover.AloneUnclaimed), ev.rec != nil && !namesLoneSurvivor(ev.rec):
			rejoin = "No claim caused this, so the other member does not rejoin automatically."
		case len(held) > 0:
			rejoin = "The other member has not rejoined: see " + held[0].Reason + "."
		}
		ev.setOutlook("%s leads alone. If it is lost, writes stop until it is back. %s", m, rejoin)
	}
}

// rejoinTimeout is how long a reboot may take before a member that handed over is overdue.
// The alert TwokNotBack has the same time.
const rejoinTimeout = 15 * time.Minute

// evaluateHandedOver is for a member that leads alone because the other one was stopped by plan.
// That is not protected, so that a script which restarts one machine after the other waits.
func (ev *evaluation) evaluateHandedOver(m Member) {
	ev.setState(HandedOver,
		"%s accepts writes alone, because the other member handed over when it stopped.", m)
	ev.setOutlook("If %s is lost, writes stop. The other member rejoins when it is started.", m)
	if len(ev.filter(Member.isStuck)) > 0 {
		ev.setOutlook("If %s is lost, writes stop. The other member is stuck while rejoining.", m)
		return
	}
	if ev.rec == nil {
		return
	}
	if away := ev.now.Sub(time.UnixMilli(ev.rec.ClaimedAt)); away > rejoinTimeout {
		ev.setOutlook("If %s is lost, writes stop. "+
			"The other member has not come back for %v: start it.", m, away.Round(time.Minute))
	}
}

// evaluateAlarms puts what etcd reports before everything else that is said of a pair with a
// leader.
func (ev *evaluation) evaluateAlarms() {
	for _, m := range ev.Members {
		said := strings.Join(m.Errors, "; ")
		if said == "" && m.says(failover.EtcdAlarm) {
			said = "an alarm, according to its agent"
		}
		if said == "" {
			continue
		}
		ev.Protection = No
		if ev.State == Overridden {
			return
		}
		if ev.State == Together { // the agents may still say that they are armed
			ev.setOutlook(
				"The pair is not protected until this is resolved: see etcdctl alarm list and etcd's log.")
		}
		for _, alarm := range []string{"CORRUPT", "NOSPACE"} {
			if strings.Contains(said, "alarm:"+alarm) {
				ev.setState(Alarm, "etcd refuses writes, because it has a %s alarm.", alarm)
				return
			}
		}
		ev.setState(Alarm, "Writes may fail, because the etcd of %s reports %s.", m, said)
		return
	}
}

// adviseNoForce replaces the remedy of a member that misses its survivor. Its agent mentions the
// forced claim, which would lose data here: nothing shows that the survivor is gone.
func (ev *evaluation) adviseNoForce() {
	for i, m := range ev.Members {
		if m.says(failover.SurvivorSilent) {
			cause, isKnown := strings.CutSuffix(m.Remedy, failover.SurvivorSilent.Remedy())
			if !isKnown { // another release words its advice differently
				cause = ""
			}
			ev.Members[i].Remedy = cause + "this member cannot reach the survivor: check the link " +
				"and the survivor's etcd, and run twok status at the survivor's site"
		}
	}
}

// addRecordRemedy says how to read the record, if it was not read.
func (ev *evaluation) addRecordRemedy() {
	switch {
	case ev.rec != nil, ev.recordProblem == recordtext.Retired:
	case ev.Arbiter.URL == "":
		ev.addRemedy("pass --arbiter, because the record says which member took over")
	case ev.recordProblem != "":
		ev.addRemedy("check that --arbiter is the URL that the agents use (%s)", ev.recordProblem)
	default:
		ev.addRemedy("run twok status from a machine that can reach the arbiter")
	}
}

func names(ms []Member) string {
	var all []string
	for _, m := range ms {
		all = append(all, m.String())
	}
	return cmp.Or(strings.Join(all, " and "), "the other member")
}
