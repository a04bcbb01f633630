package grow

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"

	"twok/internal/certfile"
	etcdprocess "twok/internal/etcd/process"
	"twok/internal/install/systemd"
	"twok/internal/paircert"
)

// This file holds a draft against this machine's addresses and files.

// findAddress also notes the names that lead to loopback here, as Debian's /etc/hosts has the
// machine's own.
func findAddress(ctx context.Context, given string, etcd etcdprocess.Local, d *draft,
	other string) address {
	at := chooseAddress(ctx, given, etcd, d, other)
	hosts := []string{at.host}
	for _, u := range slices.Concat(d.advertised(peerPort), d.advertised(clientPort)) {
		hosts = append(hosts, u.Hostname())
	}
	at.loopbacks = map[string]string{}
	for _, host := range hosts {
		ips := lookUp(ctx, host)
		if i := slices.IndexFunc(ips, net.IP.IsLoopback); i >= 0 {
			at.loopbacks[host] = ips[i].String()
		}
	}
	return at
}

// chooseAddress prefers what etcd advertises or listens on, then a name in its certificates, and
// then the address from which this machine would reach the other host.
func chooseAddress(ctx context.Context, given string, etcd etcdprocess.Local, d *draft,
	other string) address {
	routed := sourceTowards(ctx, other)
	ipOf := func(host string) string {
		ip := ownIP(ctx, host)
		if ip == "" && slices.ContainsFunc(lookUp(ctx, host), net.IP.IsLoopback) && !isLoopback(host) {
			return routed // it is this machine's own name
		}
		return ip
	}
	if given != "" {
		return address{host: given, ip: ipOf(given), isGiven: true}
	}
	for _, u := range slices.Concat(d.advertised(peerPort), d.advertised(clientPort),
		d.listeners(peerPort), d.listeners(clientPort)) {
		if !isLocal(u) && !isWildcard(u) {
			// Behind NAT, and with Debian's /etc/hosts, the own name does not lead to an own address.
			return address{host: u.Hostname(), ip: cmp.Or(ownIP(ctx, u.Hostname()), routed)}
		}
	}
	hosts := []string{routed}
	var leaves []*x509.Certificate
	for _, file := range []string{etcd.Flags.PeerTLS.Cert, etcd.Flags.ClientTLS.Cert} {
		if chain, _ := certfile.Certificates(etcd.Path(file)); len(chain) > 0 { // see checkFiles
			leaves = append(leaves, chain[0])
			for _, ip := range chain[0].IPAddresses {
				hosts = append(hosts, ip.String())
			}
			hosts = append(hosts, chain[0].DNSNames...)
		}
	}
	for _, host := range hosts {
		lacksHost := func(c *x509.Certificate) bool { return c.VerifyHostname(host) != nil }
		if ip := ipOf(host); ip != "" && !slices.ContainsFunc(leaves, lacksHost) {
			return address{host: host, ip: ip}
		}
	}
	return address{host: routed, ip: routed}
}

func lookUp(ctx context.Context, host string) []net.IP {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	ips, _ := net.DefaultResolver.LookupIP(ctx, "ip", host) // an unknown host has none
	return ips
}

// ownIP is an address of the host that this machine has, other than on loopback, or empty.
func ownIP(ctx context.Context, host string) string {
	own, _ := net.InterfaceAddrs()
	for _, ip := range lookUp(ctx, host) {
		for _, a := range own {
			if n, ok := a.(*net.IPNet); ok && n.IP.Equal(ip) && ip.IsGlobalUnicast() {
				return ip.String()
			}
		}
	}
	return ""
}

// sourceTowards asks the routing table, and sends nothing. It is empty without a route.
func sourceTowards(ctx context.Context, host string) string {
	conn, err := new(net.Dialer).DialContext(ctx, "udp", net.JoinHostPort(host, peerPort.number))
	if err != nil {
		return ""
	}
	defer conn.Close()
	return ownIP(ctx, conn.LocalAddr().(*net.UDPAddr).IP.String())
}

// checkPortsAreFree tries the listeners that are new.
func checkPortsAreFree(d *draft) (err error) {
	for _, u := range d.bound {
		l, listenErr := net.Listen("tcp", u.Host)
		if listenErr == nil {
			listenErr = l.Close()
		}
		err = errors.Join(err, listenErr)
	}
	return err
}

