package status

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"twok/arbiter"
	"twok/internal/pair/failover"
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

// Protection tells "not protected" from "that cannot be seen".
type Protection string

// The answers to whether the pair is protected.
const (
	Yes     Protection = "yes"
	No      Protection = "no"
	Unknown Protection = "unknown"
)

// Reached says whether anything of the pair answered.
func (p Pair) Reached() bool {
	return p.Arbiter.Record != nil || slices.ContainsFunc(p.Members, Member.seen)
}

// judge is one judgement under way.
type judge struct {
	*Pair
	now   time.Time
	rec   *arbiter.Record // nil: not read, another cluster's, or older than what an agent has read
	wrong string          // what is wrong with the store's answer; empty: nothing, or no answer
}

// Judge says who takes writes now, what comes next, and whether the pair is protected. now is
// compared with the times in the record, which are by their writers' clocks.
func (p *Pair) Judge(now time.Time) {
	j := &judge{Pair: p, now: now}
	p.Cures = []string{}
	p.Protection = No
	if p.Arbiter.Record != nil {
		p.Arbiter.Words = recordtext.Explain(*p.Arbiter.Record, now)
	}
	if voters := p.voters(); voters != nil {
		j.judgeVoters(voters)
		return
	}
	j.takeRecord()
	leader, alone := j.leader(), j.those(Member.alone)
	switch {
	case !p.Reached():
		j.is(Unclear, "Nothing of the pair was reached.")
		j.Outlook, j.Protection = j.Now, Unknown
	case len(alone) > 0:
		j.leadsAlone(alone)
	case len(j.restored()) > 0:
		j.explainRestore(leader)
	case leader != "":
		j.together(leader)
	case j.rec != nil && lone(j.rec):
		j.claimed()
	default:
		j.unclaimed()
	}
	if j.rec != nil {
		if why := failover.Suspended(*j.rec); why != failover.None && j.State != Together {
			j.Outlook += fmt.Sprintf(" The pair is %s: until that ends, no member takes over or rejoins.",
				why)
			if j.Protection == Unknown {
				j.Protection = No
			}
		}
	}
	if len(alone) == 1 && j.Arbiter.failed() {
		j.Outlook += " No member rejoins until its agent can read the arbiter."
	}
	if j.State != SurvivorSilent && j.State != SurvivorDown && j.State != Restored {
		j.adviseNoForce()
	}
	if leader != "" {
		j.alarms()
	}
	p.Protected = p.Protection == Yes
}

func (j *judge) is(s State, format string, args ...any) {
	j.State, j.Now = s, fmt.Sprintf(format, args...)
}

func (j *judge) next(format string, args ...any) { j.Outlook = fmt.Sprintf(format, args...) }

func (j *judge) cure(format string, args ...any) {
	j.Cures = append(j.Cures, fmt.Sprintf(format, args...))
}

func (j *judge) those(are func(Member) bool) []Member {
	return slices.DeleteFunc(slices.Clone(j.Members), func(m Member) bool { return !are(m) })
}

// member is the one with this ID, of which perhaps nothing else is known.
func (j *judge) member(id string) Member {
	if ms := j.those(func(m Member) bool { return m.ID == id }); len(ms) > 0 {
		return ms[0]
	}
	if r := j.Arbiter.Record; r != nil && arbiter.KnownID(r.Survivor.ID) == id {
		return Member{ID: id, Name: r.Survivor.Name}
	}
	return Member{ID: id}
}

// takeRecord decides whether the record speaks of these members as they are now.
func (j *judge) takeRecord() {
	rec := j.Arbiter.Record
	if rec == nil {
		if j.Arbiter.answered {
			j.wrong = j.Arbiter.State
		}
		return
	}
	for _, m := range j.Members {
		switch {
		case m.etcd != nil && m.etcd.Cluster != rec.ClusterID:
			j.wrong = "the record is another cluster's"
			return
		case m.said() != nil && m.said().Generation > rec.Generation:
			j.wrong = fmt.Sprintf("the record is at generation %d, and the agent of %s has read %d",
				rec.Generation, m, m.said().Generation)
			return
		}
	}
	j.rec = rec
}

// leader is the ID of a member that leads, or empty. A follower's word counts only if that member
// itself cannot be seen, and has not gone on without the follower, as far as the record says.
func (j *judge) leader() string {
	if ms := j.those(Member.leads); len(ms) > 0 {
		return ms[0].ID
	}
	for _, m := range j.Members {
		id, _ := m.leader()
		left := j.rec != nil && lone(j.rec) && !m.in(failover.Following)
		if id != "" && !left && !j.member(id).leaderless() {
			return id
		}
	}
	return ""
}

