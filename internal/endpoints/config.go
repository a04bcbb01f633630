package endpoints

import (
	"errors"
	"fmt"
	"net/netip"
	"net/url"
	"regexp"
	"time"
)

// Mode says whether a publisher writes.
type Mode string

// The modes.
const (
	Observe Mode = "observe" // print the objects in place of writing them
	Enforce Mode = "enforce"
)

// Config holds the settings. Each but Hostname is a flag of `twok endpoints`, and errors name that
// flag.
type Config struct {
	// Node is the name of this machine's Node object.
	Node string
	// Hostname finds the identity lease of this machine's apiserver. Node is tried after it.
	Hostname string
	// Address and Port are what pods connect to. Without Address it is the node's InternalIP.
	Address netip.Addr
	Port    int
	// APIServerPort is the port in the stock objects. Zero keeps the one that they have.
	APIServerPort int
	// Fallback marks a witness. It adopts zones first, and leaves its own zone to other servers.
	Fallback bool
	// Zones have pods and no server.
	Zones []string

	Mode Mode
	// Kubeconfig is a file in place of the environment's, and Server a URL in place of its server.
	Kubeconfig, Server string
	// ServerName is expected in the certificate at Server and at the published address.
	ServerName   string
	ProbeTimeout time.Duration
}

// Defaults is a Config that lacks only Node and Hostname.
func Defaults() Config {
	return Config{Port: 6443, Mode: Enforce, ServerName: serviceName, ProbeTimeout: time.Second}
}

var (
	nodePattern = regexp.MustCompile(`^[a-z0-9]([-a-z0-9.]{0,240}[a-z0-9])?$`)
	zonePattern = regexp.MustCompile(`^[A-Za-z0-9]([-\w.]{0,61}[A-Za-z0-9])?$`)
)

// Validate returns the first setting that cannot work.
func (c Config) Validate() error {
	switch {
	case !nodePattern.MatchString(c.Node):
		return fmt.Errorf("--node is %q: give this machine's name as in `kubectl get nodes`", c.Node)
	case c.Address.IsValid() && (!c.Address.IsGlobalUnicast() || c.Address.Zone() != ""):
		return fmt.Errorf("--address is %v: give an address that pods on other nodes reach", c.Address)
	case c.Port < 1 || c.Port > 65535:
		return fmt.Errorf("--port is %d: it must be 1 to 65535", c.Port)
	case c.APIServerPort < 0 || c.APIServerPort > 65535:
		return fmt.Errorf("--apiserver-port is %d: it must be 1 to 65535", c.APIServerPort)
	case c.Mode != Observe && c.Mode != Enforce:
		return fmt.Errorf("--mode is %q: it must be observe or enforce", c.Mode)
	case c.ProbeTimeout < 2*margin || c.ProbeTimeout > 10*time.Second:
		return fmt.Errorf("--probe-timeout is %v: it must be %v to 10s", c.ProbeTimeout, 2*margin)
	}
	for _, z := range c.Zones {
		if !zonePattern.MatchString(z) || z == noZone {
			return fmt.Errorf("--zones has %q: give values of the label %s", z, zoneLabel)
		}
	}
	if c.Server == "" {
		return nil
	}
	// The value is not repeated, because it could hold a password.
	u, err := url.Parse(c.Server)
	if err != nil || u.Scheme != "https" || u.Host == "" || u.User != nil || u.RawQuery != "" {
		return errors.New("--server must be https://HOST:PORT, such as https://127.0.0.1:7445")
	}
	return nil
}
