package preflight

import (
	"crypto/tls"
	"io"
	"log"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"twok/internal/daemon/check"
	"twok/internal/pair/stores"
	"twok/testing/lab"
)

func arbiterAt(t *testing.T, url string) Arbiter {
	return Arbiter{Certificates: ArbiterChain(stores.Certificates(lab.Context(t), url+"/pair"))}
}

func TestArbiterCertificate(t *testing.T) {
	const day, year = 24 * time.Hour, 365 * 24 * time.Hour
	for name, c := range map[string]struct {
		ca, server time.Duration
		state      check.State
		says       string
	}{
		"lasting":     {2 * year, year, check.OK, "valid for 364 days"},
		"ending":      {year, 10 * day, check.Warning, "the arbiter: 9 days left"},
		"its CA ends": {10 * day, year, check.Warning, "copy the new CA"},
		"expired":     {year, -time.Hour, check.Refused, "the arbiter: expired on"},
	} {
		t.Run(name, func(t *testing.T) {
			ca := lab.NewCA("CA", lab.ValidFor(c.ca))
			file, _ := ca.Files(t)
			t.Setenv("TWOK_ARBITER_CA_FILE", file)
			s := httptest.NewUnstartedServer(nil)
			s.Config.ErrorLog = log.New(io.Discard, "", 0)
			served := ca.Issue("arbiter", lab.ValidFor(c.server))
			s.TLS = &tls.Config{Certificates: []tls.Certificate{served.Certificate}}
			s.StartTLS()
			defer s.Close()
			f := &Facts{Arbiter: arbiterAt(t, s.URL)}
			f.Now = time.Now()
			r := checkArbiterCertificate(f)
			if r.State != c.state || r.Bars || !strings.Contains(r.Detail+r.Remedy, c.says) ||
				f.Arbiter.Certificates.FarFromExpiry(f.Now) != (c.state == check.OK) {
				t.Errorf("%+v", r)
			}
		})
	}
	nobody := lab.FreeAddress(t)
	for url, want := range map[string]check.State{"http://" + nobody: check.OK, "https://" + nobody: check.NotChecked} {
		f := &Facts{Arbiter: arbiterAt(t, url)}
		if r := checkArbiterCertificate(f); r.State != want {
			t.Errorf("%s: %+v", url, r)
		}
	}
}
