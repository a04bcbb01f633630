package failover

import "twok/arbiter"

// byDrain stands in a history entry that a drain began, where a forced claim has its operator.
// Every release keeps that text when it rewrites the record, and no rule reads it.
const byDrain = "twok drain"

// IsDrain says whether an entry of the history is a planned drain, and so no failover (P19).
func IsDrain(e arbiter.HistoryEntry) bool { return !e.Forced && e.By == byDrain }

// LastFailover is the newest entry of the history that is no drain, or the zero entry.
func LastFailover(rec arbiter.Record) (last arbiter.HistoryEntry) {
	for _, e := range rec.History[:rec.HistoryCount()] {
		if !IsDrain(e) {
			last = e
		}
	}
	return last
}

// asDrain marks the newest entry of the history as a drain, if the record's claim began that entry.
func asDrain(rec arbiter.Record) arbiter.Record {
	if e := &rec.History[rec.HistoryCount()-1]; e.First == rec.Generation {
		e.By = byDrain
	}
	return rec
}

// leftByDrain says whether nothing but this member's drain has happened since these data were part
// of the pair. The survivor then has every write that they hold.
func leftByDrain(rec arbiter.Record, d Data) bool {
	e, _ := rec.Newest()
	t := d.Token
	return IsDrain(e) && e.Survivor != d.Member && t.Present && t.RecordID == rec.ID &&
		t.Generation+1 == e.First
}
