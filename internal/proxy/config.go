package proxy

import (
	"errors"
	"fmt"
	"slices"
	"time"
)

// Kind is what the upstreams are.
type Kind string

// The kinds.
const (
	Auto      Kind = "auto" // ask the upstreams
	APIServer Kind = "apiserver"
	Etcd      Kind = "etcd"
)

// Config holds the settings. Each is a flag of `twok proxy`, and errors name that flag.
type Config struct {
	// Servers are the upstreams that were given.
	Servers []UpstreamSpec
	// Listen is the address for clients, as ListenAddress reads it.
	Listen string
	Kind   Kind
	// Name spreads the machines over equally near upstreams. It is usually the host name.
	Name string
	// Cert, Key and CA are PEM files for the probes. They need not exist yet. Without Key the key
	// is in Cert. Without CA the probes do not verify the upstreams.
	Cert, Key, CA string
	// ServerName is expected in the upstreams' certificates, in place of each upstream's host.
	ServerName string
	// AddTLS lets clients connect in plain text, and gives them the access of Cert.
	AddTLS bool
	// Discover adds the addresses of the Endpoints object default/kubernetes.
	Discover bool
	// StateDir keeps what was discovered across restarts. Empty: nothing is kept.
	StateDir string

	Timing
	// Hold is how long a new client of etcd waits for a ready member.
	Hold time.Duration
	// MaxConnections counts all clients, MaxHeld those that wait.
	MaxConnections, MaxHeld int
}

// Timing is the part of the settings that decisions depend on.
type Timing struct {
	// Interval is the time between two probes of an upstream in use.
	Interval time.Duration
	// StuckAfter is how long /readyz may hang on an upstream that is otherwise prompt.
	StuckAfter time.Duration
	// HomeAfter is how long a nearer upstream is ready before old connections fail back to it. Zero
	// is never.
	HomeAfter time.Duration
}

// Defaults is a Config that lacks only Servers and Name.
func Defaults() Config {
	return Config{
		Listen: "127.0.0.1:7445", Kind: Auto, MaxConnections: 10000, MaxHeld: 1000,
		Timing: Timing{
			Interval: time.Second, StuckAfter: 750 * time.Millisecond, HomeAfter: 5 * time.Minute,
		},
		// gRPC gives up a connection attempt after 20 s and then pauses, which is just when a pair
		// with default settings takes over. An earlier close moves that pause into the outage.
		Hold: 15 * time.Second,
	}
}

// Validate returns the first setting that cannot work.
func (c Config) Validate() error {
	isPlain := func(s UpstreamSpec) bool { return !s.TLS }
	switch {
	case len(c.Servers) == 0:
		return errors.New("--servers is empty: pass a list such as a:6443,b:6443")
	case c.Kind != Auto && c.Kind != APIServer && c.Kind != Etcd:
		return fmt.Errorf("--kind is %q: it must be auto, apiserver or etcd", c.Kind)
	case c.Key != "" && c.Cert == "":
		return errors.New("--key needs --cert")
	case c.Discover && c.assumedKind() == Etcd:
		return errors.New("--discover finds apiservers, but these servers are etcd members")
	case c.Discover && (c.Cert == "" || c.CA == ""):
		return errors.New("--discover needs --cert and --ca: a kubelet's files are sufficient")
	case c.AddTLS && (c.CA == "" || slices.ContainsFunc(c.Servers, isPlain)):
		return errors.New("--add-tls needs --ca, and servers with TLS")
	case c.AddTLS && !c.listensOnLoopback():
		return errors.New("--add-tls gives every client the access of --cert, " +
			"so --listen must be on loopback")
	case c.Interval < 2*answerMargin:
		return fmt.Errorf("--interval is %v: it must be %v or more", c.Interval, 2*answerMargin)
	case c.StuckAfter < 2*suspectAfter || c.StuckAfter >= probeTimeout:
		return fmt.Errorf("--stuck-after is %v: it must be %v or more, and less than %v",
			c.StuckAfter, 2*suspectAfter, probeTimeout)
	case c.HomeAfter < 0:
		return fmt.Errorf("--home-after is %v: it must not be negative", c.HomeAfter)
	case c.Hold < 0:
		return fmt.Errorf("--hold is %v: it must not be negative", c.Hold)
	case c.MaxConnections < 1:
		return fmt.Errorf("--max-connections is %d: it must be positive", c.MaxConnections)
	case c.MaxHeld < 1:
		return fmt.Errorf("--max-held is %d: it must be positive", c.MaxHeld)
	}
	return nil
}

func (c Config) listensOnLoopback() bool {
	listen, err := ListenAddress(c.Listen)
	return err == nil && listen.IP.IsLoopback()
}

// assumedKind is the kind until an upstream has reported it. Unless all look like etcd it is
// APIServer, because holding a kubelet does more harm than refusing a client of etcd.
func (c Config) assumedKind() Kind {
	if c.Kind != Auto {
		return c.Kind
	}
	for _, t := range c.Servers {
		// An apiserver speaks only TLS, and has /readyz on its one port.
		if t.TLS && t.Port != 2379 && t.Probe == t.HostPort {
			return APIServer
		}
	}
	return Etcd
}
