package main

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"syscall"
	"text/tabwriter"
	"time"

	"github.com/urfave/cli/v2"

	"twok/internal/daemon"
	"twok/internal/proxy"
)

const (
	proxyName     = "proxy"
	proxyStateDir = "/var/lib/twok-proxy"
)

func proxyCommand() *cli.Command {
	f := &frame{atStart: []string{"listen"}, example: "servers"}
	d := proxy.Defaults()
	return &cli.Command{
		Name:  proxyName,
		Usage: "forward local clients to a kube-apiserver or etcd member that can serve",
		Description: `Run it on each machine with clients, and give them its address alone:

   twok proxy --listen 127.0.0.1:7445 --servers a:6443,b:6443,c:6443
   twok proxy --listen 127.0.0.1:7479 --servers http://a:2379,http://b:2379

Clients go to the nearest server whose /readyz is 200. When that server cannot serve any more,
their connections are closed, so that they connect again and reach another one. While no server is
ready, clients of apiservers go to any that accepts them, and clients of etcd wait. A server with
the data of another cluster gets no clients.

Bytes pass untouched, so the servers' certificates must be valid for the address that clients use.
--cert and --ca are for the probes only. Their files may appear later, and may change.

A server is HOST:PORT, which is probed over TLS, or a URL. If /readyz is on another port, write
https://a:2379=http://a:2381. --health-listen answers /livez, /readyz, /health and /metrics.
With --check it probes each server once, prints the result and exits.

Each flag but --check may also come from the environment, as TWOK_PROXY_ and its name, or from a
file in --config-dir. A change of those files closes no connection.

Exit codes:
0   stopped by a signal; with --check, each server is ready
1   any other error; with --check, a server or a file is not right
2   wrong usage
3   another process uses the address`,
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "servers", Required: true,
				Usage: "`LIST` of the servers, with commas between them"},
			&cli.StringFlag{Name: "listen", Value: "127.0.0.1:7445",
				Usage: "`HOST:PORT` for clients; without a host, loopback"},
			&cli.StringFlag{Name: "kind", Value: string(d.Kind),
				Usage: "what the servers are: apiserver, etcd, or auto to ask them"},
			&cli.StringFlag{Name: "cert", Usage: "client certificate `FILE` of the probes"},
			&cli.StringFlag{Name: "key", Usage: "its key `FILE`", DefaultText: "the file of --cert"},
			&cli.StringFlag{Name: "ca", DefaultText: "probes do not verify",
				Usage: "`FILE` with the CA of the servers"},
			&cli.StringFlag{Name: "server-name", DefaultText: "each server's host",
				Usage: "`NAME` that probes expect in the servers' certificates"},
			&cli.BoolFlag{Name: "discover",
				Usage: "add the apiservers of the Endpoints default/kubernetes; needs --cert and --ca"},
			&cli.StringFlag{Name: "state-dir", Value: proxyStateDir,
				Usage: "`DIRECTORY` where --discover keeps its servers across restarts; empty: nowhere"},
			&cli.StringFlag{Name: "name", DefaultText: "the host name",
				Usage: "`NAME` of this machine, which spreads machines over equally near servers"},
			&cli.DurationFlag{Name: "interval", Value: d.Interval,
				Usage: "`TIME` between two probes of the server in use; ten times that for the others"},
			&cli.DurationFlag{Name: "stuck-after", Value: d.StuckAfter,
				Usage: "`TIME` that /readyz may hang on a server that is otherwise prompt; " +
					"longer between distant sites"},
			&cli.DurationFlag{Name: "home-after", Value: d.HomeAfter,
				Usage: "`TIME` that a nearer server is ready before old connections move to it; 0: never"},
			&cli.DurationFlag{Name: "hold", Value: d.Hold,
				Usage: "`TIME` that a new client of etcd waits for a ready member"},
			&cli.IntFlag{Name: "max-held", Value: d.MaxHeld, Usage: "`NUMBER` of clients that may wait"},
			&cli.IntFlag{Name: "max-connections", Value: d.MaxConnections,
				Usage: "`NUMBER` of clients; further ones are refused"},
			healthListenFlag(),
			settingsDirFlag(),
			&cli.BoolFlag{Name: "check", Usage: "probe each server once, and exit"},
			&cli.BoolFlag{Name: "json",
				Usage: "with --check: print one JSON object {ok, kind, current, servers, problems, " +
					"warnings}"},
			logLevelFlag(),
		},
		Before: f.before,
		Action: func(c *cli.Context) error { return runProxy(c, f) },
	}
}

