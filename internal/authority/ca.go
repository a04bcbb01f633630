package authority

import (
	"bytes"
	"cmp"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/hex"
	"encoding/pem"
	"fmt"
	"net"
	"time"
)

// KeyPair is a certificate and its key, in PEM.
type KeyPair struct{ Cert, Key []byte }

// NewCA makes a CA. It is valid for twenty years, because a pair cannot fail over once it has
// expired.
func NewCA(name string, now time.Time) (KeyPair, error) {
	return sign(&x509.Certificate{
		Subject: pkix.Name{CommonName: name},
		// A member's clock may be behind.
		NotBefore: now.AddDate(0, 0, -1), NotAfter: now.AddDate(20, 0, 0),
		IsCA: true, BasicConstraintsValid: true, MaxPathLenZero: true, KeyUsage: x509.KeyUsageCertSign,
	}, nil, nil)
}

// renewalWindow is how long before its end a certificate is renewed. It is longer than the 30 days
// for which the agents warn, so that a renewal always ends the warning.
const renewalWindow = 90 * 24 * time.Hour

// Expiring returns when the certificate expires, and whether that is past or near. It is false for
// what is no certificate with its key.
func (p KeyPair) Expiring(now time.Time) (end time.Time, near bool) {
	pair, err := tls.X509KeyPair(p.Cert, p.Key)
	if err != nil {
		return time.Time{}, false // Hosts and Issue say what is wrong with it
	}
	return pair.Leaf.NotAfter, pair.Leaf.NotAfter.Sub(now) < renewalWindow
}

// Renew gives a CA another twenty years. It keeps the CA's name and key, so what it issues is also
// trusted by a member that still has the former certificate, until that expires.
func (ca KeyPair) Renew(now time.Time) (KeyPair, error) {
	old, err := tls.X509KeyPair(ca.Cert, ca.Key)
	if err != nil {
		return KeyPair{}, fmt.Errorf("the CA and its key: %w", err)
	}
	if !bytes.Equal(old.Leaf.RawIssuer, old.Leaf.RawSubject) {
		return KeyPair{}, fmt.Errorf("the CA expires on %s, and only its issuer %s can renew it",
			old.Leaf.NotAfter.Format(time.DateOnly), old.Leaf.Issuer)
	}
	c := *old.Leaf
	c.SerialNumber = nil // a new random one
	c.NotAfter = now.AddDate(20, 0, 0)
	der, err := x509.CreateCertificate(rand.Reader, &c, &c, c.PublicKey, old.PrivateKey)
	if err != nil {
		return KeyPair{}, fmt.Errorf("renew the CA: %w", err)
	}
	return KeyPair{Cert: EncodeCertificate(der), Key: ca.Key}, nil
}

// Issue makes an arbiter's certificate for names and IP addresses, valid as long as the CA.
func (ca KeyPair) Issue(hosts []string) (KeyPair, error) {
	return ca.Certify(Request{Subject: pkix.Name{CommonName: "twok arbiter"}, Hosts: hosts,
		Uses: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}})
}

// Request describes a certificate.
type Request struct {
	Subject pkix.Name
	Hosts   []string // names and IP addresses
	Uses    []x509.ExtKeyUsage
	Until   time.Time     // zero: as long as the CA
	Key     crypto.Signer // nil: a new one
}

// Certify makes a certificate. The CA follows it in the chain, from where a client that knows only
// the CA's hash takes it.
func (ca KeyPair) Certify(r Request) (KeyPair, error) {
	signer, err := tls.X509KeyPair(ca.Cert, ca.Key)
	if err != nil {
		return KeyPair{}, fmt.Errorf("the CA and its key: %w", err)
	}
	c := &x509.Certificate{Subject: r.Subject,
		NotBefore: signer.Leaf.NotBefore, NotAfter: cmp.Or(r.Until, signer.Leaf.NotAfter),
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: r.Uses}
	for _, host := range r.Hosts {
		if ip := net.ParseIP(host); ip != nil {
			c.IPAddresses = append(c.IPAddresses, ip)
		} else {
			c.DNSNames = append(c.DNSNames, host)
		}
	}
	pair, err := sign(c, r.Key, &signer)
	pair.Cert = append(pair.Cert, EncodeCertificate(signer.Leaf.Raw)...)
	return pair, err
}

// IsInChainOf is false for a certificate that twok 0.2.0 or earlier has issued.
func (ca KeyPair) IsInChainOf(server KeyPair) bool {
	c := FirstCertificate(ca.Cert)
	return c != nil && bytes.Contains(server.Cert, EncodeCertificate(c.Raw))
}

// EncodeCertificate returns PEM.
func EncodeCertificate(der []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
}

// MayReplace says whether a server's certificate may be overwritten by one from this CA. One that
// another CA has signed may not, because the members may trust that CA alone.
func (ca KeyPair) MayReplace(server KeyPair) bool {
	if ca.Key == nil {
		return server.Cert == nil
	}
	leaf := FirstCertificate(server.Cert)
	if leaf == nil {
		return true // missing or damaged, so no member can rely on it
	}
	issuer := FirstCertificate(ca.Cert)
	return issuer != nil && leaf.CheckSignatureFrom(issuer) == nil
}

// FirstCertificate is nil if the PEM text has none that can be parsed.
func FirstCertificate(text []byte) *x509.Certificate {
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if c, err := x509.ParseCertificate(block.Bytes); err == nil {
			return c
		}
	}
	return nil
}

// Hosts lists the names and addresses of the certificate.
func (p KeyPair) Hosts() ([]string, error) {
	pair, err := tls.X509KeyPair(p.Cert, p.Key)
	if err != nil {
		return nil, err
	}
	hosts := pair.Leaf.DNSNames
	for _, ip := range pair.Leaf.IPAddresses {
		hosts = append(hosts, ip.String())
	}
	return hosts, nil
}

// sign makes a key for c unless it is given one. Without a signer, c signs itself.
func sign(c *x509.Certificate, key crypto.Signer, signer *tls.Certificate) (_ KeyPair, err error) {
	if key == nil {
		if key, err = NewKey(); err != nil {
			return KeyPair{}, err
		}
	}
	if signer == nil {
		signer = &tls.Certificate{Leaf: c, PrivateKey: key}
	}
	der, err := x509.CreateCertificate(rand.Reader, c, signer.Leaf, key.Public(), signer.PrivateKey)
	if err != nil {
		return KeyPair{}, fmt.Errorf("create a certificate: %w", err)
	}
	private, err := EncodeKey(key)
	return KeyPair{Cert: EncodeCertificate(der), Key: private}, err
}

// NewKey makes a key that every TLS library accepts.
func NewKey() (*ecdsa.PrivateKey, error) { return ecdsa.GenerateKey(elliptic.P256(), rand.Reader) }

// EncodeKey returns PEM.
func EncodeKey(key crypto.Signer) ([]byte, error) {
	der, err := x509.MarshalPKCS8PrivateKey(key)
	return pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), err
}

// PublicKeyHash names a CA across its renewals.
func PublicKeyHash(c *x509.Certificate) string {
	sum := sha256.Sum256(c.RawSubjectPublicKeyInfo)
	return hex.EncodeToString(sum[:])
}
