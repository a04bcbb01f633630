package probe

import (
	"context"

	"twok/arbiter"
)

// checkStored looks for something that answers writes in the store's place. It follows a swap from
// the version from that was acknowledged. If a read still shows that version, a second swap from
// there tells the causes apart: a store behind a cache refuses it.
func (p *prober) checkStored(ctx context.Context, from arbiter.Version) (*Problem, error) {
	if _, now, err := p.read(ctx, p.clients[0]); err != nil || now != from {
		return nil, err
	}
	taken, err := p.write(ctx, 0, from)
	if err != nil {
		return nil, err
	}
	if !taken {
		return problem(StaleRead, "a read showed the version from before an acknowledged write, "+
			"although the store refuses a write from that version"), nil
	}
	if _, now, err := p.read(ctx, p.clients[0]); err != nil || now != from {
		return nil, err
	}
	return problem(DropsWrites,
		"two writes got a success response, but reads show that nothing was stored"), nil
}
