package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"strings"

	"github.com/urfave/cli/v2"

	"twok/internal/daemon"
	publisher "twok/internal/endpoints"
	"twok/internal/kube"
)

const endpointsName = "endpoints"

func endpointsCommand() *cli.Command {
	f := &frame{atStart: []string{"node"}, example: "zones"}
	d := publisher.Defaults()
	return &cli.Command{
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
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "node", DefaultText: "the host name",
				Usage: "`NAME` of this machine's Node object"},
			&cli.StringFlag{Name: "address", DefaultText: "the node's InternalIP",
				Usage: "`IP` that pods connect to"},
			&cli.IntFlag{Name: "port", Value: d.Port,
				Usage: "`PORT` that pods connect to: the apiserver's, or that of twok proxy"},
			&cli.IntFlag{Name: "apiserver-port", DefaultText: "the one that they have, else --port",
				Usage: "`PORT` in the EndpointSlice and the Endpoints named kubernetes"},
			&cli.BoolFlag{Name: "fallback",
				Usage: "this is the witness: it takes orphaned zones first, and shares no zone"},
			&cli.StringFlag{Name: "witness",
				Usage: "`NAME` of the witness node; replaces --fallback where all nodes share their settings"},
			&cli.StringSliceFlag{Name: "zones", Usage: "`LIST` of zones that have pods and no apiserver"},
			&cli.StringFlag{Name: "server", DefaultText: "the kubeconfig's",
				Usage: "`URL` of the API, best the local twok proxy"},
			&cli.StringFlag{Name: "kubeconfig", Usage: "`FILE` with the credentials",
				DefaultText: "as kubectl, else the pod's service account"},
			&cli.StringFlag{Name: "server-name", Value: d.ServerName,
				Usage: "`NAME` in the apiservers' certificates, for --server and the probes"},
			&cli.DurationFlag{Name: "probe-timeout", Value: d.ProbeTimeout,
				Usage: "`TIME` that a probe may take, longer between distant sites; " +
					"two failures make the server unready"},
			&cli.StringFlag{Name: "mode", Value: string(d.Mode),
				Usage: "observe (print the objects, and write nothing) or enforce"},
			healthListenFlag(),
			settingsDirFlag(),
			&cli.BoolFlag{Name: "check", Usage: "check whether this node can be published, and exit"},
			&cli.BoolFlag{Name: "remove", Usage: "delete the slices of all publishers, and exit"},
			&cli.BoolFlag{Name: "json", Usage: "print one JSON object: with --check " +
				"{ok, node, address, server, slices, problems}, with --remove {deleted}"},
			logLevelFlag(),
		},
		Before: f.before,
		Action: func(c *cli.Context) error { return endpointsHint(runEndpoints(c, f)) },
	}
}

func endpointsConfig(v daemon.Values) (cfg publisher.Config, err error) {
	cfg = publisher.Config{
		Port: v.Int("port"), APIServerPort: v.Int("apiserver-port"),
		Fallback: v.Bool("fallback"), Zones: v.StringSlice("zones"),
		Mode: publisher.Mode(strings.ToLower(v.String("mode"))), Kubeconfig: v.String("kubeconfig"),
		Server: v.String("server"), ServerName: v.String("server-name"),
		ProbeTimeout: v.Duration("probe-timeout"),
	}
	if cfg.Hostname, err = os.Hostname(); err != nil {
		return cfg, fmt.Errorf("read the host name: %w", err)
	}
	cfg.Node = strings.ToLower(cmp.Or(v.String("node"), cfg.Hostname)) // as a kubelet does
	cfg.Fallback = cfg.Fallback || strings.EqualFold(v.String("witness"), cfg.Node)
	if cfg.Server != "" && !strings.Contains(cfg.Server, "://") {
		cfg.Server = "https://" + cfg.Server
	}
	if text := v.String("address"); text != "" {
		if cfg.Address, err = netip.ParseAddr(strings.Trim(text, "[]")); err != nil {
			return cfg, usageError("--address is %q: give an IP address without a port", text)
		}
		cfg.Address = cfg.Address.Unmap()
	}
	return cfg, withCode(cfg.Validate(), exitUsage)
}

