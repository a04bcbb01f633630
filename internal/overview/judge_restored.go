package overview

import (
	"slices"

	"twok/internal/failover"
)

// RestoreSteps is the page that gets a pair out of the state Restored.
const RestoreSteps = "docs/backup.md#restore"

// restored says whether the members were restored from a snapshot under their old cluster ID, while
// the record has a survivor whose writes the snapshot lacks. No agent can resolve that.
func (j *judge) restored() bool {
	ordered := j.rec != nil && failover.Ordered(*j.rec, j.rec.Survivor.ID)
	return !ordered && slices.ContainsFunc(j.Members, func(m Member) bool {
		return m.agent != nil && m.agent.Restored && !m.agent.Armed &&
			(m.in(failover.Fenced) || j.rec != nil && lone(j.rec))
	})
}

// explainRestore replaces the agents' remedies, which are about a single member's disk.
func (j *judge) explainRestore(leader string) {
	const cause = "was restored from a snapshot with its old cluster token"
	j.is(Restored, "Nothing takes writes now: the pair %s, and the record is newer.", cause)
	j.next("Restore both members again, with a new cluster token and a new record: %s.", RestoreSteps)
	if leader != "" {
		j.is(Restored, "The pair takes writes, but it %s, and no member can take over.", cause)
		j.next("Stop the clients and save a new snapshot. %s", j.Outlook)
	}
	for i := range j.Members {
		j.Members[i].Remedy = ""
	}
}
