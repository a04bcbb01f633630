package agent

import "twok/internal/pair/failover"

// This file has the verdicts on an etcd that the agent keeps from starting (P23, P38).

func (f *statusFacts) waitsForStart() bool { return f.why == failover.StartWaits }

// startWaits says first why the record has not allowed the start.
func (f *statusFacts) startWaits() verdict {
	switch {
	case f.forcesNew:
		return f.with(f.why, "remove --force-new-cluster from etcd's settings, and restart etcd; if the "+
			"other member is lost, use docs/tasks/force-claim.md instead")
	case f.failure == "" && f.record != failover.None:
		return f.with(f.why, f.record.String())
	}
	return f.with(f.why, f.failure)
}

func (f *statusFacts) isRestoredAlone() bool { return f.restored && f.why == failover.Founded }

// restoredAlone leaves the choice to a person, who has either repaired one member or begun to roll
// the cluster back.
func (f *statusFacts) restoredAlone() verdict {
	v := f.with(f.why, "")
	v.waitingFor = "an administrator to choose between the snapshot and the pair's data"
	v.remedy = "a snapshot was restored on this member only, and the pair has newer data, so this " +
		"etcd stays stopped: to rejoin with the pair's data, stop etcd, move the directory member out " +
		"of its data directory, and start etcd; to roll the cluster back, see docs/tasks/restore.md"
	return v
}