func runEndpoints(c *cli.Context, f *frame) error {
	log, err := f.log()
	if err != nil {
		return err
	}
	cfg, err := endpointsConfig(f.settings.Values())
	switch {
	case err != nil:
		return err
	case c.Bool("remove") && (c.Bool("check") || cfg.Mode == publisher.Observe):
		return usageError("--remove deletes, so it goes with neither --check nor --mode observe")
	case c.Bool("remove"):
		return endpointsRemove(c, cfg)
	case c.Bool("check"):
		return endpointsCheck(c, cfg)
	case c.Bool("json") && os.Getenv(variable(c.Command, "json")) == "":
		return usageError("--json goes with --check or --remove")
	}
	daemon.TuneRuntime(true)
	return f.run(c, daemon.Config{Log: log, Make: func(v daemon.Values) (daemon.Service, error) {
		cfg, err := endpointsConfig(v)
		if err != nil {
			return nil, err
		}
		return publisher.New(cfg, log.Logger, c.App.Writer)
	}})
}

func endpointsHint(err error) error {
	switch {
	case errors.Is(err, publisher.ErrThroughService):
		return hint(withCode(err, exitUsage),
			"give the local twok proxy, such as --server https://127.0.0.1:7445")
	case errors.Is(err, publisher.ErrWouldBeEmpty):
		return hint(err, "nothing was deleted; first restart the apiservers "+
			"without --endpoint-reconciler-type=none")
	case errors.Is(err, publisher.ErrStillPublished):
		return hint(err, "stop twok endpoints on each node, and repeat this command")
	case errors.As(err, new(*kube.ConfigError)):
		return hint(withCode(err, exitUsage), "give --kubeconfig")
	}
	return err
}

func endpointsRemove(c *cli.Context, cfg publisher.Config) error {
	tell := func(text string) { fmt.Fprintln(c.App.ErrWriter, text) }
	deleted, err := publisher.Remove(c.Context, cfg, tell)
	switch {
	case err != nil && len(deleted) == 0:
		return err
	case c.Bool("json"):
		return errors.Join(err, printJSON(c, struct {
			Deleted []string `json:"deleted"`
		}{append([]string{}, deleted...)}))
	case len(deleted) == 0:
		fmt.Fprintln(c.App.Writer, "there is no slice of twok")
	}
	for _, name := range deleted {
		fmt.Fprintf(c.App.Writer, "deleted endpointslice/%s\n", name)
	}
	return err
}

func endpointsCheck(c *cli.Context, cfg publisher.Config) error {
	st, err := publisher.Check(c.Context, cfg)
	if err != nil {
		return err
	}
	var verdict error
	for _, p := range st.Problems {
		if verdict == nil && !p.Expected() {
			verdict = hint(errors.New(p.Detail), p.Remedy)
		}
	}
	if c.Bool("json") {
		err = printJSON(c, struct {
			OK bool `json:"ok"`
			publisher.Status
		}{verdict == nil, st})
	} else {
		err = showEndpoints(c.App.Writer, st)
	}
	return cmp.Or(err, verdict)
}

func showEndpoints(out io.Writer, st publisher.Status) error {
	w, row := newTable(out)
	row("node", "%s", st.Node)
	if st.Address != "" {
		row("server", "%s is %s", st.Address, st.Server)
	}
	for _, s := range st.Slices {
		row("slice", "%s: ready %s; for zones %s", s.Name,
			cmp.Or(strings.Join(s.Ready, ", "), "none"), cmp.Or(strings.Join(s.Hints, ", "), "none"))
	}
	for _, p := range st.Problems {
		kind := "problem"
		if p.Expected() {
			kind = "note"
		}
		row(kind, "%s: %s", p.Code, p.Detail)
		row("", "to do: %s", p.Remedy)
	}
	return w.Flush()
}
