package status

import "twok/internal/pair/failover"

// RestoreSteps is the page that gets a pair out of the state Restored.
const RestoreSteps = "docs/tasks/restore.md"

// restored are the members that were restored from a snapshot under their old cluster ID, while the
// record has a survivor whose writes the snapshot lacks. If both were, no agent can resolve that.
func (ev *evaluation) restored() []Member {
	if ev.rec != nil && failover.Ordered(*ev.rec, ev.rec.Survivor.ID) {
		return nil
	}
	return ev.filter(func(m Member) bool {
		return m.agent != nil && m.agent.Restored && !m.agent.Armed &&
			(m.hasRole(failover.Fenced) || ev.rec != nil && namesLoneSurvivor(ev.rec))
	})
}

// explainRestore replaces the agents' remedies, which are about a single member's disk.
func (ev *evaluation) explainRestore() {
	const cause = "was restored from a snapshot with its old cluster token"
	const steps = "with a new cluster token and a new record: " + RestoreSteps + "."
	switch restored := ev.restored(); {
	case len(restored) > 1:
		ev.setState(Restored, "No member accepts writes: the pair %s, and the record is newer.", cause)
		ev.setOutlook("Restore both members again, " + steps)
	default: // the other member may have all data, and take writes
		ev.setState(Restored,
			"%s does not accept writes: it %s, and the record is newer.", restored[0], cause)
		ev.setOutlook("If the other member still has its own data, run twok status there. " +
			"If both were restored, restore them again, " + steps)
	}
	for i := range ev.Members {
		ev.Members[i].Remedy = ""
	}
}
