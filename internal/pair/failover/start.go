package failover

import "cmp"

// This file decides whether etcd may start (P38). An etcd that is the only voter serves as soon as
// it starts, even if the pair has continued without its data.

// Serving is what is known of the etcd process that the last observation was about.
type Serving uint8

// The states.
const (
	NotServing Serving = iota
	// Inherited means that it was running before this agent, which does not take its start back.
	Inherited
	// Admitted means that it has started with this agent's consent, or needed none.
	Admitted
)

// Waiver is an administrator's consent to a start that the record has not allowed.
type Waiver uint8

// The kinds of consent.
const (
	NoWaiver Waiver = iota
	// WaivedByTimeout is that of --allow-start-after. It covers only a survivor whose arbiter does not
	// answer.
	WaivedByTimeout
	WaivedByCommand // twok allow-start
)

// Admission is the part of the state that follows etcd's starts.
type Admission struct {
	// Permit says that the agent has let etcd start, and that etcd has not been seen since. So each
	// start needs a permit of its own.
	Permit bool
	// Serving lasts until another process is seen. Such an etcd needs no arbiter, even if it hangs.
	Serving Serving
}

// Start has all that decides whether etcd may start.
type Start struct {
	Blank  bool   // as in Obs
	Lone   bool   // as in Obs
	OnDisk Reason // Obs.FenceOnDisk
	Fence  Fence
	Permit bool
	Serves bool // an etcd runs whose start is accepted
}

// Start returns the values of this state.
func (s *State) Start() Start {
	o := &s.Obs
	return Start{Blank: o.Blank, Lone: o.Lone, OnDisk: o.FenceOnDisk, Fence: s.Fence,
		Permit: s.Permit, Serves: o.Running && s.Serving != NotServing}
}

// WhyNot returns why etcd must not start now, or None. It is the only answer to that question. The
// agent keeps it on the disk, where it holds without twok, and neither the supervisor nor the hook
// in etcd's unit asks anything else.
func (st Start) WhyNot() Reason {
	switch f := st.Fence; {
	case st.Blank:
		return DiskBlank
	case f.Held() && !f.Optional && f.Why != StartWaits:
		return f.Why
	case st.Permit:
		return None
	case st.OnDisk.isVerdict() && !st.Serves:
		return st.OnDisk
	case st.Lone, f.Why == StartWaits:
		return StartWaits
	}
	return None
}

// isVerdict says whether a fence has been decided on evidence, and so does not end without any.
func (r Reason) isVerdict() bool { return r != None && r != StartWaits }

// followStart notes that etcd is up, which uses its permit. before is the last observation.
func (s *State) followStart(before *Obs) {
	o := &s.Obs
	if o.StartID != before.StartID {
		s.Serving = NotServing
	}
	// Whether a member is alone shows only in the member list, which takes a leader.
	serves := o.Etcd == EtcdUnobservable || o.Etcd == EtcdHasLeader && o.Voters.Count > 0
	isUp := serves || o.Etcd == EtcdNoLeader || o.Etcd == EtcdHasLeader
	wasUp := o.Aged || isUp && o.Etcd != EtcdNoLeader
	switch {
	case !o.Running || o.OtherProcess || s.Serving != NotServing:
	case s.Phase == Starting && wasUp && !o.FenceOnDisk.isVerdict():
		s.Serving = Inherited
	case s.Permit && isUp, serves && !o.Lone:
		s.Serving = Admitted
		s.Permit = false
	}
	// A permit rests on the record and the data, so it outlasts neither if etcd does not come.
	replaced := o.Founded && !before.Founded || o.Restored && !before.Restored
	baseless := s.arbiterIsSilent() || replaced || s.IsForgotten() && !o.Founded
	if o.Lone && !o.Running && o.Waiver == NoWaiver && baseless {
		s.Permit = false
	}
}

// arbiterIsSilent says whether the last read has not shown what the store holds.
func (v *View) arbiterIsSilent() bool { return v.RecStatus != Readable && v.RecStatus != Absent }

// checkStart takes the locks of a member whose etcd must not start yet, and says whether that is
// due. The record and the data are then read as for a claim, and finishStartCheck decides.
func (m *machine) checkStart() bool {
	s, o := &m.s, &m.s.Obs
	// A cluster that etcd has just founded is no survivor, and may have started before its agent.
	neverAsked := !s.RecordKnown() && s.RecStatus != Unread && s.arbiterIsSilent()
	if s.Serving == Inherited && o.Lone && o.Founded && !o.InUse && neverAsked {
		s.Serving = NotServing
	}
	start := s.Start()
	comes := o.Running && o.Etcd != EtcdUnknown ||
		o.Etcd == EtcdUnreachable && o.StartState != StartStopped
	if start.WhyNot() == None || start.Blank || start.Serves || !comes {
		return false
	}
	m.beginSection(StartCheck, ToKeepDown)
	return true
}

