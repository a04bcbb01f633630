package once

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"

	"twok/arbiter"
)

// Remedies name a store's own settings.
type Remedies struct {
	Certificate string // the server's certificate does not verify
	NoTLS       string // the server does not use TLS
}

// Classify gives the class of a request that got no answer.
func (r Remedies) Classify(write, connected bool, err error) (remedy string, class error) {
	if write && connected {
		return "", arbiter.ErrUnknown
	}
	if _, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return r.Certificate, arbiter.ErrMisconfigured
	}
	if _, ok := errors.AsType[tls.RecordHeaderError](err); ok {
		return r.NoTLS, arbiter.ErrMisconfigured
	}
	return "", arbiter.ErrUnavailable
}

// RefuseCached fails for an answer that did not come from the store.
func RefuseCached(h http.Header) error {
	if age := h.Get("Age"); age != "" {
		return fmt.Errorf("a cache answered (Age: %s); the store must be reached directly", age)
	}
	return nil
}

// CheckValue fails for a 200 to a GET that may not show the present value with its version.
func CheckValue(resp *http.Response) error {
	if err := RefuseCached(resp.Header); err != nil {
		return err
	}
	if resp.ContentLength < 0 && len(resp.TransferEncoding) == 0 {
		return errors.New("the reply has no length; a truncated one would look complete")
	}
	tags := resp.Header.Values("ETag")
	if len(tags) != 1 {
		return fmt.Errorf("the reply has %d ETags; the store must send one strong ETag", len(tags))
	}
	if err := arbiter.StrongETag(tags[0]); err != nil {
		return fmt.Errorf("ETag %.80s: %w; compare-and-swap needs a strong one", tags[0], err)
	}
	return nil
}
