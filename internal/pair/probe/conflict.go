package probe

import (
	"context"
	"fmt"
	"slices"
	"time"

	"twok/arbiter"
	"twok/internal/clock"
)

const (
	// falseConflicts is how many conflicts in a row, at a version that stays, are a fault. One alone
	// is none: S3 may refuse a swap because of another one that then fails, too.
	falseConflicts = 3
	// conflictPause lets such another swap end.
	conflictPause = 50 * time.Millisecond
)

func falseConflict(from arbiter.Version) *Problem {
	what := "a compare-and-swap from the version that was just read"
	if !from.Exists() {
		what = "a create of a key without a value"
	}
	return problem(FalseConflict, "%s was answered with \"changed\" %d times, but nothing had changed",
		what, falseConflicts)
}

// replace swaps from the version that was just read. The store must take that swap.
func (p *prober) replace(ctx context.Context, from arbiter.Version) (*Problem, error) {
	for range falseConflicts {
		if ok, err := p.write(ctx, 0, from); ok || err != nil {
			return nil, err
		}
		if !clock.Sleep(ctx, conflictPause) {
			return nil, ctx.Err()
		}
		if _, now, err := p.read(ctx, p.clients[0]); err != nil {
			return nil, err
		} else if now != from {
			return nil, ErrBusy
		}
	}
	return falseConflict(from), nil
}

// ifMatchForms is a register that can send its If-Match with or without quotes, as s3.Register can.
type ifMatchForms interface {
	Unquoted(context.Context) (bool, error)
	WithUnquoted(bool) arbiter.Register
	KeepUnquoted(context.Context, bool) error
}

// runForms probes with the form of If-Match that is in use. If the store does not understand that
// form, the whole probe is made with the other one. Only a form that has passed is kept.
func (p *prober) runForms(ctx context.Context) (*Problem, error) {
	store, ok := p.opened[0].(ifMatchForms)
	if !ok {
		p.clients = p.opened
		return p.run(ctx)
	}
	var inUse bool
	if err := withRetries(ctx, func() (err error) {
		ctx, cancel := context.WithTimeout(ctx, p.cfg.Timeout)
		defer cancel()
		inUse, err = store.Unquoted(ctx)
		return err
	}); err != nil {
		return nil, err
	}
	bad, err := p.runWith(ctx, inUse)
	switch {
	case err != nil, bad == nil && !inUse:
		return nil, err
	case bad == nil:
		return nil, p.saveForm(ctx, store) // the proof may have been removed
	case bad.Fault != FalseConflict && (bad.Fault != IgnoresVersion || !inUse):
		return bad, nil
	}
	other := "without quotes"
	if inUse {
		other = "with quotes"
	}
	worse, err := p.runWith(ctx, !inUse)
	passed := worse == nil && err == nil
	if passed {
		if err = p.saveForm(ctx, store); err == nil {
			return nil, nil
		}
	}
	p.unquoted = inUse
	switch c := arbiter.Class(err); {
	case worse != nil:
		bad.What += fmt.Sprintf("; If-Match %s fails, too: %v", other, worse)
	case passed && (c == arbiter.ErrForbidden || c == arbiter.ErrMisconfigured):
		bad.What += fmt.Sprintf("; If-Match %s passes, but that could not be recorded: %v", other, err)
		bad.Remedy = "let this user read and write that object, and probe again"
	case bad.Fault == FalseConflict:
		return nil, err // the form in use does no harm, and the other one is to be tried again
	}
	return bad, nil
}

// runWith is the whole probe with one form. The turns go on, so that no value comes twice.
func (p *prober) runWith(ctx context.Context, unquoted bool) (*Problem, error) {
	p.progress = progress{unquoted: unquoted}
	p.clients = slices.Clone(p.opened)
	for i, c := range p.opened {
		if c, ok := c.(ifMatchForms); ok {
			p.clients[i] = c.WithUnquoted(unquoted)
		}
	}
	return p.run(ctx)
}

func (p *prober) saveForm(ctx context.Context, store ifMatchForms) error {
	return withRetries(ctx, func() error {
		ctx, cancel := context.WithTimeout(ctx, 3*p.cfg.Timeout) // a read, a swap and a read
		defer cancel()
		return store.KeepUnquoted(ctx, p.unquoted)
	})
}