// checkFiles returns all that is wrong with the certificates of the etcd that the draft describes.
func checkFiles(etcd etcdprocess.Local, d *draft) (err error) {
	for _, p := range bothPorts {
		files := etcd.Flags.ClientTLS
		if p == peerPort {
			files = etcd.Flags.PeerTLS
		}
		if files.Cert == "" || d.isIssued(p) {
			continue
		}
		pair, certErr := certfile.KeyPair(etcd.Path(files.Cert), etcd.Path(files.Key))
		if certErr == nil {
			asClient := p == peerPort && files.ClientCert == "" && files.CA != ""
			certErr = checkCertificate(pair.Leaf, d.advertised(p), asClient, time.Now())
		}
		if certErr != nil {
			err = errors.Join(err, fmt.Errorf("the %s port's certificate, %s: %w",
				p.kind, etcd.Path(files.Cert), certErr))
		}
	}
	return err
}

func checkCertificate(c *x509.Certificate, urls []*url.URL, asClient bool, now time.Time) error {
	allows := func(use x509.ExtKeyUsage) bool {
		return len(c.ExtKeyUsage) == 0 || slices.Contains(c.ExtKeyUsage, use) ||
			slices.Contains(c.ExtKeyUsage, x509.ExtKeyUsageAny)
	}
	var lacks []string
	for _, u := range urls {
		if u.Scheme == "https" && c.VerifyHostname(u.Hostname()) != nil {
			lacks = append(lacks, "the subject alternative name "+u.Hostname())
		}
	}
	if !allows(x509.ExtKeyUsageServerAuth) {
		lacks = append(lacks, "the extended key usage serverAuth")
	}
	if asClient && !allows(x509.ExtKeyUsageClientAuth) {
		lacks = append(lacks, "the extended key usage clientAuth")
	}
	if now.Before(c.NotBefore) || now.After(c.NotAfter) {
		lacks = append(lacks, "a validity period that includes "+now.UTC().Format(time.RFC3339))
	}
	if len(lacks) > 0 {
		return errors.New("issue it again with " + strings.Join(lacks, " and "))
	}
	return nil
}

// checkReadable tries the files that differ from those with which etcd runs.
func checkReadable(ctx context.Context, user systemd.Account, etcd etcdprocess.Local, d *draft,
	running map[string]string) (err error) {
	for _, flag := range d.differsFrom(running) {
		file := d.values[flag]
		if !strings.HasSuffix(flag, "-file") || file == "" || paircert.Installed.Holds(file) {
			continue
		}
		path := etcd.Path(file)
		_, fileErr := os.Stat(path)
		if fileErr == nil && strings.HasSuffix(flag, "ca-file") {
			_, fileErr = certfile.NewAuthorities(path, nil)
		}
		if fileErr == nil && user.Command(ctx, "test", "-r", path).Run() != nil {
			fileErr = fmt.Errorf("the user %s cannot read %s", user.Name, path)
		}
		if fileErr != nil {
			err = errors.Join(err, fmt.Errorf("etcd's --%s: %w", flag, fileErr))
		}
	}
	return err
}

// checkGuards refuses to open a port that does not authenticate its clients.
func (r *run) checkGuards(d *draft, hasPasswords bool) error {
	open := d.unguarded(d.opened, hasPasswords)
	switch {
	case len(open) == 0:
		return nil
	case !r.Insecure:
		return fmt.Errorf("etcd's %s port would be open to anybody who reaches this machine: "+
			"give etcd certificates, or pass --insecure if only trusted machines do",
			strings.Join(open, " port and "))
	case r.Address == "" && !net.ParseIP(d.openedAt).IsPrivate():
		return fmt.Errorf("%s is no private address, so --insecure needs --address", d.openedAt)
	}
	return nil
}

// described is etcd with the draft's settings.
func described(etcd etcdprocess.Local, d *draft) (_ etcdprocess.Local, err error) {
	if etcd.Container != "" {
		return etcd, nil // its flags have the paths that the files have on this machine
	}
	etcd.Flags, err = etcdprocess.Given{Values: d.values}.Flags()
	return etcd, err
}
