package grow

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/url"
	"slices"
	"strings"

	etcdapi "twok/internal/etcd/api"
	etcdsettings "twok/internal/etcd/settings"
	"twok/internal/install/etcdunit"
	"twok/internal/pair/preflight"
	"twok/internal/paircert"
)

// This file decides which of etcd's settings change. It does no I/O.

// port names the flags of etcd's client or peer port.
type port struct {
	kind                                 paircert.Port
	listen, advertise, tlsPrefix, number string
}

var (
	clientPort = port{paircert.Client, "listen-client-urls", "advertise-client-urls", "", "2379"}
	peerPort   = port{paircert.Peer, "listen-peer-urls", "initial-advertise-peer-urls", "peer-",
		"2380"}
	bothPorts = []port{peerPort, clientPort}
)

// address is how the other member reaches this machine.
type address struct {
	host    string // empty: not known
	ip      string // to listen on; empty: this machine has none of the host's addresses
	isGiven bool   // it replaces one that etcd advertises
	// loopbacks has, by name, the loopback address to which that name leads on this machine.
	loopbacks map[string]string
	// added are the client URLs on which twok has made etcd listen.
	added []string
}

// draft is etcd's settings with the changes so far.
type draft struct {
	values   map[string]string
	changes  []etcdunit.Change
	opened   []port     // those that get a listener on the network
	openedAt string     // its IP address
	bound    []*url.URL // the listeners that are new
}

func newDraft(values map[string]string) *draft { return &draft{values: etcdunit.With(values, nil)} }

func (d *draft) set(flag, value string) {
	if d.values[flag] != value && value != "" {
		d.values[flag] = value
		d.changes = append(d.changes, etcdunit.Change{Flag: flag, Value: value})
	}
}

func (d *draft) unset(flag string) {
	if d.values[flag] != "" {
		delete(d.values, flag)
		d.changes = append(d.changes, etcdunit.Change{Flag: flag})
	}
}

func (d *draft) setDefault(flag, value string) { d.set(flag, cmp.Or(d.values[flag], value)) }

// differsFrom names the settings that have another value there.
func (d *draft) differsFrom(other map[string]string) []string {
	all := maps.Clone(d.values)
	maps.Copy(all, other)
	return slices.DeleteFunc(slices.Sorted(maps.Keys(all)),
		func(name string) bool { return d.values[name] == other[name] })
}

// setFiles gives a port without TLS the files of the agent's flags.
func (d *draft) setFiles(p port, files etcdsettings.Endpoint) {
	if files.Cert != "" && !d.hasTLS(p) {
		d.set(p.tlsPrefix+"key-file", files.Key)
		d.set(p.tlsPrefix+"cert-file", files.Cert)
		d.set(p.tlsPrefix+"trusted-ca-file", files.CA)
	}
}

func (d *draft) hasTLS(p port) bool {
	return d.values[p.tlsPrefix+"cert-file"] != "" || d.values[p.tlsPrefix+"auto-tls"] == "true"
}

// verifiesClients goes by the CA, with which etcd asks for a certificate whatever else is set.
func (d *draft) verifiesClients(p port) bool {
	return d.values[p.tlsPrefix+"cert-file"] != "" && d.values[p.tlsPrefix+"trusted-ca-file"] != ""
}

func (d *draft) listeners(p port) []*url.URL {
	return parseURLs(cmp.Or(d.values[p.listen], "http://localhost:"+p.number))
}

// advertised returns the URLs that another machine can use.
func (d *draft) advertised(p port) []*url.URL {
	return slices.DeleteFunc(parseURLs(d.values[p.advertise]),
		func(u *url.URL) bool { return isLocal(u) || isWildcard(u) })
}

func parseURLs(list string) (urls []*url.URL) {
	for text := range strings.SplitSeq(list, ",") {
		if u, err := url.Parse(strings.TrimSpace(text)); err == nil && u.Scheme != "" {
			urls = append(urls, u)
		}
	}
	return urls
}

func texts(urls []*url.URL) (all []string) {
	for _, u := range urls {
		all = append(all, u.String())
	}
	return all
}

func isLocal(u *url.URL) bool {
	return strings.HasPrefix(u.Scheme, "unix") || isLoopback(u.Hostname())
}

func isLoopback(host string) bool { return host == "localhost" || net.ParseIP(host).IsLoopback() }

func isWildcard(u *url.URL) bool { return net.ParseIP(u.Hostname()).IsUnspecified() }

func urlAt(scheme, host, number string) *url.URL {
	return &url.URL{Scheme: scheme, Host: net.JoinHostPort(host, number)}
}

