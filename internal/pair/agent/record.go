package agent

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"

	"twok/arbiter"
	"twok/internal/connect"
	"twok/internal/pair/failover"
	"twok/internal/pair/statefile"
)

// readRecord reads and decodes the record, and puts it or the kind of failure into e.
func (x *executor) readRecord(ctx context.Context, e *failover.Event) error {
	begin := time.Now()
	got := readHedged(ctx, x.cfg().Arbiter, x.hedgeDelay())
	err := got.err
	arbiterTime.WithLabelValues("read").Observe(time.Since(begin).Seconds())
	if err != nil {
		switch arbiter.Class(err) {
		case arbiter.ErrForbidden:
			e.Status = failover.Forbidden
		case arbiter.ErrMisconfigured:
			e.Status = failover.Misconfigured
		default:
			e.Status = failover.Unavailable
		}
		return err
	}
	x.readLatency.Store(int64(got.took))
	if !connect.IsAhead(ctx) {
		x.hooks.onUsualRead(got.took)
	}
	e.Outcome = failover.Done
	if !got.version.Exists() {
		e.Status = failover.Absent
		return nil
	}
	rec, err := arbiter.Decode(got.value)
	switch {
	case err == nil:
	case errors.Is(err, arbiter.ErrEmpty), errors.Is(err, arbiter.ErrWhitespace):
		e.Status = failover.Empty
	case errors.Is(err, arbiter.ErrForeign):
		e.Status = failover.Foreign
	case errors.Is(err, arbiter.ErrFuture):
		e.Status = failover.NewerFormat
	default:
		e.Status = failover.Garbage
	}
	if err != nil {
		return err
	}
	e.Status = failover.Readable
	e.Record = rec
	e.Version = got.version
	e.PauseOver = x.pause.expired(rec, time.Now())
	x.hooks.onRecordRead(rec)
	x.lastRecord.Store(&rec)
	x.postmortem.OnRecordRead(rec)
	e.Seen, err = x.stateFile.RecordGeneration(rec.ID, rec.Generation)
	if err != nil {
		if repeated, ok := x.logLimit.allow("see "+err.Error(), time.Now()); ok {
			x.log.Warn("the generation could not be stored", zap.Error(err), zap.Int("repeated", repeated))
		}
	}
	return nil
}

// swap writes the record by compare-and-swap. A claim is saved in the state file first, and is not
// sent if that fails (P16).
func (x *executor) swap(ctx context.Context, act failover.Action, e *failover.Event) error {
	if act.Claim {
		if act.Record.Survivor.Name == "" {
			// The name is for people. The record may have lost it (P17).
			act.Record.Survivor.Name = x.stateFile.Site().Name
		}
		act.Record = act.Record.Named()
	}
	b, err := arbiter.Encode(withPeers(act.Record, x.stateFile.Site()))
	if err != nil {
		e.Outcome = failover.Failed
		e.Why = failover.RecordGarbage
		return err
	}
	if err := x.checkSpaceFor(act); err != nil {
		e.Outcome = failover.Failed
		e.Why = failover.DiskFull
		return err
	}
	if act.Claim {
		if err := x.stateFile.SetOwnClaim(act.Own); err != nil {
			e.Outcome = failover.Failed
			e.Why = failover.DataUnwritable
			return err
		}
		x.postmortem.OnClaim(act.Record)
	}
	begin := time.Now()
	err = x.cfg().Arbiter.CompareAndSwap(ctx, act.Prev, b)
	arbiterTime.WithLabelValues("swap").Observe(time.Since(begin).Seconds())
	switch arbiter.Class(err) {
	case nil:
		e.Outcome = failover.Done
	case arbiter.ErrConflict:
		e.Outcome = failover.Conflict
	case arbiter.ErrUnavailable:
		e.Outcome = failover.Failed
		e.Why = failover.RecordUnavailable
	case arbiter.ErrForbidden:
		e.Outcome = failover.Failed
		e.Why = failover.RecordForbidden
	case arbiter.ErrMisconfigured:
		e.Outcome = failover.Failed
		e.Why = failover.RecordMisconfigured
	default:
		e.Outcome = failover.Unknown
	}
	return err
}

// lag is what the arbiter's latency adds to the head start, in ticks. The first claimer reads and
// swaps the record, and this agent needs one more read to see that. If it stopped its etcd before,
// its clients would lose their connections for nothing.
func (x *executor) lag() uint32 {
	return uint32(min(3*time.Duration(x.readLatency.Load()), x.cfg().ClaimAfter/4) / x.cfg().Tick)
}

// readAttempts is how many requests one read of the record may make.
const readAttempts = 3

// readResult is the result of one request for the record.
type readResult struct {
	value   []byte
	version arbiter.Version
	err     error
	took    time.Duration
}

// transient says whether this is a failure that the next request may well not have.
func (r readResult) transient() bool {
	_, throttled := errors.AsType[*arbiter.Throttled](r.err)
	return arbiter.Class(r.err) == arbiter.ErrUnavailable && !throttled
}

// readHedged reads the register, and asks again when a request fails or takes longer than delay.
// The earlier requests go on, and the first answer counts. So a slow or a lost call costs little
// more than an ordinary one. Each request lies within the call, which therefore stays linearizable
// (A1).
func readHedged(ctx context.Context, r arbiter.Register, delay time.Duration) readResult {
	ctx, cancel := context.WithCancel(ctx)
	answers := make(chan readResult)
	begun := 0
	inFlight := 0
	defer func() {
		for cancel(); inFlight > 0; inFlight-- {
			<-answers
		}
	}()
	send := func(ctx context.Context) {
		begun++
		inFlight++
		go func() {
			at := time.Now()
			value, version, err := r.Read(ctx)
			answers <- readResult{value, version, err, time.Since(at)}
		}()
	}
	send(ctx)
	var failed *readResult // the first failure, because the others may only have met the deadline
	for inFlight > 0 {
		select {
		case <-time.After(delay):
		case got := <-answers:
			inFlight--
			if !got.transient() {
				return got
			}
			if failed == nil {
				failed = &got
			}
		}
		if begun < readAttempts && ctx.Err() == nil {
			send(connect.Fresh(ctx))
		}
	}
	return *failed
}

// hedgeDelay follows from the last read that was answered. A new connection takes three times as
// long as one that was opened ahead.
func (x *executor) hedgeDelay() time.Duration {
	last := time.Duration(x.readLatency.Load())
	return min(max(4*last, 500*time.Millisecond), arbiterTimeout/readAttempts)
}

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

// withPeers puts the peer URLs of both sites into a record that is to be written, if both are
// known. A site that loses its disk has nothing else to find the other one by (P23).
func withPeers(rec arbiter.Record, s statefile.Site) arbiter.Record {
	if len(s.PeerURLs) == 0 || len(s.Other) != 1 || len(s.Other[0].PeerURLs) == 0 {
		return rec
	}
	urls := slices.Concat(s.PeerURLs, s.Other[0].PeerURLs)
	for i, u := range urls {
		urls[i] = statefile.PublicURL(u)
	}
	slices.Sort(urls)
	if peers := strings.Join(urls, " "); peers != rec.Peers {
		rec.Peers = peers
		return arbiter.Fit(rec)
	}
	return rec
}
