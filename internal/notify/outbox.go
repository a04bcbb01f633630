package notify

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"

	"twok/internal/clock"
)

const (
	firstRetry = time.Second
	lastRetry  = time.Minute
	retryFor   = time.Hour
	// lateAfter is the age from which a text names its time, because a chat shows that of its arrival.
	lateAfter  = time.Minute
	maxPending = 64
	// stopGrace is all that the pending messages may add to a stop.
	stopGrace = 2 * time.Second
)

// Outbox sends messages in the background. It is safe for concurrent use.
type Outbox struct {
	post  func(context.Context, Message) error
	isOn  func() bool
	log   *zap.Logger
	added chan struct{} // of size one

	mu sync.Mutex
	// pending begins with the message that is being sent. Only Run removes that one.
	pending []Message
	dropped []Event // since the last TakeDropped
	state   Delivery
	givenUp int
}

// Delivery says how the webhook has taken its messages.
type Delivery struct {
	// Undelivered counts those that wait after a failure, or were given up since the last success.
	Undelivered int    `json:"undelivered,omitempty"`
	Error       string `json:"error,omitempty"` // of the last attempt
}

// The help of the metrics for Delivery.Undelivered and GivenUp.
const (
	UndeliveredHelp = "notifications that wait after a failure, or were given up since the " +
		"last one that was delivered"
	GivenUpHelp = "notifications that the webhook has rejected, or has not taken within an hour"
)

// NewOutbox asks for the hook at each attempt, so that a reload also applies to pending messages.
// They are dropped while the hook has no file.
func NewOutbox(hook func() Hook, log *zap.Logger) *Outbox {
	return &Outbox{log: log, added: make(chan struct{}, 1),
		post: func(ctx context.Context, m Message) error {
			_, err := hook().Post(ctx, m)
			return err
		},
		isOn: func() bool { return hook().File != "" }}
}

// Add queues a stamped message. A full outbox drops an old one, because the newest is still true.
func (o *Outbox) Add(m Message) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if len(o.pending) == maxPending {
		o.drop(o.pending[1])
		o.pending = slices.Delete(o.pending, 1, 2)
	}
	o.pending = append(o.pending, m)
	select {
	case o.added <- struct{}{}:
	default:
	}
}

// Pending returns the messages that are neither delivered nor given up.
func (o *Outbox) Pending() []Message {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.Clone(o.pending)
}

// drop needs the lock. The list is bounded, because a watcher never takes it.
func (o *Outbox) drop(m Message) {
	o.state.Undelivered++
	o.givenUp++
	if !slices.Contains(o.dropped, m.Event) {
		o.dropped = append(o.dropped, m.Event)
	}
}

// TakeDropped returns the events of the messages that were given up since its last call. A message
// is among them before it leaves Pending.
func (o *Outbox) TakeDropped() (events []Event) {
	o.mu.Lock()
	defer o.mu.Unlock()
	events, o.dropped = o.dropped, nil
	return events
}

// Delivery is zero while all goes well.
func (o *Outbox) Delivery() Delivery {
	o.mu.Lock()
	defer o.mu.Unlock()
	d := o.state
	if d.Error != "" {
		d.Undelivered += len(o.pending)
	}
	return d
}

// GivenUp counts the messages that will never be delivered.
func (o *Outbox) GivenUp() float64 {
	o.mu.Lock()
	defer o.mu.Unlock()
	return float64(o.givenUp)
}

// note takes the result of an attempt.
func (o *Outbox) note(m Message, err error, givesUp bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if err == nil {
		o.state = Delivery{}
		return
	}
	o.state.Error = err.Error()
	if givesUp {
		o.drop(m)
	}
}

// Run sends until ctx ends. It then goes on until a call fails, for stopGrace at most.
func (o *Outbox) Run(ctx context.Context) {
	calls, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	context.AfterFunc(ctx, func() { time.AfterFunc(stopGrace, cancel) })
	for {
		isStopping := ctx.Err() != nil
		pending := o.Pending()
		switch {
		case len(pending) > 0:
			done := o.deliver(ctx, calls, pending[0])
			if !done {
				return
			}
			o.mu.Lock()
			o.pending = o.pending[1:]
			o.mu.Unlock()
		case isStopping:
			return
		default:
			select {
			case <-ctx.Done():
			case <-o.added:
			}
		}
	}
}

// deliver returns false if ctx has ended before the message was delivered or given up.
func (o *Outbox) deliver(ctx, calls context.Context, m Message) (done bool) {
	log := o.log.With(zap.String("event", string(m.Event)))
	for wait := firstRetry; o.isOn(); wait = min(2*wait, lastRetry) {
		err := o.post(calls, m.asOf(time.Now()))
		status, _ := errors.AsType[statusError](err)
		isHopeless := status.rejectsMessage() || errors.Is(err, errTemplate)
		givesUp := ctx.Err() == nil && (isHopeless || time.Since(m.Time).Abs() >= retryFor)
		o.note(m, err, givesUp)
		switch {
		case err == nil:
			log.Info("sent a notification")
			return true
		case ctx.Err() != nil:
			return false
		case givesUp:
			log.Error("gave up on a notification", zap.String("text", m.Text), zap.Error(err))
			return true
		case wait == firstRetry:
			log.Warn("a notification failed and will be retried", zap.Error(err))
		}
		if !clock.Sleep(ctx, min(max(wait, status.retryAfter), retryFor)) {
			return false
		}
	}
	o.note(m, nil, false) // without a webhook nothing is undelivered
	return true
}

func (m Message) asOf(now time.Time) Message {
	if now.Sub(m.Time) > lateAfter {
		m.Text = strings.TrimSuffix(m.Text, ".") + m.Time.UTC().Format(" (as of 2006-01-02 15:04 UTC).")
	}
	return m
}
