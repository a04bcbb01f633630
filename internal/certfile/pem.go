package certfile

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"regexp"
	"strings"

	"twok/internal/textfile"
)

var (
	errNoCertificate = errors.New("it contains no certificate in PEM format")
	// ErrDamaged comes with the certificates that could be read, if a file has others too.
	ErrDamaged = errors.New("a certificate in it is damaged, and is ignored")
)

// boundary is the first or last line of a PEM block.
var boundary = regexp.MustCompile(`-----(BEGIN|END) [A-Z0-9 ]+-----`)

// ReadPEM reads a PEM file into the form that encoding/pem takes. That package silently skips a
// block that is indented, follows a byte order mark, or begins on the last line of its predecessor.
func ReadPEM(file string) ([]byte, error) {
	raw, err := textfile.ReadBytes(file)
	if err != nil {
		return nil, err
	}
	if _, err := x509.ParseCertificate(raw); err == nil {
		return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: raw}), nil // it is DER
	}
	var b bytes.Buffer
	for line := range strings.Lines(boundary.ReplaceAllString(textfile.Decode(raw), "\n$0\n")) {
		line = strings.TrimSpace(line)
		if line != "" {
			b.WriteString(line + "\n")
		}
	}
	return b.Bytes(), nil
}

// Certificates returns the certificates of a file, in its order. With ErrDamaged there is at least
// one, after any other error none.
func Certificates(file string) (certs []*x509.Certificate, err error) {
	text, err := ReadPEM(file)
	if err != nil {
		return nil, err
	}
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if c, err := x509.ParseCertificate(block.Bytes); err == nil && block.Type == "CERTIFICATE" {
			certs = append(certs, c)
		}
	}
	switch {
	case len(certs) == 0:
		return nil, fmt.Errorf("%s: %w", file, errNoCertificate)
	case len(certs) < bytes.Count(text, []byte("-----BEGIN CERTIFICATE-----")):
		return certs, fmt.Errorf("%s: %w", file, ErrDamaged)
	}
	return certs, nil
}

// Pool returns a pool of these certificates.
func Pool(certs []*x509.Certificate) *x509.CertPool {
	pool := x509.NewCertPool()
	for _, c := range certs {
		pool.AddCert(c)
	}
	return pool
}

// KeyPair is tls.LoadX509KeyPair by ReadPEM.
func KeyPair(cert, key string) (tls.Certificate, error) {
	certPEM, err := ReadPEM(cert)
	if err != nil {
		return tls.Certificate{}, err
	}
	keyPEM, err := ReadPEM(key)
	if err != nil {
		return tls.Certificate{}, err
	}
	pair, err := tls.X509KeyPair(certPEM, keyPEM)
	locked := regexp.MustCompile(`BEGIN ENCRYPTED|Proc-Type: 4,ENCRYPTED`)
	if err != nil && locked.Match(keyPEM) {
		err = errors.New("the key has a passphrase; write a copy without one (openssl pkey)")
	}
	return pair, err
}
