package install

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"regexp"
	"strings"
	"time"

	"twok/internal/authority"
	"twok/internal/certfile"
	"twok/internal/install/systemd"
	"twok/internal/ui"
)

var hostName = regexp.MustCompile(`^[a-z0-9_]([a-z0-9_.-]*[a-z0-9])?$`)

// serverCertificate makes the certificate, unless one was given, or there is one for these hosts
// that is far from its expiry. It returns the hosts, the preferred one first, and the file that the
// members have to trust.
func (in *installation) serverCertificate() (hosts []string, ca string, err error) {
	for _, host := range in.options.Hosts {
		host = strings.ToLower(strings.Trim(host, " []."))
		if ip := net.ParseIP(host); ip != nil {
			host = ip.String()
		} else if !hostName.MatchString(host) {
			return nil, "",
				ui.Hint(ui.UsageError("--host %q is neither a host name nor an IP address", host),
					"omit the scheme and the port; set the port with --listen")
		}
		hosts = append(hosts, host)
	}
	if in.get("cert")+in.get("key") == "" {
		in.setDefault("cert", arbiterCert)
		in.setDefault("key", arbiterKey)
	}
	issuer, err := readKeyPair(arbiterCA, arbiterCAKey)
	if err != nil {
		return nil, "", err
	}
	pair, err := readKeyPair(in.get("cert"), in.get("key"))
	if err != nil {
		return nil, "", err
	}
	certified, unusable := pair.Hosts()
	if len(hosts) == 0 && len(certified) == 0 {
		name, err := os.Hostname()
		if err != nil {
			return nil, "", ui.Hint(err, "set --host")
		}
		hosts = []string{strings.ToLower(name)}
	}
	named := map[string]bool{}
	for _, host := range hosts {
		named[host] = true
	}
	for _, host := range certified {
		if !named[host] {
			hosts = append(hosts, host)
		}
	}
	for _, host := range certified {
		delete(named, host)
	}
	lacks := len(named) > 0
	expiry, expiring := pair.Expiring(time.Now())
	_, caExpiring := issuer.Expiring(time.Now())
	given := in.get("cert") != arbiterCert
	handMade := !issuer.MayReplace(pair)
	if expiring && (given || handMade) {
		in.next = append(in.next, "", fmt.Sprintf("%s is valid until %s. twok did not issue it, "+
			"so renew it yourself.", in.get("cert"), expiry.Format(time.DateOnly)))
	}
	switch {
	case given:
		return hosts, "", nil
	case handMade:
		return hosts, arbiterCert, nil
	case unusable == nil && !lacks && !expiring && !caExpiring && issuer.IsInChainOf(pair):
		return hosts, arbiterCA, nil
	}
	return hosts, arbiterCA, in.issue(issuer, hosts)
}

// issue adds a new certificate to the plan, and a CA if there is none or it is near its expiry.
func (in *installation) issue(issuer authority.KeyPair, hosts []string) (err error) {
	if issuer.Key == nil {
		issuer, err = authority.NewCA("twok arbiter CA", time.Now())
		if err != nil {
			return err
		}
		in.Files = append(in.Files, systemd.File{Path: arbiterCA, Data: issuer.Cert},
			systemd.File{Path: arbiterCAKey, Data: issuer.Key, Secrecy: systemd.RootOnly})
	}
	if expiry, expiring := issuer.Expiring(time.Now()); expiring {
		issuer, err = issuer.Renew(time.Now())
		if err != nil {
			return ui.Hint(fmt.Errorf("%s: %w", arbiterCA, err),
				"replace it, or remove it with its key and "+arbiterCert+" to get a new CA")
		}
		in.Files = append(in.Files, systemd.File{Path: arbiterCA, Data: issuer.Cert})
		in.next = append(in.next, "", fmt.Sprintf("The CA was renewed. Distribute it to both members "+
			"as shown below, because their copy is valid only until %s.", expiry.Format(time.DateOnly)))
	}
	pair, err := issuer.Issue(hosts)
	if err != nil {
		return fmt.Errorf("%s, %s: %w", arbiterCA, arbiterCAKey, err)
	}
	in.Files = append(in.Files, systemd.File{Path: arbiterKey, Data: pair.Key, Secrecy: systemd.Key},
		systemd.File{Path: arbiterCert, Data: pair.Cert})
	return nil
}

// readKeyPair leaves a part nil whose file is missing.
func readKeyPair(cert, key string) (p authority.KeyPair, err error) {
	p.Cert, err = certfile.ReadPEM(cert)
	if err == nil || errors.Is(err, fs.ErrNotExist) {
		p.Key, err = certfile.ReadPEM(key)
	}
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	return p, err
}
