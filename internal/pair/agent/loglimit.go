package agent

import (
	"sync"
	"time"
)

// The interval between two log lines of one text begins at logWaitFirst and doubles
// to logWaitMax; it begins anew when the text did not come for logForgetAfter.
const (
	logWaitFirst   = time.Second
	logWaitMax     = 5 * time.Minute
	logForgetAfter = 10 * time.Minute
	maxLogTexts    = 64
)

// logLimiter keeps what is said again and again from filling the log. Safe for concurrent use.
type logLimiter struct {
	mu    sync.Mutex
	texts map[string]*repeatedText
}

type repeatedText struct {
	last, next time.Time
	wait       time.Duration
	suppressed int // since the last line
}

// allow says whether text is due for the log, and how often it came since the last line.
func (e *logLimiter) allow(text string, now time.Time) (repeated int, ok bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	x := e.texts[text]
	if x == nil || now.Sub(x.last) > logForgetAfter {
		if e.texts == nil || len(e.texts) >= maxLogTexts {
			e.texts = map[string]*repeatedText{}
		}
		e.texts[text] = &repeatedText{last: now, next: now.Add(logWaitFirst), wait: logWaitFirst}
		return 0, true
	}
	x.last = now
	if now.Before(x.next) {
		x.suppressed++
		return 0, false
	}
	repeated = x.suppressed
	x.wait = min(2*x.wait, logWaitMax)
	x.suppressed = 0
	x.next = now.Add(x.wait)
	return repeated, true
}
