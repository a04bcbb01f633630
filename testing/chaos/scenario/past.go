package scenario

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"

	"twok/testing/chaos/past"
)

// start brings the pair to where the clients begin: it starts it, or lets it live through its
// past. If etcd goes wrong by itself on the way, the result says so, and there is no error.
func (p *play) start(ctx context.Context) error {
	draw := p.cell.Fault.Past
	if draw == nil {
		if err := p.c.Start(ctx); err != nil {
			return fmt.Errorf("start the pair: %w", err)
		}
		return nil
	}
	plan := draw(rand.New(rand.NewPCG(p.cell.Seed(p.cfg.Seed), 2)), p.cell.Minor)
	life, err := past.Live(ctx, p.c, plan)
	p.life = life
	p.r.Past = life.Log
	if err == nil {
		return nil
	}
	// The past is a part of the scenario, so a failure in it is no "not run".
	p.r.Ran = true
	p.r.EndedInPast = true
	if !errors.Is(err, past.ErrEtcd) {
		return fmt.Errorf("in the past: %w", err)
	}
	p.r.Broken = "A3"
	p.r.How = err.Error()
	return nil
}
