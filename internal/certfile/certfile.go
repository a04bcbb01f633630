package certfile

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"

	"golang.org/x/sys/unix"
)

// Pair is a certificate and its key. Safe for concurrent use.
type Pair struct{ f files[*tls.Certificate] }

// NewPair reads both files. onError, if not nil, gets the errors of later reads; it must not block.
func NewPair(cert, key string, onError func(error)) (*Pair, error) {
	load := func() (*tls.Certificate, error) {
		c, err := KeyPair(cert, key)
		if err != nil {
			return nil, fmt.Errorf("certificate %s, key %s: %w", cert, key, err)
		}
		return &c, nil
	}
	p := &Pair{files[*tls.Certificate]{names: []string{cert, key}, onError: onError, load: load}}
	return p, p.f.first()
}

// ForClient is tls.Config.GetClientCertificate. It never fails.
func (p *Pair) ForClient(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
	return p.f.now(), nil
}

// ForServer is tls.Config.GetCertificate. It never fails.
func (p *Pair) ForServer(*tls.ClientHelloInfo) (*tls.Certificate, error) { return p.f.now(), nil }

// Authorities are the certificates in one file: one authority, or old and new during a rotation.
type Authorities struct{ f files[*x509.CertPool] }

// NewAuthorities reads the file, which must hold a certificate. For onError see NewPair.
func NewAuthorities(file string, onError func(error)) (*Authorities, error) {
	load := func() (*x509.CertPool, error) {
		certs, err := Certificates(file)
		if err != nil && !errors.Is(err, ErrDamaged) {
			return nil, fmt.Errorf("CA file: %w", err)
		}
		if err != nil && onError != nil {
			onError(err)
		}
		return Pool(certs), nil
	}
	a := &Authorities{files[*x509.CertPool]{names: []string{file}, onError: onError, load: load}}
	return a, a.f.first()
}

// Pool returns the present authorities, for one connection. The pool must not be changed.
func (a *Authorities) Pool() *x509.CertPool { return a.f.now() }

// Client is the configuration of a client with these files, any of which may be left out. Changed
// files are read again: the key pair at each handshake, the authorities at each call of roots.
// roots is nil without ca. For onError see NewPair.
func Client(cert, key, ca string,
	onError func(error)) (cfg *tls.Config, roots func() *x509.CertPool, err error) {
	cfg = &tls.Config{MinVersion: tls.VersionTLS12}
	if cert != "" {
		pair, err := NewPair(cert, key, onError)
		if err != nil {
			return nil, nil, err
		}
		cfg.GetClientCertificate = pair.ForClient
	}
	if ca != "" {
		a, err := NewAuthorities(ca, onError)
		if err != nil {
			return nil, nil, err
		}
		roots = a.Pool
		cfg.RootCAs = a.Pool()
	}
	return cfg, roots, nil
}

// files are read again when one of them changed.
type files[T any] struct {
	names   []string
	load    func() (T, error)
	onError func(error)

	mu       sync.Mutex
	seen     []stamp
	last     T
	reported string // the error that was reported last, so that it is not repeated
}

type stamp struct {
	dev, ino     uint64
	size         int64
	mtime, ctime unix.Timespec
}

func (f *files[T]) first() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.read()
}

func (f *files[T]) now() T {
	f.mu.Lock()
	defer f.mu.Unlock()
	switch err := f.read(); {
	case err == nil:
		f.reported = ""
	case err.Error() != f.reported:
		f.reported = err.Error()
		if f.onError != nil {
			f.onError(fmt.Errorf("%w; the previous one is used until this is fixed", err))
		}
	}
	return f.last
}

// read loads changed files. It takes the stamps first, so the next call notices a change meanwhile.
func (f *files[T]) read() error {
	seen := make([]stamp, len(f.names))
	for i, name := range f.names {
		var st unix.Stat_t
		if err := unix.Stat(name, &st); err != nil {
			return &os.PathError{Op: "stat", Path: name, Err: err}
		}
		seen[i] = stamp{uint64(st.Dev), st.Ino, st.Size, st.Mtim, st.Ctim}
	}
	if slices.Equal(seen, f.seen) {
		return nil
	}
	v, err := f.load()
	if err != nil {
		return err
	}
	f.seen = seen
	f.last = v
	return nil
}
