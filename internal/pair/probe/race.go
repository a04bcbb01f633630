package probe

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"twok/arbiter"
	"twok/internal/clock"
)

// race lets all clients swap from one version at once, while the last one reads.
func (p *prober) race(ctx context.Context, from arbiter.Version) (*Problem, error) {
	// A race that comes too early has no winner, and shows nothing.
	if p.writeInterval > 0 && !clock.Sleep(ctx, p.writeInterval) {
		return nil, ctx.Err()
	}
	p.shown = arbiter.Absent
	n := p.cfg.Clients
	values := make([][]byte, n)
	errs := make([]error, n)
	older := p.turn
	for i := range n {
		values[i] = p.next(i)
	}
	before := p.expected
	// A swap of an earlier race from this version may be applied now.
	values = append(values, p.late...)
	for range p.late {
		errs = append(errs, arbiter.ErrUnknown)
	}
	var start, done sync.WaitGroup
	start.Add(1)
	for i := range n {
		done.Go(func() {
			start.Wait()
			errs[i] = p.swap(ctx, p.clients[i], from, values[i])
		})
	}
	stop := make(chan struct{})
	seen := make(chan *Problem, 1)
	go func() { seen <- p.readDuringRace(ctx, before, values, stop) }()
	start.Done()
	done.Wait()
	close(stop)
	won := p.won
	bad, err := p.evaluateRace(ctx, from, before, older, values, errs)
	if torn := <-seen; torn != nil { // only now, because the reader's last call may have just begun
		return torn, nil
	}
	if bad != nil || err != nil {
		return bad, err
	}
	if p.won > won {
		p.refusals = 0
		p.backoffs = 0
		if p.writeInterval > 0 {
			return nil, nil // the next race makes the pause
		}
	}
	if err := slowest(errs); err != nil {
		if !backOff(ctx, err, p.backoffs) {
			return nil, err
		}
		p.backoffs++
	}
	return nil, nil
}

// readDuringRace reads during a race. Each read must give the earlier value or a whole value of the
// race.
func (p *prober) readDuringRace(ctx context.Context, before []byte, values [][]byte,
	stop <-chan struct{}) *Problem {
	for {
		select {
		case <-stop:
			return nil
		default:
		}
		b, v, err := p.readOnce(ctx, p.clients[p.cfg.Clients])
		if err != nil {
			return nil // the race's own calls say what is wrong with the store
		}
		if !v.Exists() {
			if before != nil {
				return problem(Vanishes, "a read found no value while one was being replaced")
			}
			continue
		}
		ok := bytes.Equal(b, before) || indexOf(values, b) >= 0
		if got, whole := decode(b); !ok && !(whole && got.Run != p.cfg.RunID) && before != nil {
			return problem(TornRead, "a read during a write returned %d bytes that no client wrote", len(b))
		}
	}
}

// evaluateRace finds out who won a race, and whether the register's value agrees with the answers.
func (p *prober) evaluateRace(ctx context.Context, from arbiter.Version, before []byte, older int,
	values [][]byte, errs []error) (*Problem, error) {
	var winners, unknown []int
	for i, err := range errs {
		if errors.Is(err, arbiter.ErrIntercepted) {
			return nil, err
		}
		switch arbiter.Class(err) {
		case nil:
			winners = append(winners, i)
		case arbiter.ErrConflict:
		case arbiter.ErrUnknown, arbiter.ErrUnavailable:
			unknown = append(unknown, i)
		default:
			return nil, err
		}
	}
	if len(winners) > 1 {
		return problem(TwoWinners, "of %d conditional writes from one version, made at the same time, "+
			"%d got a success response", p.cfg.Clients, len(winners)), nil
	}
	if len(winners) == 1 {
		p.expected = values[winners[0]]
		p.older = older
		p.late = nil
	}
	if len(winners) == 1 && len(unknown) == 0 { // no outcome has to be settled by a read first
		p.won++
		return p.readByAll(ctx)
	}
	b, v, err := p.read(ctx, p.clients[0])
	if err != nil {
		return nil, err
	}
	at := indexOf(values, b)
	isUnknown := func(i int) bool { return slices.Contains(unknown, i) }
	switch {
	case len(winners) == 1 && at >= 0 && at != winners[0] && isUnknown(at):
		return problem(TwoWinners, "one of %d conditional writes from one version got a success "+
			"response, but another one was applied after it", p.cfg.Clients), nil
	case len(winners) == 1:
		if bad, err := p.evaluateRead(b, v); bad != nil || err != nil {
			return bad, err
		}
		p.won++
		return p.readByAll(ctx)
	case at >= 0 && !isUnknown(at):
		return problem(DeniesWin,
			"a compare-and-swap was answered with \"changed\", but the key holds its value"), nil
	case at >= 0:
		p.expected = values[at]
		p.older = older
		unknown = nil
	case before != nil:
		p.expected = before
		if bad, err := p.evaluateRead(b, v); bad != nil || err != nil {
			return bad, err
		}
	case v.Exists(): // created by somebody else meanwhile
		return nil, ErrBusy
	}
	if v != from || len(unknown) > 0 {
		p.refusals = 0
	} else {
		p.refusals++
		if p.refusals == falseConflicts {
			return falseConflict(from), nil
		}
	}
	p.late = nil
	for _, i := range unknown {
		p.late = append(p.late, values[i])
	}
	p.repeated++
	if p.repeated > maxRepeats {
		return nil, fmt.Errorf("%w: %d races had no winner: %w",
			errInconclusive, p.repeated, errors.Join(errs...))
	}
	return nil, ctx.Err()
}
