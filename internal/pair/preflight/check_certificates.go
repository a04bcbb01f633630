package preflight

import (
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"twok/internal/daemon/check"
)

// expiryWarning is how long before its expiry a certificate causes a warning.
const expiryWarning = 30 * 24 * time.Hour

// SilentPortRemedy is the remedy of a warning that says only that a port does not respond.
const SilentPortRemedy = "make sure that etcd runs, and that its port can be reached"

// isSilent distinguishes a port that does not respond from one that fails the TLS handshake.
func isSilent(err error) bool {
	if op, ok := errors.AsType[*net.OpError](err); ok && op.Op == "dial" {
		return true
	}
	failure, ok := errors.AsType[net.Error](err)
	return ok && failure.Timeout()
}

// checkCertificates evaluates the certificates of one kind of port. The worst finding decides.
func checkCertificates(f *Facts, c Certificates, kind string) check.Result {
	if !c.TLS {
		return ok("no TLS on the %s port", kind)
	}
	if c.Unverified {
		return warn("give etcd certificates signed by a CA, unless only the two sites can "+
			"reach this port",
			"etcd generates its own certificates for the %s port (auto-tls): the traffic is encrypted, "+
				"but the server's identity cannot be verified", kind)
	}
	var refused, warned, unseen []string
	remedy := ""
	unseenRemedy := SilentPortRemedy
	add := func(list *[]string, fix, format string, args ...any) {
		*list = append(*list, fmt.Sprintf(format, args...))
		if remedy == "" {
			remedy = fix
		}
	}
	var expiry time.Time
	var first string
	bars := false // by the other member's certificate only that member is lost
	evaluate := func(x Certificate, own bool) {
		defer func(n int) { bars = bars || len(refused) > n && (own || x.Local) }(len(refused))
		left := x.NotAfter.Sub(f.Now)
		switch {
		case x.Err != nil && own:
			add(&refused, "provide a PEM certificate and its key", "%s: %v", x.What, x.Err)
		case x.Err != nil:
			unseen = append(unseen, fmt.Sprintf("%s: not checked: %v", x.What, x.Err))
			if !isSilent(x.Err) {
				unseenRemedy = "make sure that the port responds with TLS, and read etcd's log"
			}
		case f.Now.Before(x.NotBefore):
			add(&refused, "check this machine's clock, then the certificate",
				"%s: not valid before %s, but the local time is %s", x.What,
				x.NotBefore.UTC().Format(time.RFC3339), f.Now.UTC().Format(time.RFC3339))
		case left <= 0:
			add(&refused, "", "%s: expired on %s", x.What, x.NotAfter.UTC().Format(time.RFC3339))
		case x.Invalid != nil:
			add(&refused, fmt.Sprintf("check --%s-ca and the names in the certificate", kind),
				"%s: %v", x.What, x.Invalid)
		case left < expiryWarning:
			add(&warned, "", "%s: %s left, until %s",
				x.What, days(left), x.NotAfter.UTC().Format(time.RFC3339))
		}
		if x.Err == nil && (expiry.IsZero() || x.NotAfter.Before(expiry)) {
			expiry = x.NotAfter
			first = x.What
		}
	}
	if c.Own != nil {
		evaluate(*c.Own, true)
	}
	for _, s := range c.Served {
		evaluate(s, false)
	}
	if len(refused)+len(warned) == 0 {
		remedy = unseenRemedy
	}
	warned = append(warned, unseen...)
	switch {
	case bars:
		return refuse(remedy, "%s", strings.Join(append(refused, warned...), "; "))
	case len(refused) > 0:
		return refuseWithoutBarring(remedy, "%s", strings.Join(append(refused, warned...), "; "))
	case len(warned) > 0:
		return warn(remedy, "%s", strings.Join(warned, "; "))
	case expiry.IsZero():
		return unchecked("make sure that etcd responds", "no certificate was seen")
	}
	return ok("valid for %s or more, until %s (%s)",
		days(expiry.Sub(f.Now)), expiry.UTC().Format(time.DateOnly), first)
}

func days(d time.Duration) string {
	if d < 48*time.Hour {
		return d.Round(time.Minute).String()
	}
	return fmt.Sprintf("%d days", d/(24*time.Hour))
}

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
	renewArbiter = "renew it: run `twok service install arbiter` on the arbiter, if that " +
		"command created it"
	renewCA = "run `twok service install arbiter` on the arbiter, if that command created the " +
		"CA; copy the new CA to TWOK_ARBITER_CA_FILE on both members"
)

// checkArbiterCertificate never bars, because the core sees for itself when the record cannot be
// read.
func checkArbiterCertificate(f *Facts) check.Result {
	chain := f.Arbiter.Certificates.Served
	switch {
	case len(chain) == 0:
		return ok("the arbiter's URL is not https")
	case chain[0].Err != nil:
		return unchecked("make sure that the arbiter responds", "%v", chain[0].Err)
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