// leadsAlone judges members that are seen to lead alone. There are two after a forced claim, until
// the overridden one has read the record.
func (j *judge) leadsAlone(alone []Member) {
	for _, m := range alone {
		if j.rec != nil && lone(j.rec) && arbiter.FormatID(j.rec.Survivor.ID) != m.ID {
			j.is(Overridden, "%s takes writes that will be given up, because the record names %s.",
				m, j.member(arbiter.FormatID(j.rec.Survivor.ID)))
			j.next("The agent of %s stops its etcd when it reads the record. "+
				"If that agent does not run or does not reach the arbiter, stop that etcd.", m)
			return
		}
	}
	m := alone[0]
	says := func(why failover.Reason) bool {
		return len(j.those(func(m Member) bool { return m.Reason == why.String() })) > 0
	}
	drained, handedOver := says(failover.Drained), says(failover.HandedOver)
	if j.rec != nil {
		drained, handedOver = j.rec.Drain, j.rec.Drain && j.rec.HandOver
	}
	switch {
	case len(alone) > 1:
		j.is(Overridden, "%s each take writes alone, and the writes of one will be given up.",
			names(alone))
		j.next("The record says which member is the survivor. Stop the etcd of the other one.")
		j.cureRecord()
	case handedOver:
		j.handedOver(m)
	case drained:
		j.is(Drained, "%s takes writes alone, because the other member is drained.", m)
		j.next("If %s is lost, nothing can write. twok undrain lets the other member rejoin.", m)
		j.Protection = Yes
	default:
		j.is(Alone, "%s takes writes alone.", m)
		back := "The other member rejoins when the two reach each other."
		if len(j.those(Member.learner)) > 0 {
			back = "The other member is on its way back."
		} else if m.Reason == failover.AloneUnclaimed.String() || j.rec != nil && !lone(j.rec) {
			back = "No claim made it so, and the other member does not rejoin by itself."
		}
		j.next("%s leads alone. If it is lost, nothing can write until it is back. %s", m, back)
	}
}

// backWithin is how long a reboot may take before a member that handed over is overdue.
// The alert TwokNotBack has the same time.
const backWithin = 15 * time.Minute

// handedOver judges a member that leads alone because the other one was stopped by plan. That is
// not protected, so that a script which restarts one machine after the other waits.
func (j *judge) handedOver(m Member) {
	j.is(HandedOver,
		"%s takes writes alone, because the other member handed over when it stopped.", m)
	j.next("If %s is lost, nothing can write. The other member rejoins when it is started.", m)
	if j.rec == nil {
		return
	}
	if away := j.now.Sub(time.UnixMilli(j.rec.ClaimedAt)); away > backWithin {
		j.next("If %s is lost, nothing can write. The other member has not come back for %v: start it.",
			m, away.Round(time.Minute))
	}
}

// alarms puts what etcd reports before everything else that is said of a pair with a leader.
func (j *judge) alarms() {
	for _, m := range j.Members {
		said := strings.Join(m.Errors, "; ")
		if said == "" && m.Reason == failover.EtcdAlarm.String() {
			said = "an alarm, says its agent"
		}
		if said == "" {
			continue
		}
		if j.Protection = No; j.State == Overridden {
			return
		}
		if j.State == Together { // the agents may still say that they are armed
			j.next("The pair is not protected until that has ended: see etcdctl alarm list and etcd's log.")
		}
		for _, alarm := range []string{"CORRUPT", "NOSPACE"} {
			if strings.Contains(said, "alarm:"+alarm) {
				j.is(Alarm, "etcd refuses writes, because it has a %s alarm.", alarm)
				return
			}
		}
		j.is(Alarm, "Writes may fail, because the etcd of %s reports %s.", m, said)
		return
	}
}

// adviseNoForce replaces the remedy of a member that misses its survivor. Its agent mentions the
// forced claim, which would lose data here: nothing shows that the survivor is gone.
func (j *judge) adviseNoForce() {
	for i, m := range j.Members {
		if m.Reason == failover.SurvivorSilent.String() {
			j.Members[i].Remedy = "this member does not reach the survivor: " +
				"check the link, and run twok status at the survivor's site"
		}
	}
}

// cureRecord says how to read the record, if it was not read.
func (j *judge) cureRecord() {
	switch {
	case j.rec != nil:
	case j.Arbiter.URL == "":
		j.cure("give --arbiter, because the record says which member took over")
	case j.wrong != "":
		j.cure("check that --arbiter is the URL that the agents use (%s)", j.wrong)
	default:
		j.cure("run twok status where the arbiter answers")
	}
}

func names(ms []Member) string {
	var all []string
	for _, m := range ms {
		all = append(all, m.String())
	}
	return cmp.Or(strings.Join(all, " and "), "the other member")
}
