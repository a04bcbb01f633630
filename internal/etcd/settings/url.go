package settings

import (
	"cmp"
	"net"
	"net/url"
	"slices"

	"twok/internal/certfile"
)

// takeURL chooses the URL at which the agent asks its own etcd, and returns the one in effect.
func (k portKind) takeURL(s *Inherited) string {
	flag := k.name + "-url"
	listens := "listen-" + k.name + "-urls"
	all := k.candidates()
	if own := k.given.URL; own != "" {
		// With a CA the agent has always spoken TLS to the client port, whatever the scheme said.
		u, err := url.Parse(own)
		atPort := func(scheme string) bool {
			return slices.ContainsFunc(parse(k.Listen), func(l *url.URL) bool {
				return l.Scheme == scheme && l.Port() == u.Port()
			})
		}
		if err == nil && u.Scheme == "http" && k.given.CA != "" &&
			atPort("https") && !atPort("http") {
			u.Scheme = "https"
			own = u.String()
			s.take(&k.taken.URL, flag, own, "https from "+k.etcd.source(listens))
		}
		return own
	}
	if len(all) == 0 {
		if len(k.Listen) > 0 {
			s.Problems = append(s.Problems, Problem{k.etcd.source(listens) + " has no http or https URL",
				"let etcd listen on a TCP port, too"})
		}
		return k.defaultURL
	}
	// With etcd's authentication on, only a certificate says who the agent is.
	wantsTLS := k.given.Cert != ""
	rank := func(c candidate) int {
		return slices.Index([]bool{
			c.verifiable && wantsTLS && c.url.Scheme == "https",
			c.url.String() == k.defaultURL,
			c.verifiable && loopback(c.url.Hostname()),
			c.verifiable,
			true,
		}, true)
	}
	best := slices.MinFunc(all, func(a, b candidate) int { return cmp.Compare(rank(a), rank(b)) })
	if best.url.String() != k.defaultURL {
		s.take(&k.taken.URL, flag, best.url.String(), k.etcd.source(best.flag))
	}
	return best.url.String()
}

// candidate is a URL that leads to the local etcd.
type candidate struct {
	url        *url.URL
	flag       string // of etcd
	verifiable bool   // it is plain text, or etcd's certificate is valid for its host
}

// candidates are the addresses where etcd listens, and then the names that it advertises for those
// ports. A certificate is often valid for one of them alone.
func (k portKind) candidates() (all []candidate) {
	certs, _ := certfile.Certificates(k.TLS.Cert) // without it every host is as good as another
	add := func(scheme, host, port, flag string) {
		named := scheme == "http" || len(certs) == 0 || certs[0].VerifyHostname(host) == nil
		u := &url.URL{Scheme: scheme, Host: net.JoinHostPort(host, port)}
		all = append(all, candidate{u, flag, named})
	}
	listen := parse(k.Listen)
	served := map[string]bool{}
	for _, l := range listen {
		served[l.Scheme+l.Port()] = true
		hosts := []string{l.Hostname()}
		if hosts[0] == "localhost" || hosts[0] == "127.0.0.1" || isWildcard(hosts[0]) {
			hosts = []string{"127.0.0.1", "localhost"}
		}
		if isWildcard(l.Hostname()) && len(certs) > 0 {
			hosts = append(hosts, localAddresses(certs[0].IPAddresses)...)
		}
		for _, host := range hosts {
			add(l.Scheme, host, l.Port(), "listen-"+k.name+"-urls")
		}
	}
	advertised := parse(k.Advertise)
	onlyTLS := !slices.ContainsFunc(advertised, func(u *url.URL) bool { return u.Scheme == "http" })
	for _, a := range advertised {
		// The default URL cannot lead to a container that publishes a port with TLS.
		isPublished := len(k.Listen) == 0 && onlyTLS
		if !isWildcard(a.Hostname()) && (served[a.Scheme+a.Port()] || isPublished) {
			add(a.Scheme, a.Hostname(), a.Port(), k.advertiseFlag)
		}
	}
	return all
}

// localAddresses returns those addresses that this machine has. Talos names its peer address to
// etcd at the first start only, so later the certificate alone has it.
func localAddresses(ips []net.IP) (hosts []string) {
	own, _ := net.InterfaceAddrs() // without them the other candidates remain
	for _, ip := range ips {
		if slices.ContainsFunc(own, func(a net.Addr) bool {
			n, ok := a.(*net.IPNet)
			return ok && n.IP.Equal(ip)
		}) {
			hosts = append(hosts, ip.String())
		}
	}
	return hosts
}

// parse returns those of the URLs that are http or https.
func parse(urls []string) (parsed []*url.URL) {
	for _, text := range urls {
		if u, err := url.Parse(text); err == nil && (u.Scheme == "http" || u.Scheme == "https") {
			parsed = append(parsed, u)
		}
	}
	return parsed
}

func isWildcard(host string) bool { return host == "" || net.ParseIP(host).IsUnspecified() }
func loopback(host string) bool   { return host == "localhost" || net.ParseIP(host).IsLoopback() }
