package main

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"strings"

	"twok/internal/certfile"
	"twok/internal/inherit"
)

// tlsConfig is certfile.Client with --KIND-cert, --KIND-key and --KIND-ca, so that a rotation needs
// no restart (F12). Without any of them, and with a --KIND-url of plain text, it is nil.
func tlsConfig(c values, kind string, tell func(error),
) (cfg *tls.Config, roots func() *x509.CertPool, err error) {
	cert, key, ca := c.String(kind+"-cert"), c.String(kind+"-key"), c.String(kind+"-ca")
	if cert+key+ca == "" && !strings.HasPrefix(c.String(kind+"-url"), "https:") {
		return nil, nil, nil
	}
	if (cert == "") != (key == "") {
		return nil, nil, usageError("--%s-cert and --%s-key belong together", kind, kind)
	}
	unverified := ca == inherit.Unverified
	if unverified {
		ca = ""
	}
	if cfg, roots, err = certfile.Client(cert, key, ca, tell); err != nil {
		err = fmt.Errorf("--%s-cert, --%s-key and --%s-ca: %w", kind, kind, kind, err)
		return nil, nil, hint(err, "give a certificate with its key, and the CAs, as PEM files")
	}
	cfg.InsecureSkipVerify = unverified
	return cfg, roots, nil
}
