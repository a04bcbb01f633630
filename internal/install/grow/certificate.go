package grow

import (
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"twok/internal/paircert"
	"twok/internal/ui"
)

// This file is `twok pair certificate`.

const certificatesPage = "docs/security.md#certificates-that-twok-has-issued"

var errNotIssued = ui.Hint(errors.New(string(paircert.Installed)+" has no CA for that"),
	"run this on a member whose certificates `twok pair init` has issued, or use your own CA")

// RenewCertificates issues this member's certificates again, also for the address if it is given.
func RenewCertificates(address string) (Result, error) {
	cas, err := installedAuthorities()
	if err == nil && len(cas) == 0 {
		err = errNotIssued
	}
	var hosts []string
	if address != "" {
		hosts = append(hosts, address)
	}
	for p, ca := range cas {
		err = errors.Join(err, paircert.Installed.Provide(p, ca, hosts, time.Now()))
	}
	return Result{State: "The certificates are renewed. etcd uses them without a restart."}, err
}

// IssueClient writes a client's certificate, its key and the CA into a new directory.
func IssueClient(dir string) (Result, error) {
	cas, err := installedAuthorities()
	ca, isIssued := cas[paircert.Client]
	if err != nil {
		return Result{}, err
	} else if !isIssued {
		return Result{}, errNotIssued
	}
	r := paircert.Request(time.Now(), x509.ExtKeyUsageClientAuth)
	pair, err := ca.Certify(r)
	if err != nil {
		return Result{}, err
	}
	if err := os.Mkdir(dir, 0o700); err != nil {
		return Result{}, ui.Hint(err, "pass a directory that does not exist yet, below one that does")
	}
	files := map[string][]byte{"ca.crt": ca.Cert, "client.crt": pair.Cert, "client.key": pair.Key}
	for name, data := range files {
		err = errors.Join(err, os.WriteFile(filepath.Join(dir, name), data, 0o600))
	}
	return Result{State: fmt.Sprintf("%s has ca.crt, client.crt and client.key, valid until %s. "+
		"Keep the key secret: it opens the client port of both members.",
		ui.Printable(dir), r.Until.Format(time.DateOnly))}, err
}
