package main

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"strings"

	"github.com/urfave/cli/v2"

	"twok/internal/certfile"
	"twok/internal/inherit"
)

// certificateFlags are those of a command that uses etcd's client ports and its peer ports.
func certificateFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "client-cert",
			Usage: "certificate `FILE` for the client ports (with auth on: of a user with the root role)"},
		&cli.StringFlag{Name: "client-key", Usage: "its key `FILE`"},
		&cli.StringFlag{Name: "client-ca", Usage: "`FILE` with the CA of the client ports"},
		&cli.StringFlag{Name: "peer-cert",
			Usage: "certificate `FILE` for the peer ports: the member's own peer certificate"},
		&cli.StringFlag{Name: "peer-key", Usage: "its key `FILE`"},
		&cli.StringFlag{Name: "peer-ca", Usage: "`FILE` with the CA of the peer ports"},
	}
}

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
