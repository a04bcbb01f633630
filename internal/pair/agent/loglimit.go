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

// logLimiter keeps a repeated message from filling the log. Safe for concurrent use.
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
func (l *logLimiter) allow(text string, now time.Time) (repeated int, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	entry := l.texts[text]
	if entry == nil || now.Sub(entry.last) > logForgetAfter {
		if l.texts == nil || len(l.texts) >= maxLogTexts {
			l.texts = map[string]*repeatedText{}
		}
		l.texts[text] = &repeatedText{last: now, next: now.Add(logWaitFirst), wait: logWaitFirst}
		return 0, true
	}
	entry.last = now
	if now.Before(entry.next) {
		entry.suppressed++
		return 0, false
	}
	repeated = entry.suppressed
	entry.wait = min(2*entry.wait, logWaitMax)
	entry.suppressed = 0
	entry.next = now.Add(entry.wait)
	return repeated, true
}
