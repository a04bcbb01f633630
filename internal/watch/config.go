package watch

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"net/url"
	"os"
	"strings"
	"time"

	"twok/internal/daemon"
	"twok/internal/kube"
	"twok/internal/nodeloss"
	"twok/internal/pair/clientport"
	"twok/internal/ui"
)

// Config holds the settings of `twok watch`.
type Config struct {
	Host
	Loss     nodeloss.Settings
	Interval time.Duration
	Node     string

	Kubeconfig, Server, ServerName string
	ProxyHealth                    string // HOST:PORT
	// APIServer and Etcd are set on a control-plane node.
	APIServer netip.AddrPort
	Etcd      clientport.Config

	NotifyURLFile string
}

// Defaults are for a worker with the shipped proxy.
func Defaults() Config {
	return Config{Host: DefaultHost(), Loss: nodeloss.Defaults(), Interval: 5 * time.Second,
		Server: "https://127.0.0.1:7445", ServerName: "kubernetes", ProxyHealth: "127.0.0.1:7446"}
}

// complete refuses settings with which the watcher could not act.
func (c *Config) complete() error {
	if c.Node == "" {
		host, err := os.Hostname()
		if err != nil {
			return ui.Hint(err, "set --node")
		}
		c.Node = strings.ToLower(host)
	}
	if !strings.HasPrefix(c.Server, "https://") || !isLoopbackURL(c.Server) {
		return ui.Hint(ui.UsageError("--server must be an https URL on loopback, because any other "+
			"address may be lost with a node"), "use this node's twok proxy: "+Defaults().Server)
	}
	if _, _, err := net.SplitHostPort(c.ProxyHealth); err != nil {
		return ui.UsageError("--proxy-health: expected HOST:PORT, such as %s", Defaults().ProxyHealth)
	}
	if c.APIServer.IsValid() != (len(c.Etcd.URLs) > 0) {
		return ui.UsageError("a control-plane node needs both --apiserver and --endpoints, " +
			"and a worker needs neither")
	}
	if err := c.Loss.CheckCommands(); err != nil {
		return ui.WithCode(err, ui.ExitUsage)
	}
	_, err := kube.Load(c.Kubeconfig)
	return ui.Hint(ui.WithCode(err, ui.ExitUsage), "set --kubeconfig, or run it in a pod")
}

// IsLoopback takes a host name or an IP address.
func IsLoopback(host string) bool { return host == "localhost" || net.ParseIP(host).IsLoopback() }

func isLoopbackURL(text string) bool {
	u, err := url.Parse(text)
	return err == nil && IsLoopback(u.Hostname())
}

func (c Config) clientOf(server string) *kube.Client {
	return &kube.Client{Kubeconfig: c.Kubeconfig, Server: server, ServerName: c.ServerName,
		Direct: true}
}

func (c Config) ownAPIServer() *kube.Client { return c.clientOf("https://" + c.APIServer.String()) }

func (c Config) node() Node {
	n := Node{Settings: c.Loss, Host: c.Host, Name: c.Node, ProxyHealth: c.askProxy, MayBeDown: true,
		Ways: []kube.Client{*c.clientOf(c.Server)}, CheckCommand: "twok check"}
	if c.APIServer.IsValid() {
		n.APIServerPort = c.APIServer.Port()
		n.Ways = append(n.Ways, *c.ownAPIServer())
		// No URL proves that the members are on other machines. Taking them for local only keeps a
		// fence from a control-plane node while a pair has both of its voters.
		n.Etcd = Store{func(context.Context) (clientport.Config, bool, error) {
			return c.Etcd, true, nil
		}}
	}
	return n
}

func (c Config) askProxy(ctx context.Context) ([]byte, error) {
	code, body, err := daemon.Ask(ctx, c.ProxyHealth, "/health")
	if code == 0 {
		return nil, errors.New("twok proxy does not respond: " + err.Error())
	}
	return body, err
}
