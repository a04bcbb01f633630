package agent

import (
	"context"

	"twok/internal/pair/preflight"
	"twok/internal/pair/stores"
)

// inspectArbiterCertificate connects to the arbiter in each deep pass. While there is something
// to warn of it does so at each pass, so that the warning ends soon after a renewal.
func (a *Agent) inspectArbiterCertificate(ctx context.Context, f *preflight.Facts, deep bool) {
	if !deep && f.Arbiter.Certificates.FarFromExpiry(f.Now) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	f.Arbiter.Certificates = preflight.ArbiterChain(stores.Certificates(ctx, a.cfg().ArbiterName))
}
