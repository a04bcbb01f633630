package lab

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"
)

// Certificate is a certificate with its key, made for a test. Its Leaf is set.
//
//	ca := lab.NewAuthority("CA")
//	server := &tls.Config{Certificates: []tls.Certificate{ca.Issue("server").Certificate}}
//	expired := ca.Issue("client", lab.ValidFor(-time.Hour))
//	files, err := ca.TLS(dir) // of a pair, for Config.TLS or Member.TLS
//
// Unless an edit changes that, it is valid for a day, for servers and clients, at 127.0.0.1.
type Certificate struct{ tls.Certificate }

// NewCA returns a self-signed CA certificate. A server or a client can also use it directly.
func NewCA(name string, edit ...func(*x509.Certificate)) Certificate {
	return Certificate{}.Issue(name, append(edit, func(c *x509.Certificate) {
		c.IsCA, c.KeyUsage = true, c.KeyUsage|x509.KeyUsageCertSign
	})...)
}

// Issue makes a certificate that c has signed. name is the common name, which may be empty.
func (c Certificate) Issue(name string, edit ...func(*x509.Certificate)) Certificate {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		panic(err)
	}
	x := &x509.Certificate{
		Subject:   pkix.Name{CommonName: name, Organization: []string{"twok"}},
		NotBefore: time.Now().Add(-24 * time.Hour), NotAfter: time.Now().Add(24 * time.Hour),
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
		BasicConstraintsValid: true, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
	}
	for _, e := range edit {
		e(x)
	}
	parent, signer := c.Leaf, c.PrivateKey
	if parent == nil {
		parent, signer = x, key
	}
	der, err := x509.CreateCertificate(rand.Reader, x, parent, &key.PublicKey, signer)
	if err == nil {
		x, err = x509.ParseCertificate(der)
	}
	if err != nil {
		panic(err) // an edit made the template invalid
	}
	return Certificate{tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key, Leaf: x}}
}

// ValidFor is an edit: the certificate expires after d, or has expired if d is negative.
func ValidFor(d time.Duration) func(*x509.Certificate) {
	return func(c *x509.Certificate) { c.NotAfter = time.Now().Add(d) }
}

// ValidAt is an edit: the certificate is for these IP addresses and host names.
func ValidAt(addresses ...string) func(*x509.Certificate) {
	return func(c *x509.Certificate) {
		c.IPAddresses = nil
		for _, a := range addresses {
			if ip := net.ParseIP(a); ip != nil {
				c.IPAddresses = append(c.IPAddresses, ip)
			} else {
				c.DNSNames = append(c.DNSNames, a)
			}
		}
	}
}

// Client returns the configuration of a client that trusts only what c has signed. own are its
// client certificates.
func (c Certificate) Client(own ...Certificate) *tls.Config {
	cfg := &tls.Config{RootCAs: c.Pool()}
	for _, x := range own {
		cfg.Certificates = append(cfg.Certificates, x.Certificate)
	}
	return cfg
}

// Pool holds this certificate alone.
func (c Certificate) Pool() *x509.CertPool {
	pool := x509.NewCertPool()
	pool.AddCert(c.Leaf)
	return pool
}

// PEM is the certificate and its key as they are in files.
func (c Certificate) PEM() (cert, key []byte) {
	der, err := x509.MarshalPKCS8PrivateKey(c.PrivateKey)
	if err != nil {
		panic(err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Leaf.Raw}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})
}

// Write writes PATH.crt and PATH.key. It replaces each by a rename, as certificate renewers do.
func (c Certificate) Write(path string) error {
	cert, key := c.PEM()
	return errors.Join(Replace(path+".crt", cert), Replace(path+".key", key))
}

// Files writes the certificate and its key into a directory of the test.
func (c Certificate) Files(t testing.TB) (cert, key string) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "tls")
	if err := c.Write(path); err != nil {
		t.Fatal(err)
	}
	return path + ".crt", path + ".key"
}

// TLS writes the files of a pair into dir: ca.crt, unless it exists; etcd.crt, without a common
// name; and root.crt for the agents and the clients, whose user is root. The edits apply to the
// last two. A second call replaces those two, which is a rotation.
func (c Certificate) TLS(dir string, edit ...func(*x509.Certificate)) (*TLS, error) {
	in := func(name string) string { return filepath.Join(dir, name) }
	_, err := os.Stat(in("ca.crt"))
	if errors.Is(err, fs.ErrNotExist) {
		cert, _ := c.PEM()
		err = Replace(in("ca.crt"), cert)
	}
	return &TLS{
		CA: in("ca.crt"), Cert: in("etcd.crt"), Key: in("etcd.key"), AgentCert: in("root.crt"), AgentKey: in("root.key"),
	}, errors.Join(err, c.Issue("", edit...).Write(in("etcd")), c.Issue("root", edit...).Write(in("root")))
}

// Replace replaces the file at path atomically, by a rename.
func Replace(path string, data []byte) error {
	return errors.Join(os.WriteFile(path+".new", data, 0o600), os.Rename(path+".new", path))
}
