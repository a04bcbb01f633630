package preflight

import (
	"crypto/x509"
	"slices"
	"time"

	"twok/internal/daemon/check"
)

// ArbiterChain describes the certificate of an arbiter and those of its CAs, or why they were not
// seen. An arbiter that is not https has neither a chain nor an error.
func ArbiterChain(chain []*x509.Certificate, err error) Certificates {
	const what = "the arbiter"
	if err != nil {
		return Certificates{TLS: true, Served: []Certificate{{What: what, Err: err}}}
	}
	c := Certificates{TLS: len(chain) > 0}
	for i, x := range chain {
		name := what
		if i > 0 {
			name += "'s CA " + x.Subject.CommonName
		}
		c.Served = append(c.Served, Certificate{What: name, NotBefore: x.NotBefore, NotAfter: x.NotAfter})
	}
	return c
}

// FarFromExpiry says whether each served certificate was seen, and is too far from its expiry for a
// warning.
func (c Certificates) FarFromExpiry(now time.Time) bool {
	return !slices.ContainsFunc(c.Served, func(x Certificate) bool {
		return x.Err != nil || x.NotAfter.Sub(now) < expiryWarning
	})
}

const (
	renewArbiter = "renew it: run `twok service install arbiter` at the arbiter, if that made it"
	renewCA      = "run `twok service install arbiter` at the arbiter, if that made the CA; " +
		"copy the new CA to TWOK_ARBITER_CA_FILE at both members"
)

// checkArbiterCertificate never bars, because the core sees for itself when the record cannot be
// read.
func checkArbiterCertificate(f *Facts) check.Result {
	chain := f.Arbiter.Certificates.Served
	switch {
	case len(chain) == 0:
		return ok("the arbiter's URL is not https")
	case chain[0].Err != nil:
		return unchecked("let the arbiter answer", "%v", chain[0].Err)
	}
	first := chain[0]
	remedy := renewArbiter
	for _, ca := range chain[1:] {
		if !ca.NotAfter.After(first.NotAfter) {
			first = ca
			remedy = renewCA
		}
	}
	until := first.NotAfter.UTC().Format(time.RFC3339)
	switch left := first.NotAfter.Sub(f.Now); {
	case left <= 0:
		return refuseWithoutBarring(remedy, "%s: expired on %s", first.What, until)
	case left < expiryWarning:
		return warn(remedy, "%s: %s left, until %s", first.What, days(left), until)
	default:
		return ok("valid for %s, until %s (%s)", days(left), until, first.What)
	}
}
