package probe

import (
	"context"
	"fmt"
	"slices"
	"time"

	"twok/arbiter"
)

// Untested is what no probe can see.
const Untested = "durability: a store that forgets a write when it loses power passes too, " +
	"and can lose your data; see docs/arbiters/README.md#durability"

// expiryNotice is how long before their expiry credentials are warned of, as certificates are.
const expiryNotice = 30 * 24 * time.Hour

// Expiring is a register whose credentials may name their own end, as a SAS of Azure does.
type Expiring interface {
	CredentialsExpiry() (time.Time, error)
}

// ExpiryAdvice has an entry if the credentials expire soon, or have expired.
func (r Report) ExpiryAdvice(now time.Time) []arbiter.Advice {
	if r.CredentialsExpiry.IsZero() || r.CredentialsExpiry.Sub(now) > expiryNotice {
		return nil
	}
	return []arbiter.Advice{{
		What: "the SAS is valid until " + r.CredentialsExpiry.UTC().Format(time.RFC3339) +
			", and after that no member can take over",
		Remedy: "give the agents a new one: docs/arbiters/azure.md#change-the-credentials"}}
}

func unsafeBy(a arbiter.Advice) *Problem {
	return &Problem{Fault: Unsafe, What: a.What, Remedy: a.Remedy + "; " + remedies[Unsafe]}
}

// recogniseUnsafe spares the races on a store that a read has given away. They can take
// minutes there. An error is left to advise.
func (p *prober) recogniseUnsafe(ctx context.Context) *Problem {
	r, ok := p.clients[0].(arbiter.Adviser)
	if !ok || p.cfg.Consistent {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, p.cfg.Timeout)
	defer cancel()
	advice, err := r.Advice(ctx)
	i := slices.IndexFunc(advice, func(a arbiter.Advice) bool { return a.Unsafe })
	if err != nil || i < 0 {
		return nil
	}
	return unsafeBy(advice[i])
}

// advise adds what the first client has learnt, which has made the sequential writes. A store whose
// advice cannot be had has not passed, because that may hide an unsafe setting.
func (p *prober) advise(ctx context.Context, rep *Report) error {
	ctx, cancel := context.WithTimeout(ctx, p.cfg.Timeout)
	defer cancel()
	if r, ok := p.opened[0].(arbiter.Adviser); ok {
		advice, err := r.Advice(ctx)
		if err != nil && !p.cfg.Consistent {
			return fmt.Errorf("probe %v: %w", r, err)
		}
		for _, a := range advice {
			switch {
			case !a.Unsafe:
				rep.Advice = append(rep.Advice, a)
			case !p.cfg.Consistent:
				rep.Problem = unsafeBy(a)
			}
		}
	}
	if r, ok := p.opened[0].(Expiring); ok {
		rep.Credentials = r
		var err error
		if rep.CredentialsExpiry, err = r.CredentialsExpiry(); err != nil {
			rep.Warnings = append(rep.Warnings, fmt.Sprintf("not checked: %v", err))
		}
	}
	for _, a := range slices.Concat(rep.ExpiryAdvice(time.Now()), rep.Advice) {
		rep.Warnings = append(rep.Warnings, a.What+"; "+a.Remedy)
	}
	return nil
}
