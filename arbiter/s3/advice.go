package s3

import (
	"context"

	"twok/arbiter"
)

// Advice implements arbiter.Adviser. It sends nothing.
func (r *Register) Advice(context.Context) (advice []arbiter.Advice, _ error) {
	if r.versioned.Load() {
		advice = append(advice, arbiter.Advice{
			What: "the bucket keeps old versions; a pair writes about 3,000 a day, " +
				"and some stores refuse writes beyond a limit",
			Remedy: "turn versioning off, or expire old versions: docs/arbiters/s3.md#old-versions"})
	}
	if r.keeper != nil && r.keeper.hasFixedSession() {
		advice = append(advice, arbiter.Advice{
			What: "the credentials have a session token (AWS_SESSION_TOKEN), which nothing renews, " +
				"and no member can take over once it has expired",
			Remedy: "give the agents permanent keys or a role: docs/arbiters/s3.md#change-the-keys"})
	}
	return advice, nil
}

// hasFixedSession says whether temporary credentials were copied into a variable or a file. The
// chain knows the expiry of all those that it can renew.
func (k *keeper) hasFixedSession() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.last.SessionToken != "" && !k.last.CanExpire
}
