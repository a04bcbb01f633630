package endpoints

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"net/url"
	"os"
	"regexp"
	"strings"
	"time"

	"twok/internal/daemon"
	"twok/internal/ui"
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
	// APIServerPort is the port in the default objects. Zero keeps the one that they have.
	APIServerPort int
	// Fallback marks a witness. It adopts zones first, and leaves its own zone to other servers.
	Fallback bool
	// Witness is the name of the node that has Fallback, for settings that all nodes share.
	Witness string
	// Zones have pods and no server.
	Zones []string

	Mode daemon.Mode
	// Kubeconfig is a file in place of the environment's, and Server a URL in place of its server.
	Kubeconfig, Server string
	// ServerName is expected in the certificate at Server and at the published address.
	ServerName   string
	ProbeTimeout time.Duration
}

// Defaults is a Config that lacks only Node and Hostname.
func Defaults() Config {
	return Config{Port: 6443, Mode: daemon.Enforce, ServerName: serviceName, ProbeTimeout: time.Second}
}

// Complete fills in what follows from the host name, and checks the settings.
func (c *Config) Complete() error {
	hostname, err := os.Hostname()
	if err != nil {
		return fmt.Errorf("read the host name: %w", err)
	}
	c.Hostname = cmp.Or(c.Hostname, hostname)
	c.Node = strings.ToLower(cmp.Or(c.Node, c.Hostname)) // as a kubelet does
	c.Fallback = c.Fallback || strings.EqualFold(c.Witness, c.Node)
	if c.Server != "" && !strings.Contains(c.Server, "://") {
		c.Server = "https://" + c.Server
	}
	return ui.WithCode(c.Validate(), ui.ExitUsage)
}

var (
	nodePattern = regexp.MustCompile(`^[a-z0-9]([-a-z0-9.]{0,240}[a-z0-9])?$`)
	zonePattern = regexp.MustCompile(`^[A-Za-z0-9]([-\w.]{0,61}[A-Za-z0-9])?$`)
)

// Validate returns the first setting that cannot work.
func (c Config) Validate() error {
	switch {
	case !nodePattern.MatchString(c.Node):
		return fmt.Errorf("--node is %q: set it to this machine's name as shown by `kubectl get nodes`",
			c.Node)
	case c.Address.IsValid() && (!c.Address.IsGlobalUnicast() || c.Address.Zone() != ""):
		return fmt.Errorf("--address is %v: use an address that pods on other nodes can reach", c.Address)
	case c.Port < 1 || c.Port > 65535:
		return fmt.Errorf("--port is %d: it must be 1 to 65535", c.Port)
	case c.APIServerPort < 0 || c.APIServerPort > 65535:
		return fmt.Errorf("--apiserver-port is %d: it must be 1 to 65535", c.APIServerPort)
	case c.Mode != daemon.Observe && c.Mode != daemon.Enforce:
		return fmt.Errorf("--mode is %q: it must be observe or enforce", c.Mode)
	case c.ProbeTimeout < 2*recoveryMargin || c.ProbeTimeout > 10*time.Second:
		return fmt.Errorf("--probe-timeout is %v: it must be %v to 10s", c.ProbeTimeout, 2*recoveryMargin)
	}
	for _, z := range c.Zones {
		if !zonePattern.MatchString(z) || z == noZone {
			return fmt.Errorf("--zones contains %q: use values of the label %s", z, zoneLabel)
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
