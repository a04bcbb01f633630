package certfile

import (
	"crypto/x509"
	"testing"
	"time"
)

func TestLifetime(t *testing.T) {
	day := func(n int) time.Time { return time.Date(2030, 1, n, 0, 0, 0, 0, time.UTC) }
	leaf := &x509.Certificate{NotBefore: day(5), NotAfter: day(20)}
	ca := &x509.Certificate{NotBefore: day(1), NotAfter: day(10)}
	old := OfChain("old", []*x509.Certificate{leaf, ca})
	if want := (Lifetime{"old", day(1), day(10)}); old != want {
		t.Errorf("a chain lasts %v, want %v", old, want)
	}
	renewed := OfChain("new", []*x509.Certificate{leaf})
	if old.Or(renewed) != renewed || renewed.Or(old) != renewed || old.Or(OfChain("", nil)) != old {
		t.Errorf("of %v and %v, the later one should count", old, renewed)
	}
}
