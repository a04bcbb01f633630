package failover

import (
	"time"

	"twok/arbiter"
)

// Pause forbids claims, rejoins and promotions until it is ended, or until an agent has seen it for
// so long by its own clock (P19). It takes back a drain that nobody has begun. note is for people.
func Pause(rec arbiter.Record, lasts time.Duration, note string, st Stamp) arbiter.Record {
	next := stamped(rec, st)
	next.Pause = true
	next.PauseFor = lasts.Milliseconds()
	next.Note = note
	if !next.Drain {
		next.Leaving = 0
		next.HandOver = false
	}
	return arbiter.Fit(next)
}

// Resume ends a pause (P19).
func Resume(rec arbiter.Record, st Stamp) arbiter.Record {
	next := stamped(rec, st)
	next.Pause = false
	next.PauseFor = 0
	next.Note = ""
	return next
}

// Leave asks the agents to take a member out of service (P19).
func Leave(rec arbiter.Record, id uint64, note string, st Stamp) arbiter.Record {
	next := stamped(rec, st)
	next.Leaving = id
	next.HandOver = false
	next.Note = note
	return arbiter.Fit(next)
}

// HandOver is the order of a member that is about to stop: a drain of itself, which ends at its
// next start (P24).
func HandOver(rec arbiter.Record, self uint64, note string, st Stamp) arbiter.Record {
	next := Leave(rec, self, note, st)
	next.HandOver = true
	return arbiter.Fit(next)
}

// RefusedDrain begins the note with which an agent refuses a drain; the reason follows.
const RefusedDrain = "not drained: "

// NotDrained is the answer of the agent whose member could not lead alone now.
func NotDrained(rec arbiter.Record, why string, st Stamp) arbiter.Record {
	next := stamped(rec, st)
	next.Leaving = 0
	next.HandOver = false
	next.Note = RefusedDrain + why
	return arbiter.Fit(next)
}

// DrainClaim is the claim of a drain: me continues without the other member while the pair is whole
// (P19). at is a position that both have committed. Nothing is appended: the history forks at the
// removal that follows, and every entry up to there is in both logs (P13).
func DrainClaim(rec arbiter.Record, me arbiter.Member, at arbiter.Position,
	st Stamp) arbiter.Record {
	next := claim(rec, me, rec.Generation+1, "the other member is taken out of service", st)
	next.Drain = true
	next.Leaving = rec.Leaving
	next.HandOver = rec.HandOver
	next.Note = rec.Note
	next.ClaimEnd = at
	next.Fork = arbiter.Position{Index: at.Index + 1, Term: at.Term}
	return arbiter.Fit(asDrain(withHistory(rec, next)))
}

// Undrain lets a drained member rejoin, and takes back a drain that nobody has begun (P19).
func Undrain(rec arbiter.Record, st Stamp) arbiter.Record {
	next := stamped(rec, st)
	next.Drain = false
	next.Leaving = 0
	next.HandOver = false
	if !rec.Pause {
		next.Note = ""
	}
	return next
}
