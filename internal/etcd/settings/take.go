package settings

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	etcdprocess "twok/internal/etcd/process"
)

// Etcd is what the agent can take from an etcd. The agent's state file keeps a copy for a start
// while etcd is down.
type Etcd struct {
	Client   Port              `json:"client"`
	Peer     Port              `json:"peer"`
	Election time.Duration     `json:"election_timeout"`
	Sources  map[string]string `json:"sources"` // as in etcdprocess.Flags
}

// Port is etcd's client or peer port. The paths are absolute.
type Port struct {
	Listen    []string        `json:"listen"` // empty: in another network namespace
	Advertise []string        `json:"advertise"`
	TLS       etcdprocess.TLS `json:"tls"`
}

// Of returns the settings of a local etcd.
func Of(l etcdprocess.Local) Etcd {
	port := func(listen, advertise []string, t etcdprocess.TLS) Port {
		for _, path := range []*string{&t.Cert, &t.Key, &t.ClientCert, &t.ClientKey, &t.CA} {
			*path = l.Path(*path)
		}
		if l.OtherNetwork {
			listen = nil
		}
		return Port{listen, advertise, t}
	}
	f := l.Flags
	return Etcd{
		Client:   port(f.ListenClientURLs, f.ClientURLs, f.ClientTLS),
		Peer:     port(f.ListenPeerURLs, f.PeerURLs, f.PeerTLS),
		Election: f.Election, Sources: f.Sources,
	}
}

// source says where etcd has a setting from.
func (e Etcd) source(flag string) string {
	return "etcd's " + cmp.Or(e.Sources[flag], "default for --"+flag)
}

// Setting is one of the agent's flags, with a value from etcd.
type Setting struct {
	Name  string `json:"name"`
	Value string `json:"value"`
	From  string `json:"from"`
}

func (s Setting) String() string { return fmt.Sprintf("--%s %s (%s)", s.Name, s.Value, s.From) }

// Unverified is the value of client-ca or peer-ca where etcd makes its own certificates, which no
// CA has signed.
const Unverified = "(none)"

// Problem is something wrong with the settings, and what to do about it.
type Problem struct{ What, Remedy string }

// Inherited is what was taken from etcd, and what could not be.
type Inherited struct {
	Values   Access    // those that were taken
	Taken    []Setting // the same, for people
	Problems []Problem
}

// Same says whether an agent would do the same with both.
func (s Inherited) Same(o Inherited) bool {
	return slices.Equal(s.Problems, o.Problems) && slices.EqualFunc(s.Taken, o.Taken,
		func(a, b Setting) bool { return a.Name == b.Name && a.Value == b.Value })
}

// take sets a field of Values, and lists it.
func (s *Inherited) take(field *string, name, value, from string) {
	*field = value
	s.list(name, value, from)
}

func (s *Inherited) list(name, value, from string) {
	s.Taken = append(s.Taken, Setting{name, value, from})
}

// defaultElection is the election timeout of etcd, and of the agent.
const defaultElection = time.Second

// Take returns the URLs, the certificates and the election timeout that were not given and that
// differ from the agent's defaults.
func Take(e Etcd, given Access) (s Inherited) {
	for _, k := range []portKind{
		{e, e.Client, given.Client, &s.Values.Client,
			"client", "", DefaultClientURL, "advertise-client-urls"},
		{e, e.Peer, given.Peer, &s.Values.Peer,
			"peer", "peer-", DefaultPeerURL, "initial-advertise-peer-urls"},
	} {
		if url := k.takeURL(&s); secure(url) || slices.ContainsFunc(k.Advertise, secure) {
			k.takeTLS(&s)
		}
	}
	if given.Election == 0 && e.Election != defaultElection && e.Election != 0 {
		s.Values.Election = e.Election
		s.list("election-timeout", e.Election.String(), e.source("election-timeout"))
	}
	return s
}

func secure(url string) bool { return strings.HasPrefix(url, "https://") }

// portKind is the client or the peer port, with the names that its settings have.
type portKind struct {
	etcd Etcd
	Port
	given         Endpoint
	taken         *Endpoint // in Settings.Values
	name          string    // the agent's flags begin with it
	prefix        string    // of etcd's flags for TLS
	defaultURL    string    // the agent's default URL
	advertiseFlag string    // etcd's flag
}
