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
		Usage: "send pods to a working kube-apiserver of their own zone",
		Description: `Run it on each control-plane node, beside twok proxy:

   twok endpoints --server https://127.0.0.1:7445
   twok endpoints --server https://127.0.0.1:7445 --fallback    # at the witness

It keeps an EndpointSlice with zone hints for this node in the Service default/kubernetes. When the
node's apiserver cannot serve, another server takes its zone. The last ready endpoint always stays.
The slice stays when the command exits.

Zones take effect when each apiserver has --endpoint-reconciler-type=none. Set that flag only after
all publishers run, or the Service is empty. docs/endpoints.md has the steps, and the way back.

With --mode observe it prints the objects that it would write. With --check it checks once, prints
what is wrong and exits. With --remove it deletes the slices of all nodes, if the apiservers fill
the Service again. --health-listen answers /livez, /readyz, /health and /metrics.

Each flag but --check and --remove may also come from the environment, as TWOK_ENDPOINTS_ and its
name, or from a file in --config-dir.

Exit codes:
0   stopped by a signal; with --check, this node can be published; with --remove, no slice is left
1   any other error; with --check, there is a problem
2   wrong usage`,
	})
}

func endpointsSettings(c *publisher.Config) setting.Set {
	return setting.Set{
		setting.Text(&c.Node, "node", "`NAME` of this machine's Node object").
			Default("the host name").AtStart(),
		setting.Parsed(&c.Address, "address", "`IP` that pods connect to", parseAddress, formatAddress).
			Default("the node's InternalIP"),
		setting.Int(&c.Port, "port",
			"`PORT` that pods connect to: the apiserver's, or that of twok proxy"),
		setting.Int(&c.APIServerPort, "apiserver-port",
			"`PORT` in the EndpointSlice and the Endpoints named kubernetes").
			Default("the one that they have, else --port"),
		setting.Bool(&c.Fallback, "fallback",
			"this is the witness: it takes orphaned zones first, and shares no zone"),
		setting.Text(&c.Witness, "witness",
			"`NAME` of the witness node; replaces --fallback where all nodes share their settings"),
		setting.List(&c.Zones, "zones", "`LIST` of zones that have pods and no apiserver"),
		setting.Text(&c.Server, "server", "`URL` of the API, best the local twok proxy").
			Default("the kubeconfig's"),
		setting.Text(&c.Kubeconfig, "kubeconfig", "`FILE` with the credentials").
			Default("as kubectl, else the pod's service account"),
		setting.Text(&c.ServerName, "server-name",
			"`NAME` in the apiservers' certificates, for --server and the probes"),
		setting.Duration(&c.ProbeTimeout, "probe-timeout",
			"`TIME` that a probe may take, longer between distant sites; "+
				"two failures make the server unready"),
		setting.Choice(&c.Mode, "mode", "observe (print the objects, and write nothing) or enforce",
			daemon.Observe, daemon.Enforce),
	}
}

// parseAddress takes an empty text for no address.
func parseAddress(text string) (netip.Addr, error) {
	address, err := netip.ParseAddr(strings.Trim(text, "[]"))
	if err != nil && text != "" {
		return address, errors.New("give an IP address without a port")
	}
	return address.Unmap(), nil
}

func formatAddress(address netip.Addr) string {
	if !address.IsValid() {
		return ""
	}
	return address.String()
}
