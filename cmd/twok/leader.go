package main

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/urfave/cli/v2"
	"go.uber.org/zap"

	"twok/internal/agent"
	"twok/internal/daemon"
	"twok/internal/etcdapi"
	"twok/internal/placement"
	"twok/internal/preflight"
	"twok/internal/textfile"
)

func leaderCommand() *cli.Command {
	f := &frame{example: "weight"}
	d := placement.Defaults()
	return &cli.Command{
		Name:  "leader",
		Usage: "keep the leader of three or five members where every member reaches it",
		Description: `Run it beside each member, or at least beside the one at the third site:

   twok leader --client-url http://127.0.0.1:2379 --peer-url http://127.0.0.1:2380

When the link between the leader and one member breaks, etcd leaves that member without a leader.
A member that still reaches everybody then asks for the lead. It needs no data directory, arbiter
or privilege: only the client and peer ports of all members.

With --weight the lead moves back to a preferred member, when all have followed for --return-after.
With --mode observe it only logs what it would do. With --check it polls once, prints whether this
member could take the lead, and exits. --health-listen answers /livez, /readyz, /health and
/metrics. docs/leader.md explains each decision.

Each flag but --check may also come from the environment, as TWOK_ and its name, or from a file in
--config-dir, which is read again when it changes. So are certificates and the password.

Exit codes:
0   stopped by a signal; with --check, nothing is refused (there may be warnings)
1   any other error; with --check, something is refused
2   wrong usage`,
		Flags: slices.Concat([]cli.Flag{
			&cli.StringFlag{Name: "client-url", Value: "http://127.0.0.1:2379",
				Usage: "`URL` of the local etcd's client port"},
			&cli.StringFlag{Name: "peer-url", Value: "http://127.0.0.1:2380",
				Usage: "`URL` of the local etcd's peer port"},
		}, certificateFlags(), []cli.Flag{
			&cli.StringFlag{Name: "user", Usage: "`NAME` of an etcd user with the root role"},
			&cli.StringFlag{Name: "password-file", Usage: "`FILE` with that user's password"},
			&cli.IntFlag{Name: "weight",
				Usage: "`NUMBER` that makes this member the preferred leader if it is the highest"},
			&cli.DurationFlag{Name: "return-after", Value: d.ReturnAfter,
				Usage: "`TIME` that all voters follow before the lead moves to a higher weight"},
			&cli.DurationFlag{Name: "hold", Value: d.Hold,
				Usage: "`TIME` that a voter has no leader before the lead moves; " +
					"doubles with each change of leader within ten minutes"},
			&cli.DurationFlag{Name: "interval", Value: d.Interval, Usage: "`TIME` between two polls"},
			&cli.DurationFlag{Name: "timeout", Value: d.Timeout,
				Usage: "`TIME` that a member has for an answer; longer between distant sites"},
			&cli.StringFlag{Name: "mode", Value: string(d.Mode),
				Usage: "off, observe (log what would be done, and change nothing) or enforce"},
			healthListenFlag(),
			settingsDirFlag(),
			&cli.BoolFlag{Name: "check", Usage: "poll once whether this member could take the lead"},
			&cli.BoolFlag{Name: "json", Usage: "with --check: print one JSON object " +
				"{ok, leader, members, checks: [{name, state, detail, remedy}]}"},
			logLevelFlag(),
		}),
		Before: f.before,
		Action: func(c *cli.Context) error { return runLeader(c, f) },
	}
}

func leaderConfig(v daemon.Values, log *zap.Logger) (cfg placement.Config, err error) {
	d := &etcdapi.Dialer{}
	cfg = placement.Config{
		Mode: agent.Mode(v.String("mode")), Dialer: d, Timeout: v.Duration("timeout"),
		ClientURL: v.String("client-url"), PeerURL: v.String("peer-url"), User: v.String("user"),
		Settings: placement.Settings{
			Weight: v.Int("weight"), ReturnAfter: v.Duration("return-after"),
			Hold: v.Duration("hold"), Interval: v.Duration("interval"),
		},
	}
	if strings.Contains(cfg.User, ":") { // as etcdctl takes it
		return cfg, usageError("--user takes a name only: put the password into --password-file")
	}
	if file := v.String("password-file"); file != "" {
		cfg.Password = func() (string, error) { return textfile.Secret(file) }
	}
	if err := cfg.Validate(); err != nil {
		return cfg, withCode(err, exitUsage)
	}
	if cfg.Password != nil {
		if _, err := cfg.Password(); err != nil {
			return cfg, hint(fmt.Errorf("--password-file: %w", err), "it holds the password in one line")
		}
	}
	tell := func(err error) { log.Warn("certificates that cannot be read again", zap.Error(err)) }
	if d.ClientTLS, d.ClientRoots, err = tlsConfig(v, "client", tell); err != nil {
		return cfg, err
	}
	d.PeerTLS, d.PeerRoots, err = tlsConfig(v, "peer", tell)
	return cfg, err
}

func runLeader(c *cli.Context, f *frame) error {
	log, err := f.log()
	if err != nil {
		return err
	}
	if c.Bool("check") {
		return leaderCheck(c, f.settings.Values())
	}
	if c.Bool("json") && os.Getenv(envName("json")) == "" {
		return usageError("--json goes with --check")
	}
	runner := placement.NewRunner(log.Logger)
	return f.run(c, daemon.Config{Log: log, Make: func(v daemon.Values) (daemon.Service, error) {
		cfg, err := leaderConfig(v, log.Logger)
		if err != nil {
			return nil, err
		}
		daemon.TuneRuntime(true)
		return runner.Service(cfg)
	}})
}

// leaderCheck is `twok leader --check`.
func leaderCheck(c *cli.Context, v daemon.Values) error {
	cfg, err := leaderConfig(v, zap.NewNop())
	if err != nil {
		return err
	}
	r, err := placement.Check(c.Context, cfg)
	if err != nil {
		return err
	}
	if c.Bool("json") {
		err = printJSON(c, r)
	} else {
		err = showLeaderCheck(c, r)
	}
	for _, check := range r.Checks {
		if err == nil && check.State == preflight.Refused {
			return hint(fmt.Errorf("this member could not take the lead: %s: %s", check.Name,
				printable(check.Detail)), check.Remedy)
		}
	}
	return err
}

func showLeaderCheck(c *cli.Context, r placement.Report) error {
	w := tabwriter.NewWriter(c.App.Writer, 0, 8, 2, ' ', 0)
	fmt.Fprintln(w, "CHECK\tSTATE\tDETAIL")
	for _, check := range r.Checks {
		fmt.Fprintf(w, "%s\t%s\t%s\n", printable(check.Name), check.State, printable(check.Detail))
		if check.Remedy != "" {
			fmt.Fprintf(w, "\t\tto do: %s\n", check.Remedy)
		}
	}
	if len(r.Members) > 0 {
		fmt.Fprintln(w, "\nMEMBER\tID\tSTATE\tWEIGHT")
	}
	for _, m := range r.Members {
		fmt.Fprintf(w, "%s\t%s\t%s\t%d\n", printable(m.Name), m.ID, m.State, m.Weight)
	}
	return w.Flush()
}
