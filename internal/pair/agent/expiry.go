package agent

import (
	"slices"

	"twok/internal/certfile"
	"twok/internal/pair/preflight"
	"twok/internal/pair/stores"
)

// expiring is a credential with a known end.
type expiring struct {
	certfile.Lifetime
	label   string // of its metric
	ofOther bool   // the other member serves it, whose agent sends the notification
}

// expiringOf lists the certificates that the checks have seen, and the arbiter's credentials.
func expiringOf(f *preflight.Facts, ofStore []certfile.Lifetime) (all []expiring) {
	addCertificate := func(c preflight.Certificate, ofOther bool) {
		if c.Err == nil {
			all = append(all, expiring{label: c.What, ofOther: ofOther, Lifetime: certfile.Lifetime{
				Name: "the certificate of " + c.What, Start: c.NotBefore, End: c.NotAfter}})
		}
	}
	for _, c := range []*preflight.Certificate{f.Client.Own, f.Peer.Own} {
		if c != nil {
			addCertificate(*c, false)
		}
	}
	for _, c := range slices.Concat(f.Client.Served, f.Peer.Served) {
		addCertificate(c, !c.Local)
		if c.Local && !c.CA.End.IsZero() {
			addCertificate(preflight.Certificate{What: "the CA of " + c.What,
				NotBefore: c.CA.Start, NotAfter: c.CA.End}, false)
		}
	}
	for _, c := range f.Arbiter.Certificates.Served {
		addCertificate(c, false)
	}
	for _, c := range ofStore {
		all = append(all, expiring{label: c.Name, Lifetime: c})
	}
	return all
}

// publishExpiry gives each credential's end to the metric and to the notifier.
func (a *Agent) publishExpiry(f *preflight.Facts) {
	seen := map[string]bool{}
	var own []certfile.Lifetime
	for _, c := range expiringOf(f, stores.Credentials(a.cfg().ArbiterName)) {
		seen[c.label] = true
		certificate.WithLabelValues(c.label).Set(float64(c.End.Unix()))
		if !c.ofOther {
			own = append(own, c.Lifetime)
		}
	}
	for label := range a.certificateLabels {
		if !seen[label] {
			certificate.DeleteLabelValues(label)
		}
	}
	a.certificateLabels = seen
	a.news.credentials.Store(&own)
}
