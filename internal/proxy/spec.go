package proxy

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"strconv"
	"strings"
	"unicode"
)

// HostPort is a host with a port, and whether that speaks TLS.
type HostPort struct {
	Host string
	Port uint16
	TLS  bool
}

// String is HOST:PORT.
func (e HostPort) String() string { return net.JoinHostPort(e.Host, strconv.Itoa(int(e.Port))) }

// UpstreamSpec is one entry of --servers. Each address of its host is an upstream.
type UpstreamSpec struct {
	HostPort
	// Probe is where /readyz is: the same port, unless etcd has --listen-client-http-urls.
	Probe HostPort
}

// FormatUpstreams returns a list that ParseUpstreams reads.
func FormatUpstreams(specs []UpstreamSpec) string {
	var entries []string
	for _, t := range specs {
		entry := t.HostPort.url()
		if t.Probe != t.HostPort {
			entry += "=" + t.Probe.url()
		}
		entries = append(entries, entry)
	}
	return strings.Join(entries, ",")
}

// url has the scheme too.
func (e HostPort) url() string {
	if e.TLS {
		return "https://" + e.String()
	}
	return "http://" + e.String()
}

// ParseUpstreams reads a list whose entries are separated by commas or white space. An entry is
// HOST:PORT, which is probed over TLS, or a URL. SERVER=PROBE names another port for the probes.
// A # begins a comment, because the list may come from a file.
func ParseUpstreams(list string) ([]UpstreamSpec, error) {
	separates := func(r rune) bool {
		return strings.ContainsRune(",;\"'\ufeff", r) || unicode.IsSpace(r)
	}
	var all []UpstreamSpec
	seen := map[string]UpstreamSpec{}
	for line := range strings.Lines(strings.ReplaceAll(list, "\r", "\n")) {
		line, _, _ = strings.Cut(line, "#")
		if strings.Contains(line, "@") { // not quoted, because it may hold a password
			return nil, errors.New("a server has a user or a password: probes use --cert instead")
		}
		for _, entry := range strings.FieldsFunc(line, separates) {
			t, err := parseSpec(entry)
			if err != nil {
				return nil, fmt.Errorf("the server %q: %w", entry, err)
			}
			if first, found := seen[t.String()]; !found {
				seen[t.String()] = t
				all = append(all, t)
			} else if first != t {
				return nil, fmt.Errorf("the server %s is listed twice, in different ways", t)
			}
		}
	}
	if len(all) > maxUpstreams {
		return nil, fmt.Errorf("%d servers are listed; the limit is %d", len(all), maxUpstreams)
	}
	return all, nil
}

// maxUpstreams bounds the probes, and the work of each decision.
const maxUpstreams = 1000

func parseSpec(entry string) (t UpstreamSpec, err error) {
	clients, probe, apart := strings.Cut(entry, "=")
	t.HostPort, err = parseHostPort(clients)
	if err != nil {
		return t, err
	}
	t.Probe = t.HostPort
	if apart {
		t.Probe, err = parseHostPort(probe)
	}
	return t, err
}

func parseHostPort(text string) (HostPort, error) {
	if !strings.Contains(text, "://") {
		text = "https://" + text
	}
	u, err := url.Parse(text)
	switch {
	case err != nil || u.Hostname() == "":
		return HostPort{}, errors.New("write HOST:PORT, [IPv6]:PORT or http://HOST:PORT")
	case u.Scheme != "http" && u.Scheme != "https":
		return HostPort{}, errors.New("a URL must begin with http:// or https://")
	case strings.Trim(u.Path, "/") != "" || u.RawQuery != "":
		return HostPort{}, errors.New("remove everything after the port")
	case strings.Contains(u.Hostname(), ":") && !strings.HasPrefix(u.Host, "["):
		return HostPort{}, errors.New("write an IPv6 address as [ADDRESS]:PORT")
	}
	port, err := strconv.ParseUint(u.Port(), 10, 16)
	if err != nil || port == 0 {
		return HostPort{}, errors.New("it needs a port from 1 to 65535, such as :6443 or :2379")
	}
	return HostPort{strings.ToLower(u.Hostname()), uint16(port), u.Scheme == "https"}, nil
}

// ListenAddress completes PORT and :PORT with the loopback address.
func ListenAddress(text string) (*net.TCPAddr, error) {
	if !strings.Contains(text, ":") {
		text = ":" + text
	}
	host, port, err := net.SplitHostPort(text)
	if err == nil {
		_, err = strconv.ParseUint(port, 10, 16)
	}
	if err != nil {
		return nil, errors.New("write HOST:PORT, such as 127.0.0.1:7445")
	}
	if host == "" {
		host = "127.0.0.1"
	}
	return net.ResolveTCPAddr("tcp", net.JoinHostPort(host, port))
}

// ErrSelf is wrapped by the error for an upstream that is the proxy's own listener.
var ErrSelf = errors.New("it is this proxy itself: list the real servers, " +
	"or set --listen to another port")

// isSelf says whether a connection to addr would arrive at listen.
func isSelf(addr, listen netip.AddrPort) bool {
	ip := addr.Addr().Unmap()
	switch own := listen.Addr().Unmap(); {
	case addr.Port() != listen.Port():
		return false
	case ip.IsUnspecified(): // a dial takes it for loopback
		return own.IsUnspecified() || own.IsLoopback()
	case !own.IsUnspecified():
		return ip == own
	case ip.IsLoopback():
		return true
	}
	// The route to an address of this machine has that address as its source. Listing the
	// interfaces would need netlink, which a hardened service lacks. No packet is sent.
	c, err := net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(addr))
	if err != nil {
		return false
	}
	defer c.Close()
	return c.LocalAddr().(*net.UDPAddr).AddrPort().Addr().Unmap() == ip
}
