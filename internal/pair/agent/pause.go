package agent

import (
	"time"

	"twok/arbiter"
)

// pause is the record's pause as this agent has seen it. Its time runs by the own clock from the
// first read, since no rule compares clocks of two machines (P19, P20).
type pause struct {
	lasts int64
	note  string // has the time that the command named, so it tells two pauses apart
	since time.Time
}

// over says whether the pause of the record, as just read, has lasted its time.
func (p *pause) over(rec arbiter.Record, now time.Time) bool {
	if rec.PauseFor != p.lasts || rec.Note != p.note {
		*p = pause{rec.PauseFor, rec.Note, now}
	}
	return p.lasts != 0 && now.Sub(p.since) >= time.Duration(p.lasts)*time.Millisecond
}
