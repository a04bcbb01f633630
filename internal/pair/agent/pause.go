package agent

import (
	"time"

	"twok/arbiter"
)

// pauseTimer times the record's pause. It counts by this machine's clock from the first read,
// because no rule compares the clocks of two machines (P19, P20).
type pauseTimer struct {
	millis int64     // the record's PauseFor
	note   string    // has the time that the command named, so two equally long pauses differ in it
	since  time.Time // when this pause was first read
}

// expired says whether the pause of the record, as just read, has lasted its time.
func (p *pauseTimer) expired(rec arbiter.Record, now time.Time) bool {
	if rec.PauseFor != p.millis || rec.Note != p.note {
		*p = pauseTimer{rec.PauseFor, rec.Note, now}
	}
	return p.millis != 0 && now.Sub(p.since) >= time.Duration(p.millis)*time.Millisecond
}
