package sim

import (
	"twok/arbiter"
	"twok/internal/etcd/membership"
	"twok/internal/pair/failover"
)

// This file has the fence on the disk, and what the agent knows of etcd's next start (P38).

// startCheck is what the simulation remembers of a site, to check that rule without the core.
type startCheck struct {
	ledAlone bool // its agent has seen the etcd that runs, or ran last, lead alone
	allowed  bool // since that etcd ended, the agent has read a record that does not override it
}

// syncFence is internal/pair/agent's. A dead or hung agent leaves the disk as it is.
func (a *agent) syncFence() {
	start := a.st.Start()
	start.OnDisk = a.s.disk.fence
	if why := start.WhyNot(); why != failover.DiskBlank && !a.s.w.off.Start {
		a.s.disk.fence = why
	}
}

// completeStart adds to an observation what concerns etcd's start.
func (a *agent) completeStart(o *failover.Obs) {
	o.FenceOnDisk = a.s.disk.fence
	o.OtherProcess = o.Running && o.StartID != a.inc()
	o.Aged = o.Running && (a.s.w.now-a.s.n.bootedAt > 30 || a.s.n.bootedAt <= 1)
	o.Lone = o.Lone && !a.s.w.off.Start
	if a.waived && o.Lone && !a.st.Start().Serves {
		o.Waiver = failover.WaivedByCommand
	}
	a.waived = o.Waiver != failover.NoWaiver
	if a.st.Phase == failover.Alone && a.st.Obs.StartID == a.inc() && o.Voters.Count == 1 {
		a.s.ledAlone = true
		a.s.allowed = false
	}
	if o.Voters.Count > 1 {
		a.s.ledAlone = false
	}
}

// isLone is what a starting agent finds in the data directory.
func (a *agent) isLone() bool {
	d := a.s.disk
	v := membership.VotersOf(d.db.members)
	mayLag := a.s.n == nil && a.own.Generation > d.db.token.Generation || d.fence != failover.None
	return v.Count == 1 && v.IDs[0] == d.id || mayLag && a.data(0).Confs.Alone
}

// noteReadForStart is called with what the store has answered. rec is nil if it has no record.
func (a *agent) noteReadForStart(rec *arbiter.Record) {
	if d := a.s.disk; a.s.n == nil {
		isOld := rec != nil && rec.Generation < a.seen[rec.ID]
		a.s.allowed = rec == nil || isOld || a.s.allowed ||
			!failover.Supersedes(rec, d.db.token, d.id) || rec.ClaimNonce == a.own.Nonces[0]
	}
}

// allowStart is twok allow-start, by an operator who knows that the other member has not taken over.
func (a *agent) allowStart() {
	if a.up && a.st.Why == failover.StartWaits && a.s.w.reg.rec.Survivor.ID == a.s.disk.id {
		a.waived, a.s.allowed = true, true
	}
}

// checkStart is called when etcd has got past the fence.
func (s *site) checkStart() {
	if s.ledAlone && !s.allowed && s.committedAlone() {
		s.w.violation("%s starts alone, and its agent has not read a record that allows it", s.name)
	}
}
