package main

import (
	"context"
	"errors"
	"strings"
	"syscall"

	"github.com/urfave/cli/v2"

	"twok/internal/daemon"
	"twok/internal/daemon/setting"
	"twok/internal/proxy"
	"twok/internal/ui"
)

const (
	proxyName     = "proxy"
	proxyStateDir = "/var/lib/twok-proxy"
)

func proxyCommand() *cli.Command {
	return daemon.Command[proxy.Config, proxy.Status]{
		Defaults: proxyDefaults,
		Settings: proxySettings,
		New:      newProxy,
		Tasks: []daemon.Task[proxy.Config]{
			{Name: "check", Usage: "probe each server once, and exit", Run: proxy.CheckSettings},
		},
		JSONUsage: "with --check: print one JSON object {ok, kind, current, servers, problems, warnings}",
	}.Bind(&cli.Command{
		Name:  proxyName,
		Usage: "forward local clients to a healthy API server or etcd member",
		Description: `Run the proxy on each client machine, and make it the clients' only endpoint:

   twok proxy --listen 127.0.0.1:7445 --servers a:6443,b:6443,c:6443
   twok proxy --listen 127.0.0.1:7479 --servers http://a:2379,http://b:2379

Connections go to the nearest server whose /readyz returns 200. When that server becomes unready,
the proxy closes its connections, so that the clients reconnect to another server. While no
server is ready, Kubernetes API clients go to any server that accepts connections, and etcd
clients wait. A server that has another cluster's data gets no connections.

The proxy does not terminate TLS or modify traffic, so the servers' certificates must be valid
for the address that clients use. --cert and --ca are used only for probes, unless you pass
--add-tls. Their files can be created or changed while the proxy is running.

Specify each server as HOST:PORT, which is probed over TLS, or as a URL. If /readyz is on another
port, use https://a:2379=http://a:2381. --health-listen serves /livez, /readyz, /health and
/metrics. With --check, the proxy probes each server once, prints the result, and exits.

Every flag except --check can also be set as an environment variable with the prefix TWOK_PROXY_,
or as a file in --config-dir. Changing these files does not close any connections.

Exit codes:
0   stopped by a signal; with --check, every server is ready
1   any other error; with --check, a server or a file has a problem
2   usage error
3   the address is in use by another process`,
	})
}

func proxyDefaults() proxy.Config {
	cfg := proxy.Defaults()
	cfg.StateDir = proxyStateDir
	return cfg
}

func proxySettings(c *proxy.Config) setting.Set {
	return setting.Set{
		setting.ParsedText(&c.Servers, "servers", "comma-separated `LIST` of servers",
			proxy.ParseUpstreams, proxy.FormatUpstreams).Required().Once("one list, with commas"),
		setting.Text(&c.Listen, "listen",
			"`HOST:PORT` to listen on; loopback if the host is omitted").AtStart(),
		setting.Text(&c.Kind, "kind", "server type: apiserver, etcd, or auto to detect it").
			Normalize(strings.ToLower),
		setting.Text(&c.Cert, "cert", "client certificate `FILE` for probes"),
		setting.Text(&c.Key, "key", "private key `FILE` for --cert").Default("the file of --cert"),
		setting.Text(&c.CA, "ca", "`FILE` with the CA of the servers").Default("probes do not verify"),
		setting.Text(&c.ServerName, "server-name",
			"`NAME` that probes expect in the servers' certificates").Default("each server's host"),
		setting.Bool(&c.AddTLS, "add-tls", "let local clients connect without TLS, and forward them "+
			"with --cert and --ca; for a pair whose certificates twok has issued"),
		setting.Bool(&c.Discover, "discover",
			"add the API servers in the Endpoints default/kubernetes; requires --cert and --ca"),
		setting.Text(&c.StateDir, "state-dir",
			"`DIRECTORY` where --discover saves its servers across restarts; empty: do not save"),
		setting.Text(&c.Name, "name",
			"`NAME` of this machine, used to spread machines across equally near servers").
			Default("the host name"),
		setting.Duration(&c.Interval, "interval",
			"`TIME` between probes of the server in use; ten times that for the others"),
		setting.Duration(&c.StuckAfter, "stuck-after",
			"`TIME` that /readyz may hang on a server that is otherwise responsive; "+
				"extended between distant sites"),
		setting.Duration(&c.HomeAfter, "home-after",
			"`TIME` that a nearer server must be ready before existing connections move to it; 0: never"),
		setting.Duration(&c.Hold, "hold", "`TIME` that a new etcd client waits for a ready member"),
		setting.Int(&c.MaxHeld, "max-held", "maximum `NUMBER` of waiting clients"),
		setting.Int(&c.MaxConnections, "max-connections",
			"maximum `NUMBER` of client connections; any more are refused"),
	}
}

func newProxy(_ context.Context, cfg proxy.Config, p daemon.Process,
) (daemon.Daemon[proxy.Config, proxy.Status], error) {
	d, err := proxy.Listen(cfg, p)
	if errors.Is(err, syscall.EADDRINUSE) {
		return nil, ui.Hint(ui.WithCode(err, exitInUse),
			"another process is using the port; choose another --listen")
	}
	return d, err
}
