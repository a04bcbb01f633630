package status

import "twok/internal/pair/failover"

// RestoreSteps is the page that gets a pair out of the state Restored.
const RestoreSteps = "docs/backup.md#restore"

// restored are the members that were restored from a snapshot under their old cluster ID, while the
// record has a survivor whose writes the snapshot lacks. If both were, no agent can resolve that.
func (j *judge) restored() []Member {
	if j.rec != nil && failover.Ordered(*j.rec, j.rec.Survivor.ID) {
		return nil
	}
	return j.those(func(m Member) bool {
		return m.agent != nil && m.agent.Restored && !m.agent.Armed &&
			(m.in(failover.Fenced) || j.rec != nil && lone(j.rec))
	})
}

// explainRestore replaces the agents' remedies, which are about a single member's disk.
func (j *judge) explainRestore(leader string) {
	const cause = "was restored from a snapshot with its old cluster token"
	const steps = "with a new cluster token and a new record: " + RestoreSteps + "."
	switch restored := j.restored(); {
	case leader != "": // it takes both members to elect one
		j.is(Restored, "The pair takes writes, but it %s, and no member can take over.", cause)
		j.next("Stop the clients and save a new snapshot. Restore both members again, " + steps)
	case len(restored) > 1:
		j.is(Restored, "Nothing takes writes now: the pair %s, and the record is newer.", cause)
		j.next("Restore both members again, " + steps)
	default: // the other member may have all data, and take writes
		j.is(Restored, "%s takes no writes: it %s, and the record is newer.", restored[0], cause)
		j.next("If the other member still has its own data, run twok status there. " +
			"If both were restored, restore them again, " + steps)
	}
	for i := range j.Members {
		j.Members[i].Remedy = ""
	}
}
