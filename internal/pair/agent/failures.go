package agent

import (
	"context"
	"errors"
	"strings"
	"sync"
	"time"

	"twok/internal/pair/failover"
	"twok/internal/redact"
	"twok/rejoin"
)

// failures holds the error of each kind of action whose last attempt has failed, for the status.
type failures struct {
	mu     sync.Mutex
	byKind map[failover.ActionKind]failure
}

type failure struct {
	text string
	at   time.Time
}

// note stores the outcome of an action. A learner that is not caught up yet has not failed.
func (f *failures) note(kind failover.ActionKind, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	switch {
	case errors.Is(err, context.Canceled): // the agent had something more urgent to do
	case err == nil || isOnlyBehind(err):
		delete(f.byKind, kind)
	default:
		if f.byKind == nil {
			f.byKind = map[failover.ActionKind]failure{}
		}
		text := redact.URLs(strings.Join(strings.Fields(err.Error()), " "))
		f.byKind[kind] = failure{text, time.Now()}
	}
}

// isOnlyBehind compares for identity, because the error is joined with a real one if there is any.
func isOnlyBehind(err error) bool { return err == rejoin.ErrNotCaughtUp }

// newest returns the last error after a time, or the empty string.
func (f *failures) newest(after time.Time) (text string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, x := range f.byKind {
		if x.at.After(after) {
			after = x.at
			text = x.text
		}
	}
	return text
}

// failedAfter says whether the last action of a kind has failed, after a time.
func (f *failures) failedAfter(kind failover.ActionKind, after time.Time) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.byKind[kind].at.After(after)
}

// causes are the actions whose errors explain a reason, the more telling one first.
var causes = map[failover.Reason][]failover.ActionKind{
	failover.RecordUnavailable:   {failover.ReadRecord, failover.Swap},
	failover.RecordForbidden:     {failover.ReadRecord, failover.Swap},
	failover.RecordMisconfigured: {failover.ReadRecord, failover.Swap},
	failover.StartWaits:          {failover.ReadRecord, failover.Stop},
	failover.WriteFailed:         {failover.Swap},
	failover.LockFailed:          {failover.Stop, failover.ReadData},
	failover.AppendFailed:        {failover.Append, failover.Undo},
	failover.DataUnwritable:      {failover.Rewrite, failover.Swap},
	failover.DataUnreadable:      {failover.PrereadWAL, failover.ReadData},
	failover.TokenTail:           {failover.ReadData},
}

// behind returns the error that has led to a reason, or the empty string.
func (f *failures) behind(why failover.Reason) string {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, kind := range causes[why] {
		if x, failed := f.byKind[kind]; failed {
			return x.text
		}
	}
	return ""
}