// finishStartCheck lets etcd start, fences it, or has it wait for the next read of the record.
func (m *machine) finishStartCheck() {
	s := &m.s
	why := m.whyNotStart()
	switch {
	case why == None, why == StartWaits && s.isWaived():
		m.allowStart(Action{})
	case why == StartWaits:
		m.fence(StartWaits)
		s.Why = s.Start().WhyNot()
	default:
		m.fence(why)
	}
}

// isWaived says whether an administrator has accepted a start on which the record is silent.
func (s *State) isWaived() bool {
	o := &s.Obs
	survivorTimedOut := o.Waiver == WaivedByTimeout && s.arbiterIsSilent() && !o.Founded &&
		!o.ForcesNewCluster
	return !o.FenceOnDisk.isVerdict() && (o.Waiver == WaivedByCommand || survivorTimedOut)
}

// whyNotStart returns None if the record shows that the data under the locks may serve, and
// StartWaits if it shows nothing. Any other reason is why they must not.
func (m *machine) whyNotStart() Reason {
	s, o, rec, d := &m.s, &m.s.Obs, &m.s.Rec, &m.s.Data
	isUnbound := s.relation() == unbound && !o.FenceOnDisk.isVerdict()
	switch {
	case !o.Lone && !o.FenceOnDisk.isVerdict(): // etcd has come back with other flags
		return None
	case !s.Locked:
		return StartWaits
	case d.Problem == None && (m.hasOrder() || m.forcedUnconfirmed()):
		return None
	case o.Outranked:
		return SplitBrain
	case s.arbiterIsSilent():
		return StartWaits
	case s.RecStatus == Absent && (o.Founded || isUnbound): // no pair has a claim on this site
		return None
	case s.RecStatus == Absent:
		return StartWaits
	case o.Founded:
		return s.whyFoundedWaits()
	case rec.ClusterID != o.Cluster && isUnbound:
		return None
	case rec.ClusterID != o.Cluster:
		return StartWaits
	case s.recordOld():
		return m.whyOldRecordWaits()
	}
	return m.whyOutdated()
}

// whyFoundedWaits is whyNotStart for a cluster that never had another member (P23). It does not
// depend on knowing this site's address, which may have been lost with the data.
func (v *View) whyFoundedWaits() Reason {
	switch {
	case v.Obs.InUse, !v.pairRan(), v.madeForThisMember():
		return None
	case v.founded():
		return Founded
	}
	return StartWaits
}

// whyOldRecordWaits is whyNotStart for a store that was rolled back. A survivor runs, so that it
// can say so in the store (P17).
func (m *machine) whyOldRecordWaits() Reason {
	if m.s.Obs.FenceOnDisk.isVerdict() || m.s.Obs.ForcesNewCluster {
		return StartWaits
	}
	return None
}

// whyOutdated is whyNotStart for the present record of this cluster (P10, P16).
func (m *machine) whyOutdated() Reason {
	s, rec, d := &m.s, &m.s.Rec, &m.s.Data
	self := m.claimer()
	switch {
	case Supersedes(rec, s.Tok, self) && max(s.Tok.Generation, d.Tail.Generation) < rec.Era():
		return Overridden
	case s.relation() == elsewhere && !d.Tail.fits(rec):
		return StartWaits
	case s.Obs.ForcesNewCluster && (rec.Survivor.ID != self || isWhole(rec)):
		return StartWaits
	case d.Problem != None && (s.Obs.FenceOnDisk.isVerdict() || namesOtherThan(rec, self)):
		return StartWaits // only the data could show that this member is not outdated
	case !s.Tok.isFor(rec), rec.Survivor.ID != self, d.Problem != None:
		return None // the rules for a running member decide
	case checkData(*rec, *d) == RolledBack, lacksWholeToken(*rec, *d):
		return cmp.Or(m.whyOverridden(), RolledBack)
	}
	return m.whyOverridden()
}

// stepWaiting polls the record for an etcd that waits for its start.
func (m *machine) stepWaiting() {
	s := &m.s
	if s.isWaived() && m.allowStart(Action{}) {
		return
	}
	m.lockFenced()
	m.pollRecord(s.P.RecordBusy)
}

// onRecordWaiting repeats the check for an etcd that waits for its start.
func (m *machine) onRecordWaiting() {
	s := &m.s
	switch {
	case s.SiteAction != NoAction:
	case s.Locked && !s.arbiterIsSilent():
		m.emit(Action{Kind: ReadData, Index: s.Rec.Confirmed.Index})
	default:
		m.finishStartCheck()
	}
}