// open makes a port reachable from another machine. With a scheme, the port has no clients yet, and
// all its URLs get that scheme. Without one, each listener stays as it is.
func (d *draft) open(p port, at address, scheme string) error {
	listeners := d.listeners(p)
	advertised := slices.DeleteFunc(d.advertised(p),
		func(u *url.URL) bool { return at.isGiven && u.Hostname() != at.host })
	number := p.number
	for _, u := range slices.Concat(listeners, advertised) {
		if u.Scheme == "https" && scheme == "http" {
			return fmt.Errorf("etcd's %s port has TLS here, and none at the first member", p.kind)
		}
		if strings.HasPrefix(u.Scheme, "http") {
			number = u.Port()
		}
		if strings.HasPrefix(u.Scheme, "http") && !d.staysPlain(p, u) {
			u.Scheme = cmp.Or(scheme, u.Scheme)
		}
	}
	if scheme == "https" && !d.hasTLS(p) {
		return fmt.Errorf("etcd needs --%scert-file, as the first member has TLS there", p.tlsPrefix)
	}
	isKept := len(advertised) > 0
	if !isKept && at.host == "" {
		return errors.New("twok cannot tell by which address the other member reaches this machine: " +
			"pass --address")
	}
	serves := func(u *url.URL) bool {
		return !isLocal(u) && (isKept || at.ip == "" || isWildcard(u) || u.Hostname() == at.ip)
	}
	// Those of a former address. Clients may still use one that a person has written.
	listeners = slices.DeleteFunc(listeners, func(u *url.URL) bool {
		return !isLocal(u) && !serves(u) && (scheme != "" || slices.Contains(at.added, u.String()))
	})
	isOpen := slices.ContainsFunc(listeners, serves)
	if !isOpen {
		if at.ip == "" {
			return fmt.Errorf("%s is not an address of this machine: pass another --address, or add "+
				"the one behind it to etcd's --%s", at.host, p.listen)
		}
		listeners = d.bind(listeners, urlAt(cmp.Or(scheme, d.scheme(p)), at.ip, number))
		d.opened = append(d.opened, p)
		d.openedAt = at.ip
		for _, u := range advertised {
			u.Scheme = cmp.Or(scheme, d.scheme(p))
		}
	}
	if !isKept {
		usable := slices.DeleteFunc(slices.Clone(listeners), func(u *url.URL) bool { return !serves(u) })
		best := slices.MaxFunc(usable, func(a, b *url.URL) int { return len(a.Scheme) - len(b.Scheme) })
		advertised = []*url.URL{urlAt(best.Scheme, at.host, best.Port())}
	}
	for _, u := range advertised { // this machine's own clients use these URLs too
		if ip := at.loopbacks[u.Hostname()]; ip != "" {
			listeners = d.serve(listeners, urlAt(u.Scheme, ip, u.Port()))
		}
	}
	// A local client that reads the member list, as Patroni does, has to find its URL there.
	if i := slices.IndexFunc(listeners, func(u *url.URL) bool { return d.staysPlain(p, u) }); i >= 0 {
		advertised = append(advertised, listeners[i])
	}
	// In this order, because etcd does not start with a listener and nothing to advertise. A client
	// URL on loopback beside a usable one does no harm, and so is not worth a restart.
	if !isKept || !isOpen || scheme != "" {
		d.setURLs(p.advertise, advertised)
	}
	d.setURLs(p.listen, listeners)
	return nil
}

func (d *draft) bind(listeners []*url.URL, u *url.URL) []*url.URL {
	d.bound = append(d.bound, u)
	return append(listeners, u)
}

// serve adds a listener on loopback unless there is one. etcd serves both schemes on one socket, if
// their URLs spell its address alike.
func (d *draft) serve(listeners []*url.URL, want *url.URL) []*url.URL {
	ip := want.Hostname()
	sockets := slices.DeleteFunc(slices.Clone(listeners), func(u *url.URL) bool {
		isLocalhost := u.Hostname() == "localhost" && ip == "127.0.0.1"
		return u.Port() != want.Port() || !isWildcard(u) && !isLocalhost && u.Hostname() != ip
	})
	switch {
	case len(sockets) == 0:
		return d.bind(listeners, want)
	case slices.ContainsFunc(sockets, func(u *url.URL) bool { return u.Scheme == want.Scheme }),
		isWildcard(sockets[0]):
		return listeners
	}
	return append(listeners, &url.URL{Scheme: want.Scheme, Host: sockets[0].Host})
}

func (d *draft) setURLs(flag string, urls []*url.URL) {
	if !slices.Equal(texts(parseURLs(d.values[flag])), texts(urls)) {
		d.set(flag, strings.Join(texts(urls), ","))
	}
}

func (d *draft) scheme(p port) string {
	if d.hasTLS(p) {
		return "https"
	}
	return "http"
}

