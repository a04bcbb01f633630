package service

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
	old := must(NewAuthority(now.AddDate(-20, 0, 10)))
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
