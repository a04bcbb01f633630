package authority

import (
	"crypto/tls"
	"crypto/x509"
	"testing"
	"time"
)

// What a renewed CA issues is trusted by its former certificate until that ends, and by the new one
// after that.
func TestRenewedAuthority(t *testing.T) {
	must := func(p KeyPair, err error) KeyPair {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return p
	}
	now := time.Now()
	old := must(NewCA("CA", now.AddDate(-20, 0, 10)))
	renewed := must(old.Renew(now))
	server := must(renewed.Issue([]string{"arbiter.example"}))
	for name, c := range map[string]struct {
		pair KeyPair
		soon bool
	}{"old": {old, true}, "renewed": {renewed, false}, "server": {server, false}, "none": {}} {
		if end, soon := c.pair.Expiring(now); soon != c.soon {
			t.Errorf("%s ends at %v, soon %t", name, end, soon)
		}
	}
	parsed, err := tls.X509KeyPair(server.Cert, server.Key)
	if err != nil {
		t.Fatal(err)
	}
	for at, ca := range map[time.Time]KeyPair{now: old, now.AddDate(19, 0, 0): renewed} {
		roots := x509.NewCertPool()
		roots.AppendCertsFromPEM(ca.Cert)
		opts := x509.VerifyOptions{Roots: roots, DNSName: "arbiter.example", CurrentTime: at}
		if _, err := parsed.Leaf.Verify(opts); err != nil {
			t.Errorf("at %v: %v", at, err)
		}
	}
}

func TestAuthorityReplacesOnlyItsOwn(t *testing.T) {
	must := func(p KeyPair, err error) KeyPair {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return p
	}
	ours := must(NewCA("CA", time.Now().AddDate(-21, 0, 0)))
	other := must(NewCA("CA", time.Now())) // of the same name, so only the signature differs
	own := must(ours.Issue([]string{"arbiter.example"}))
	foreign := must(other.Issue([]string{"arbiter.example"}))
	for name, c := range map[string]struct {
		ca, server KeyPair
		want       bool
	}{
		"its own, expired":      {ours, own, true},
		"from before a renewal": {must(ours.Renew(time.Now())), own, true},
		"none":                  {ours, KeyPair{}, true},
		"damaged":               {ours, KeyPair{Cert: []byte("x")}, true},
		"a first installation":  {KeyPair{}, KeyPair{}, true},
		"another CA's":          {ours, foreign, false},
		"another CA's, no key":  {ours, KeyPair{Cert: foreign.Cert}, false},
		"a CA without its key":  {KeyPair{Cert: ours.Cert}, own, false},
	} {
		if got := c.ca.MayReplace(c.server); got != c.want {
			t.Errorf("%s: %t", name, got)
		}
	}
}

func TestIssue(t *testing.T) {
	ca, err := NewCA("CA", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	pair, err := ca.Issue([]string{"arbiter.example", "2001:db8::1"})
	if err != nil {
		t.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(ca.Cert)
	parsed, err := tls.X509KeyPair(pair.Cert, pair.Key)
	if err != nil {
		t.Fatal(err)
	}
	for host, valid := range map[string]bool{"arbiter.example": true, "2001:db8::1": true, "other.example": false} {
		if _, err := parsed.Leaf.Verify(x509.VerifyOptions{Roots: roots, DNSName: host}); (err == nil) != valid {
			t.Errorf("%s: %v", host, err)
		}
	}
}
