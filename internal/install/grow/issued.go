package grow

import (
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"slices"
	"strings"
	"time"

	"twok/internal/authority"
	"twok/internal/install/systemd"
	"twok/internal/paircert"
)

// This file has the settings and the files of the certificates that twok issues.

// issuedFiles are etcd's settings for a port with such certificates. With a CA, etcd asks each
// client for a certificate.
func issuedFiles(dir paircert.Directory, p port) [][2]string {
	files := [][2]string{{"key-file", dir.Key(p.kind)}, {"cert-file", dir.Cert(p.kind)},
		{"trusted-ca-file", dir.CA(p.kind)}}
	if p == peerPort {
		files = append(files, [2]string{"client-key-file", dir.Key(p.kind)},
			[2]string{"client-cert-file", dir.Outgoing()})
	}
	return files
}

func (d *draft) setIssued(p port) { d.setIssuedIn(paircert.Installed, p) }

func (d *draft) setIssuedIn(dir paircert.Directory, p port) {
	for _, f := range issuedFiles(dir, p) {
		d.set(p.tlsPrefix+f[0], f[1])
	}
}

func (d *draft) isIssued(p port) bool {
	return paircert.Installed.Holds(d.values[p.tlsPrefix+"cert-file"])
}

func (d *draft) issuedPorts() []port {
	return slices.DeleteFunc(slices.Clone(bothPorts), func(p port) bool { return !d.isIssued(p) })
}

// hasOwnFiles says whether a person provides a port's certificates.
func (d *draft) hasOwnFiles() bool {
	return slices.ContainsFunc(bothPorts,
		func(p port) bool { return d.values[p.tlsPrefix+"cert-file"] != "" && !d.isIssued(p) })
}

// staysPlain finds the URLs of local applications, which have no certificate from twok.
func (d *draft) staysPlain(p port, u *url.URL) bool {
	return p == clientPort && d.isIssued(p) && u.Scheme == "http" && isLocal(u)
}

// withdrawIssued closes the ports that twok's certificates protect, and takes those away.
func (d *draft) withdrawIssued() {
	for _, p := range d.issuedPorts() {
		listeners := slices.DeleteFunc(d.listeners(p), func(u *url.URL) bool {
			if p == peerPort && u.Scheme == "https" && isLocal(u) {
				u.Scheme = "http"
			}
			return u.Scheme == "https"
		})
		if len(listeners) == 0 {
			listeners = parseURLs("http://localhost:" + p.number)
		}
		d.setURLs(p.listen, listeners)
		d.setURLs(p.advertise, listeners[:1])
		if p == peerPort {
			d.set("initial-cluster", d.name()+"="+listeners[0].String())
		}
		for _, f := range issuedFiles(paircert.Installed, p) {
			d.unset(p.tlsPrefix + f[0])
		}
	}
}

// authorities are the CAs of the ports with issued certificates.
type authorities map[paircert.Port]authority.KeyPair

// installedAuthorities leaves out those that this machine lacks.
func installedAuthorities() (authorities, error) {
	all := authorities{}
	for _, p := range paircert.Ports {
		ca, err := paircert.Installed.Authority(p)
		if err == nil {
			all[p] = ca
		} else if !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
	}
	return all, nil
}

// issue writes the files that the draft names, into a directory that etcd's user owns.
func (all authorities) issue(dir paircert.Directory, d *draft, owner systemd.Account) error {
	for _, p := range d.issuedPorts() {
		var hosts []string
		for _, u := range slices.Concat(d.advertised(p), d.listeners(p)) {
			if u.Scheme == "https" && !isWildcard(u) {
				hosts = append(hosts, u.Hostname())
			}
		}
		err := systemd.MakeDir(string(dir), 0o700, owner)
		if err == nil {
			err = dir.Provide(p.kind, all[p.kind], hosts, time.Now())
		}
		if err != nil {
			return fmt.Errorf("issue the %s port's certificate: %w", p.kind, err)
		}
	}
	return nil
}

// showIssued adds the certificates to the plan.
func (r *run) showIssued(d *draft) {
	var kinds []string
	for _, p := range d.issuedPorts() {
		kinds = append(kinds, string(p.kind))
	}
	if len(kinds) > 0 {
		r.show("Issue certificates for the " + strings.Join(kinds, " port and the ") + " port, in " +
			string(paircert.Installed) + ". Applications on this machine keep their URL.")
	}
}
