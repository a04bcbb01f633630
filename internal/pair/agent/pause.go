package agent

import (
	"time"

	"twok/arbiter"
)

// pauseTimer is the record's pause as this agent has seen it. Its time runs by the own clock from the
// first read, since no rule compares clocks of two machines (P19, P20).
type pauseTimer struct {
	millis int64
	note   string // has the time that the command named, so it tells two pauses apart
	since  time.Time
}

// expired says whether the pause of the record, as just read, has lasted its time.
func (p *pauseTimer) expired(rec arbiter.Record, now time.Time) bool {
	if rec.PauseFor != p.millis || rec.Note != p.note {
		*p = pauseTimer{rec.PauseFor, rec.Note, now}
	}
	return p.millis != 0 && now.Sub(p.since) >= time.Duration(p.millis)*time.Millisecond
}