func (d *draft) name() string { return cmp.Or(d.values["name"], "default") }

// setCluster lists this member and the others, and keeps etcd from founding a cluster of its own on
// an empty disk.
func (d *draft) setCluster(others ...etcdapi.Member) {
	var entries []string
	own := etcdapi.Member{Name: d.name(), PeerURLs: texts(d.advertised(peerPort))}
	for _, m := range append(others, own) {
		for _, u := range m.PeerURLs {
			entries = append(entries, m.Name+"="+u)
		}
	}
	d.set(clusterState, "existing")
	d.set("initial-cluster", strings.Join(entries, ","))
}

// decideFirst changes only what a second member needs, because most changes cost a restart. With
// issues, a port without TLS gets twok's certificates before it is opened.
func decideFirst(values map[string]string, at address, peer etcdsettings.Endpoint,
	issues bool) (*draft, error) {
	open := func(issued []port) (*draft, error) {
		d := newDraft(values)
		d.setFiles(peerPort, peer)
		for _, p := range issued {
			d.setIssued(p)
		}
		return d, cmp.Or(d.open(peerPort, at, d.scheme(peerPort)), d.open(clientPort, at, ""))
	}
	d, err := open(nil)
	if err == nil && issues {
		d, err = open(slices.DeleteFunc(d.opened, d.hasTLS))
	}
	if len(d.changes) > 0 {
		d.setCluster()
	}
	d.set(clusterState, "existing")
	return d, err
}

const clusterState = "initial-cluster-state"

// needsRestart leaves out the cluster's state, which only an etcd without data reads.
func (d *draft) needsRestart() bool {
	return slices.ContainsFunc(d.changes,
		func(c etcdunit.Change) bool { return c.Flag != clusterState })
}

// curedByInit returns the traits of the checks that pass once the first member is prepared.
func curedByInit(edits, restarts bool) preflight.Trait {
	cured := preflight.SetByMemberUpdate
	if restarts {
		cured |= preflight.SetByRestart
	}
	if edits {
		cured |= preflight.SetByExistingState
	}
	return cured
}

// unguarded names those of the ports that anybody can use who reaches the machine.
func (d *draft) unguarded(ports []port, hasPasswords bool) (kinds []string) {
	isPlain := func(u *url.URL) bool { return u.Scheme == "http" && !isLocal(u) }
	for _, p := range ports {
		authenticates := d.verifiesClients(p) || p == clientPort && hasPasswords
		if !authenticates || slices.ContainsFunc(d.listeners(p), isPlain) {
			kinds = append(kinds, string(p.kind))
		}
	}
	return kinds
}

// inherit gives the second member the settings of the first. It takes only those that this release
// knows as shared, whatever the report has.
func (d *draft) inherit(first map[string]string) (err error) {
	for _, name := range d.differsFrom(first) {
		scope := etcdsettings.ScopeOf(name)
		isUnset := d.values[name] == "" || d.values[name] == "false"
		if isUnset && (scope == etcdsettings.Copied || scope == etcdsettings.Equal) {
			d.set(name, first[name])
		}
		here := etcdsettings.Effective(name, d.values[name])
		there := etcdsettings.Effective(name, first[name])
		switch {
		case scope != etcdsettings.Equal || here == there:
		case here == etcdsettings.Effective(name, ""): // as in a package's sample file
			d.set(name, there)
		default:
			err = errors.Join(err, fmt.Errorf("etcd's --%s is %s here, and %s at the first member: "+
				"make them equal", name, here, there))
		}
	}
	return err
}

// beside completes the second member's settings. dataDir is the one that it has so far.
func (d *draft) beside(first etcdapi.Member, at address, hostname, dataDir string) error {
	if name := d.name(); name == "default" || name == first.Name {
		if hostname == first.Name {
			hostname += "-2"
		}
		d.setDefault("data-dir", dataDir) // its default follows the name
		d.set("name", hostname)
	}
	schemeOf := func(urls []string) string {
		if strings.Contains(strings.Join(urls, ","), "https://") {
			return "https"
		}
		return "http"
	}
	err := cmp.Or(d.open(peerPort, at, schemeOf(first.PeerURLs)),
		d.open(clientPort, at, schemeOf(first.ClientURLs)))
	if err == nil && sharesURL(texts(d.advertised(peerPort)), first.PeerURLs) {
		return errors.New("this etcd would have the first member's peer URL: run this command on the " +
			"second machine, and pass its own address as --address")
	}
	d.setCluster(first)
	return err
}

func sharesURL(a, b []string) bool {
	return slices.ContainsFunc(a, func(u string) bool { return slices.Contains(b, u) })
}
