package paircert

import (
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"twok/internal/authority"
	"twok/internal/textfile"
)

// Directory has one member's files. They belong to the directory's owner.
type Directory string

// Installed is where etcd and the agent find them.
const Installed Directory = "/etc/twok-etcd"

// Port begins the names of its files.
type Port string

// etcd's ports.
const (
	Peer   Port = "peer"
	Client Port = "client"
)

// Ports lists both.
var Ports = []Port{Peer, Client}

func (d Directory) file(p Port, suffix string) string {
	return filepath.Join(string(d), string(p)+suffix)
}

// CA is the path of the certificate by which a port's servers and clients are verified.
func (d Directory) CA(p Port) string { return d.file(p, "-ca.crt") }

// Cert is the path of the certificate that a port shows.
func (d Directory) Cert(p Port) string { return d.file(p, ".crt") }

// Key is the path of its key.
func (d Directory) Key(p Port) string { return d.file(p, ".key") }

// Outgoing is the path of the certificate that a member shows to its peer, with the peer port's
// key. It names no host, because etcd would compare that with the connection's source, which NAT or
// a second interface changes.
func (d Directory) Outgoing() string { return d.file(Peer, "-client.crt") }

// Invitation is the path of the file that an open invitation has.
func (d Directory) Invitation() string { return filepath.Join(string(d), "invitation.json") }

func (d Directory) caKey(p Port) string { return d.file(p, "-ca.key") }

// Holds says whether a path is one of these files.
func (d Directory) Holds(path string) bool { return filepath.Dir(path) == string(d) }

// NewAuthority makes the CA of a port.
func NewAuthority(p Port, now time.Time) (authority.KeyPair, error) {
	return authority.NewCA("twok etcd "+string(p)+" CA", now)
}

// Authority returns the CA of a port. Without one the error is fs.ErrNotExist.
func (d Directory) Authority(p Port) (authority.KeyPair, error) { return read(d.CA(p), d.caKey(p)) }

func read(cert, key string) (pair authority.KeyPair, err error) {
	if pair.Key, err = textfile.ReadBytes(key); err != nil {
		return pair, err
	}
	if pair.Cert, err = textfile.ReadBytes(cert); err != nil {
		return pair, err
	}
	if _, err := tls.X509KeyPair(pair.Cert, pair.Key); err != nil {
		return authority.KeyPair{}, fmt.Errorf("%s: %w", cert, err)
	}
	return pair, nil
}

// Request is for a certificate that ends in five years. That leaves a pair whose agents were
// removed at least half of it. It begins with its CA, so a clock that is ahead does no harm.
func Request(now time.Time, uses ...x509.ExtKeyUsage) authority.Request {
	return authority.Request{Subject: pkix.Name{Organization: []string{"twok"}}, Uses: uses,
		Until: now.AddDate(5, 0, 0)}
}

// Provide stores the CA of a port, and issues this member's certificates. They keep their key and
// their hosts, unless they are of another CA: that key may be the reason for the new one.
func (d Directory) Provide(p Port, ca authority.KeyPair, hosts []string, now time.Time) error {
	r := Request(now, x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth)
	// The proxy's clients and local ones connect to loopback.
	r.Hosts = append([]string{"localhost", "127.0.0.1", "::1"}, hosts...)
	var err error
	if old, readErr := read(d.Cert(p), d.Key(p)); readErr == nil && ca.MayReplace(old) {
		pair, _ := tls.X509KeyPair(old.Cert, old.Key) // read has parsed both
		had, _ := old.Hosts()
		r.Key, r.Hosts = pair.PrivateKey.(crypto.Signer), append(r.Hosts, had...)
	} else if r.Key, err = authority.NewKey(); err != nil {
		return err
	}
	r.Hosts = slices.Compact(slices.Sorted(slices.Values(r.Hosts)))
	own, err := ca.Certify(r)
	type file struct {
		path string
		data []byte
	}
	files := []file{{d.CA(p), ca.Cert}, {d.caKey(p), ca.Key}, {d.Key(p), own.Key}}
	if p == Peer && err == nil {
		var outgoing authority.KeyPair
		r.Hosts, r.Uses = nil, []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}
		outgoing, err = ca.Certify(r)
		files = append(files, file{d.Outgoing(), outgoing.Cert})
	}
	// The last file is the one by which Renew sees that the work is done.
	for _, f := range append(files, file{d.Cert(p), own.Cert}) {
		if err == nil {
			err = d.Write(f.path, f.data)
		}
	}
	return err
}

// Write replaces one of the files.
func (d Directory) Write(path string, data []byte) error {
	var dir unix.Stat_t
	if err := unix.Stat(string(d), &dir); err != nil {
		return &fs.PathError{Op: "stat", Path: string(d), Err: err}
	}
	return textfile.Replace(path, data, func(f *os.File) error { return f.Chown(int(dir.Uid), -1) })
}

// Renew replaces what is in the second half of its lifetime, and returns those ports.
func (d Directory) Renew(now time.Time) (renewed []Port, err error) {
	endsWithin := func(pair authority.KeyPair, months int) bool {
		return authority.FirstCertificate(pair.Cert).NotAfter.Before(now.AddDate(0, months, 0))
	}
	for _, p := range Ports {
		ca, err := d.Authority(p)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		} else if err != nil {
			return renewed, err
		}
		own, err := read(d.Cert(p), d.Key(p)) // without it the hosts are not known
		caIsDue := endsWithin(ca, 120)
		if err == nil && !caIsDue && !endsWithin(own, 30) {
			continue
		}
		if err == nil && caIsDue {
			ca, err = ca.Renew(now)
		}
		if err == nil {
			err = d.Provide(p, ca, nil, now)
		}
		if err != nil {
			return renewed, err
		}
		renewed = append(renewed, p)
	}
	return renewed, nil
}

// Remove deletes the files. With keepsClient, those stay with which the proxy reaches the other
// member.
func (d Directory) Remove(keepsClient bool) (err error) {
	if !keepsClient {
		return os.RemoveAll(string(d))
	}
	for _, path := range []string{d.caKey(Client), d.caKey(Peer), d.CA(Peer), d.Cert(Peer),
		d.Key(Peer), d.Outgoing(), d.Invitation()} {
		err = errors.Join(err, os.RemoveAll(path))
	}
	return err
}
