package preflight

import (
	"crypto/tls"
	"testing"
	"time"

	"twok/testing/lab"
)

func TestExpiredCAKeepsItsTimes(t *testing.T) {
	ca := lab.NewCA("ca", lab.ValidFor(time.Hour))
	url := serve(t, new(ca.Issue("leaf").Certificate), nil, tls.VersionTLS13)
	for _, later := range []time.Duration{0, 2 * time.Hour, 48 * time.Hour} {
		got := InspectServedCertificate(t.Context(), ca.Client(), url, time.Now().Add(later))
		if !got.CA.End.Equal(ca.Leaf.NotAfter) || !got.CA.Start.Equal(ca.Leaf.NotBefore) ||
			(got.Invalid != nil) != (later == 2*time.Hour) {
			t.Errorf("after %v: %+v", later, got)
		}
	}
}