func proxyConfig(v daemon.Values) (cfg proxy.Config, err error) {
	cfg = proxy.Config{
		Kind: proxy.Kind(strings.ToLower(v.String("kind"))), Name: v.String("name"),
		Cert: v.String("cert"), Key: v.String("key"), CA: v.String("ca"),
		ServerName: v.String("server-name"), Discover: v.Bool("discover"),
		StateDir: v.String("state-dir"),
		Timing: proxy.Timing{
			Interval: v.Duration("interval"), StuckAfter: v.Duration("stuck-after"),
			HomeAfter: v.Duration("home-after"),
		},
		Hold: v.Duration("hold"), MaxHeld: v.Int("max-held"), MaxConnections: v.Int("max-connections"),
	}
	if cfg.Servers, err = proxy.ParseTargets(v.String("servers")); err != nil {
		return cfg, usageError("--servers: %w", err)
	}
	if cfg.Name == "" {
		if cfg.Name, err = os.Hostname(); err != nil {
			return cfg, hint(err, "give --name")
		}
	}
	return cfg, withCode(cfg.Validate(), exitUsage)
}

func runProxy(c *cli.Context, f *frame) error {
	log, err := f.log()
	if err != nil {
		return err
	}
	cfg, err := proxyConfig(f.settings.Values())
	if err != nil {
		return err
	}
	listen, err := proxy.ListenAddress(c.String("listen"))
	if err != nil {
		return usageError("--listen %s: %w", c.String("listen"), err)
	}
	if c.Bool("check") {
		return proxyCheck(c, proxy.Check(c.Context, cfg, listen.AddrPort()))
	}
	if c.Bool("json") && os.Getenv(variable(c.Command, "json")) == "" {
		return usageError("--json goes with --check")
	}
	l, err := net.ListenTCP("tcp", listen)
	if errors.Is(err, syscall.EADDRINUSE) {
		return hint(withCode(err, exitInUse), "another process has the port; choose another --listen")
	} else if err != nil {
		return hint(err, "--listen is HOST:PORT with an address of this machine")
	}
	r := &proxy.Runner{Listener: l, Log: log.Logger}
	err = f.run(c, daemon.Config{Log: log, Make: func(v daemon.Values) (daemon.Service, error) {
		cfg, err := proxyConfig(v)
		if err != nil {
			return nil, err
		}
		s, err := r.Service(cfg)
		return s, withCode(err, exitUsage)
	}})
	return errors.Join(err, r.Close())
}

// proxyCheck prints a report, and returns its problems as an error.
func proxyCheck(c *cli.Context, r proxy.Report) (err error) {
	if c.Context.Err() != nil {
		return c.Context.Err()
	}
	if c.Bool("json") {
		err = printJSON(c, r)
	} else {
		w := tabwriter.NewWriter(c.App.Writer, 0, 8, 2, ' ', 0)
		fmt.Fprintln(w, "SERVER\tADDRESS\tSTATE\tDISTANCE\tDETAIL")
		for _, s := range r.Servers {
			distance := "-"
			if rtt := time.Duration(s.RoundTrip * float64(time.Second)); s.Local {
				distance = "local"
			} else if rtt > 0 {
				distance = rtt.Round(time.Microsecond).String()
			}
			fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\n",
				s.Server, cmp.Or(s.Address, "-"), s.State, distance, cmp.Or(s.Detail, "-"))
		}
		if r.Current != "" {
			fmt.Fprintf(w, "\nclients would go to the %s at %s\n", r.Kind, r.Current)
		}
		for _, s := range r.Servers {
			if s.ClusterError != "" {
				fmt.Fprintf(w, "note: the cluster of %s is not known: %s\n", s.Address, s.ClusterError)
			}
		}
		for _, warning := range r.Warnings {
			fmt.Fprintf(w, "warning: %s\n", warning.Detail)
		}
		err = w.Flush()
	}
	if err == nil && !r.OK {
		err = errors.New(strings.Join(r.Problems, "; "))
	}
	return err
}
