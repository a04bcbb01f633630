package main

import (
	"context"
	"errors"
	"net/netip"
	"strings"

	"github.com/urfave/cli/v2"

	"twok/internal/daemon"
	"twok/internal/daemon/setting"
	publisher "twok/internal/endpoints"
)

const endpointsName = "endpoints"

func endpointsCommand() *cli.Command {
	return daemon.Command[publisher.Config, publisher.Status]{
		Defaults: publisher.Defaults,
		Settings: endpointsSettings,
		New: func(_ context.Context, cfg publisher.Config, p daemon.Process,
		) (daemon.Daemon[publisher.Config, publisher.Status], error) {
			daemon.TuneRuntime(true)
			d, err := publisher.New(cfg, p.Log, p.Stdout)
			return d, publisher.Explain(err)
		},
		Tasks: []daemon.Task[publisher.Config]{
			{Name: "check", Usage: "check whether this node can be published, and exit",
				Run: publisher.CheckSettings},
			{Name: "remove", Usage: "delete the slices of all publishers, and exit",
				Run: publisher.RemoveSlices},
		},
		JSONUsage: "print one JSON object: with --check " +
			"{ok, node, address, server, slices, problems}, with --remove {deleted}",
	}.Bind(&cli.Command{
		Name:  endpointsName,
		Usage: "route pods to a healthy API server in their own zone",
		Description: `Run this publisher on each control-plane node, alongside "twok proxy":

   twok endpoints --server https://127.0.0.1:7445
   twok endpoints --server https://127.0.0.1:7445 --fallback    # on the witness node

It maintains an EndpointSlice with zone hints for this node in the Service default/kubernetes.
When the node's API server cannot serve requests, another server takes over its zone. The last
ready endpoint is never withdrawn. The slice is left in place when the command exits.

Zones take effect once every API server runs with --endpoint-reconciler-type=none. Set that flag
only after all publishers are running, or the Service will have no endpoints. See
docs/endpoints.md for the steps and how to revert them.

With --mode observe, it prints the objects that it would write. With --check, it runs its checks
once, prints any problems, and exits. With --remove, it deletes the slices of all nodes, provided
that the API servers populate the Service again. --health-listen serves /livez, /readyz, /health
and /metrics.

Every flag except --check and --remove can also be set as an environment variable with the prefix
TWOK_ENDPOINTS_, or as a file in --config-dir.

Exit codes:
0   stopped by a signal; with --check, this node can be published; with --remove, no slice is left
1   any other error; with --check, a problem was found
2   usage error`,
	})
}

func endpointsSettings(c *publisher.Config) setting.Set {
	return setting.Set{
		setting.Text(&c.Node, "node", "`NAME` of this machine's Node object").
			Default("the host name").AtStart(),
		setting.Parsed(&c.Address, "address", "`IP` that pods connect to", parseAddress, formatAddress).
			Default("the node's InternalIP"),
		setting.Int(&c.Port, "port",
			"`PORT` that pods connect to: the API server's, or that of twok proxy"),
		setting.Int(&c.APIServerPort, "apiserver-port",
			"`PORT` in the EndpointSlice and the Endpoints named kubernetes").
			Default("their current port, otherwise --port"),
		setting.Bool(&c.Fallback, "fallback",
			"mark this node as the witness: it adopts orphaned zones first, and shares no zone"),
		setting.Text(&c.Witness, "witness",
			"`NAME` of the witness node; replaces --fallback where all nodes share their settings"),
		setting.List(&c.Zones, "zones", "`LIST` of zones that have pods but no API server"),
		setting.Text(&c.Server, "server", "`URL` of the Kubernetes API, preferably the local twok proxy").
			Default("the kubeconfig's"),
		setting.Text(&c.Kubeconfig, "kubeconfig", "kubeconfig `FILE` with the credentials").
			Default("the same as kubectl, otherwise the pod's service account"),
		setting.Text(&c.ServerName, "server-name",
			"`NAME` expected in the API servers' certificates, for --server and the probes"),
		setting.Duration(&c.ProbeTimeout, "probe-timeout",
			"maximum `TIME` for a probe, extended between distant sites; "+
				"two failures mark the server unready"),
		setting.Choice(&c.Mode, "mode", "observe (print the objects, and write nothing) or enforce",
			daemon.Observe, daemon.Enforce),
	}
}

// parseAddress takes an empty text for no address.
func parseAddress(text string) (netip.Addr, error) {
	address, err := netip.ParseAddr(strings.Trim(text, "[]"))
	if err != nil && text != "" {
		return address, errors.New("expected an IP address without a port")
	}
	return address.Unmap(), nil
}

func formatAddress(address netip.Addr) string {
	if !address.IsValid() {
		return ""
	}
	return address.String()
}
