package settings

import (
	"crypto/x509"
	"errors"
	"fmt"
	"slices"

	"twok/internal/certfile"
)

// takeTLS takes the CAs, and a certificate if etcd asks for one.
func (k portKind) takeTLS(s *Inherited) {
	ca := k.name + "-ca"
	if k.TLS.Auto && k.TLS.Cert == "" { // etcd then ignores its other settings for TLS
		if k.given.CA == "" {
			s.take(&k.taken.CA, ca, Unverified, k.etcd.source(k.prefix+"auto-tls"))
		}
		return
	}
	if k.given.CA == "" {
		k.takeCA(s)
	}
	asks := k.TLS.CertAuth || k.TLS.CA != ""
	if asks && k.given.Cert+k.given.Key == "" {
		k.takePair(s)
	}
}

// takeCA takes the file that vouches for the certificates of the members. etcd verifies its peers
// by --peer-trusted-ca-file. But --trusted-ca-file is for its clients' certificates, and another CA
// may have signed the server's.
func (k portKind) takeCA(s *Inherited) {
	flag, theirs := k.name+"-ca", k.prefix+"trusted-ca-file"
	own, _ := certfile.Certificates(k.TLS.Cert) // if it is unreadable, etcd's CA is the best guess
	roots, err := certfile.Certificates(k.TLS.CA)
	signed := func(by *x509.CertPool) bool { return verify(own, by, x509.ExtKeyUsageAny) == nil }
	switch {
	case len(roots) > 0 && (k.name == "peer" || len(own) == 0 || signed(certfile.Pool(roots))):
		s.take(&k.taken.CA, flag, k.TLS.CA, k.etcd.source(theirs))
	case len(own) > 0 && signed(nil), k.TLS.CA == "" && (k.name == "peer" || len(own) == 0):
		// The CAs of the system are used.
	case k.TLS.CA != "" && len(roots) == 0:
		s.Problems = append(s.Problems, k.unreadable(theirs, err, "--"+flag))
	case selfSigned(own[len(own)-1]):
		s.take(&k.taken.CA, flag, k.TLS.Cert, k.etcd.source(k.prefix+"cert-file"))
	default:
		s.Problems = append(s.Problems, Problem{
			fmt.Sprintf("no file in etcd's settings contains the CA %q, which signed %s",
				own[0].Issuer, k.TLS.Cert),
			"set --" + flag + ": the CA of etcd's server certificates"})
	}
}

// takePair takes the certificate that etcd itself shows when it is a client.
func (k portKind) takePair(s *Inherited) {
	cert := k.TLS.Cert
	key := k.TLS.Key
	theirs := k.prefix
	if k.TLS.ClientCert != "" {
		cert = k.TLS.ClientCert
		key = k.TLS.ClientKey
		theirs = k.prefix + "client-"
	}
	flags := fmt.Sprintf("--%s-cert and --%[1]s-key", k.name)
	if _, err := certfile.KeyPair(cert, key); err != nil {
		s.Problems = append(s.Problems, k.unreadable(theirs+"cert-file", err, flags))
		return
	}
	chain, _ := certfile.Certificates(cert) // KeyPair has read it
	roots, _ := certfile.Certificates(k.TLS.CA)
	why := ""
	switch {
	case len(chain) == 0:
	case len(chain[0].ExtKeyUsage) > 0 && !slices.ContainsFunc(chain[0].ExtKeyUsage, forClients):
		why = "its extended key usage lacks clientAuth"
	case len(roots) > 0 && verify(chain, certfile.Pool(roots), x509.ExtKeyUsageClientAuth) != nil:
		why = "etcd's CA for clients, " + k.TLS.CA + ", has not signed it"
	}
	if why != "" {
		s.Problems = append(s.Problems, Problem{
			fmt.Sprintf("etcd requires a client certificate, and its own, %s, cannot be used as one: %s",
				cert, why),
			"set " + flags + ": a certificate that etcd accepts from a " + k.name})
		return
	}
	s.take(&k.taken.Cert, k.name+"-cert", cert, k.etcd.source(theirs+"cert-file"))
	s.take(&k.taken.Key, k.name+"-key", key, k.etcd.source(theirs+"key-file"))
}

func forClients(u x509.ExtKeyUsage) bool {
	return u == x509.ExtKeyUsageClientAuth || u == x509.ExtKeyUsageAny
}

func (k portKind) unreadable(theirs string, err error, flags string) Problem {
	return Problem{fmt.Sprintf("%s cannot be read here: %v", k.etcd.source(theirs), err),
		"let the agent read etcd's files at the same paths, or set " + flags}
}

// verify checks who signed a chain. It leaves the dates to the checks of the certificates. Nil
// roots are those of the system.
func verify(chain []*x509.Certificate, roots *x509.CertPool, use x509.ExtKeyUsage) error {
	_, err := chain[0].Verify(x509.VerifyOptions{Roots: roots,
		Intermediates: certfile.Pool(chain[1:]), KeyUsages: []x509.ExtKeyUsage{use}})
	if invalid, ok := errors.AsType[x509.CertificateInvalidError](err); ok &&
		invalid.Reason == x509.Expired {
		return nil
	}
	return err
}

func selfSigned(c *x509.Certificate) bool {
	return c.CheckSignature(c.SignatureAlgorithm, c.RawTBSCertificate, c.Signature) == nil
}
