package main

import (
	"cmp"
	"crypto/x509"
	"os"

	"golang.org/x/crypto/x509roots/fallback/bundle"

	"twok/internal/textfile"
)

// The program brings the CAs of public servers, for a machine that has none, such as a
// container image without files. Go uses them only where the system has no certificates of its own.
// They take 0.5 MB of memory, so they are not loaded where the system's usual file is readable.
func init() {
	if hasContent(cmp.Or(os.Getenv("SSL_CERT_FILE"), "/etc/ssl/certs/ca-certificates.crt")) {
		return
	}
	pool := x509.NewCertPool()
	for root := range bundle.Roots() {
		cert, err := x509.ParseCertificate(root.Certificate)
		if err != nil {
			panic("a built-in certificate authority: " + err.Error())
		}
		pool.AddCertWithConstraint(cert, root.Constraint)
	}
	x509.SetFallbackRoots(pool)
}

// hasContent says whether the first byte of a file can be read.
func hasContent(name string) bool {
	if textfile.CheckLimit(name) != nil { // a pipe would block every command
		return false
	}
	f, err := os.Open(name)
	if err != nil {
		return false
	}
	defer f.Close()
	_, err = f.Read(make([]byte, 1))
	return err == nil
}
