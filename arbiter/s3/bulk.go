package s3

import (
	"crypto/tls"
	"crypto/x509"
	"net/http"

	awss3 "github.com/aws/aws-sdk-go-v2/service/s3"

	"twok/arbiter"
	"twok/arbiter/internal/kept"
)

// BulkOptions are those of a client for other objects in the same store. It has connections of its
// own, and keeps none of the invariants of a register. roots, if not nil, replaces the chain's CAs.
func (r *Register) BulkOptions(roots func() *x509.CertPool) awss3.Options {
	o := r.client.Options()
	o.HTTPClient = &kept.Transport{
		Like: func() *http.Transport {
			t := r.transport.Clone()
			if roots != nil {
				t.TLSClientConfig = &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: roots()}
			}
			return t
		},
		Refused: func() { _ = r.keeper.refused(arbiter.ErrForbidden) }, // the SDK has the error
	}
	return o
}
