package certfile

import (
	"crypto/x509"
	"slices"
	"time"
)

// Lifetime is the time for which a certificate, a token or a SAS opens something.
type Lifetime struct {
	Name       string    // for people
	Start, End time.Time // each is zero if it is not known
}

// OfChain is the lifetime of the certificate that ends first, and so ends the chain.
func OfChain(name string, chain []*x509.Certificate) Lifetime {
	if len(chain) == 0 {
		return Lifetime{}
	}
	first := slices.MinFunc(chain,
		func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) })
	return Lifetime{name, first.NotBefore, first.NotAfter}
}

// Or returns the lifetime that ends later. During a rotation one valid chain is enough.
func (l Lifetime) Or(other Lifetime) Lifetime {
	if other.End.After(l.End) {
		return other
	}
	return l
}
