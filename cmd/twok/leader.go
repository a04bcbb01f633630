package main

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"

	"github.com/urfave/cli/v2"
	"go.uber.org/zap"

	"twok/internal/agent"
	"twok/internal/daemon"
	"twok/internal/etcdapi"
	"twok/internal/etcdproc"
	"twok/internal/inherit"
	"twok/internal/placement"
	"twok/internal/preflight"
	"twok/internal/service"
	"twok/internal/textfile"
)

func leaderCommand() *cli.Command {
	f := &frame{example: "weight"}
	d := placement.Defaults()
	return &cli.Command{
		Name:  "leader",
		Usage: "keep the leader of three or five members where every member reaches it",
		Description: `Run it beside each member, or at least beside the one at the third site:

   twok leader

It takes URLs and certificates from the etcd of this machine, if it may read that process.
Otherwise give them:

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
			&cli.StringFlag{Name: "data-dir", DefaultText: "that of the only etcd here",
				Usage: "`DIRECTORY` of the etcd to take settings from, if this machine has several"},
			&cli.IntFlag{Name: "metrics-port", DefaultText: "the client port",
				Usage: "`PORT` of etcd's --listen-client-http-urls, the same at all members"},
		}, certificateFlags(), []cli.Flag{
			&cli.StringFlag{Name: "user", Usage: "`NAME` of an etcd user with the root role"},
			&cli.StringFlag{Name: "password-file", Usage: "`FILE` with that user's password"},
			&cli.IntFlag{Name: "weight",
				Usage: "`NUMBER` that makes this member the preferred leader if it is the highest"},
			&cli.DurationFlag{Name: "return-after", Value: d.ReturnAfter,
				Usage: "`TIME` that all voters follow before the lead moves to a higher weight"},
			&cli.DurationFlag{Name: "hold", Value: d.Hold,
				Usage: "`TIME` that a voter has no leader before the lead moves; " +
					"doubles with each rescue within ten minutes"},
			&cli.DurationFlag{Name: "interval", Value: d.Interval, Usage: "`TIME` between two polls"},
			&cli.DurationFlag{Name: "timeout", Value: d.Timeout,
				Usage: "`TIME` that a member has for an answer; longer between distant sites"},
			&cli.StringFlag{Name: "mode", Value: string(d.Mode),
				Usage: "off, observe (log what would be done, and change nothing) or enforce"},
			healthListenFlag(),
			settingsDirFlag(),
			&cli.BoolFlag{Name: "check", Usage: "poll once whether this member could take the lead"},
			&cli.BoolFlag{Name: "json", Usage: "with --check: print one JSON object " +
				"{ok, member, leader, taken, members, checks: [{name, state, detail, remedy}]}"},
			logLevelFlag(),
		}),
		Before: f.before,
		Action: func(c *cli.Context) error { return runLeader(c, f) },
	}
}

// leaderConfig has the given settings, completed by those that were taken from etcd.
func leaderConfig(own daemon.Values, taken inherit.Settings, log *zap.Logger,
) (cfg placement.Config, err error) {
	d, v := &etcdapi.Dialer{}, withEtcds{own, taken}
	cfg = placement.Config{
		Mode: agent.Mode(v.String("mode")), Dialer: d, Timeout: v.Duration("timeout"),
		ClientURL: v.String("client-url"), PeerURL: v.String("peer-url"), User: v.String("user"),
		Settings: placement.Settings{
			Weight: own.Int("weight"), ReturnAfter: v.Duration("return-after"),
			Hold: v.Duration("hold"), Interval: v.Duration("interval"),
		},
	}
	if cfg.MetricsPort = own.Int("metrics-port"); cfg.MetricsPort == 0 {
		cfg.MetricsPort, _ = strconv.Atoi(taken.Value("metrics-port")) // zero if none was taken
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
	var etcd inherit.Optional
	newService := func(v daemon.Values) (daemon.Service, error) {
		taken, _ := etcd.Resolve(c.Context, leaderGiven(v)) // the given settings may be enough
		cfg, err := leaderConfig(v, taken, log.Logger)
		if err != nil {
			return nil, err
		}
		logInherited(log.Logger, taken)
		for _, p := range taken.Problems {
			log.Warn(p.What, zap.String("remedy", p.Remedy))
		}
		daemon.TuneRuntime(true)
		return runner.Service(cfg)
	}
	return f.run(c, daemon.Config{Log: log, Make: newService, Outdated: etcd.Await})
}

// leaderGiven is given for the flags of `twok leader`, which has no election timeout.
func leaderGiven(v daemon.Values) inherit.Given {
	return func(name string) string {
		switch {
		case name == "election-timeout" || !v.IsSet(name):
			return ""
		case name == "metrics-port":
			return strconv.Itoa(v.Int(name))
		}
		return given(v)(name)
	}
}

// leaderCheck is `twok leader --check`.
func leaderCheck(c *cli.Context, v daemon.Values) error {
	var etcd inherit.Optional
	taken, unseen := etcd.Resolve(c.Context, leaderGiven(v))
	cfg, err := leaderConfig(v, taken, zap.NewNop())
	if err != nil {
		return err
	}
	r, err := placement.Check(c.Context, cfg)
	if err != nil {
		return err
	}
	if !r.OK || v.IsSet("data-dir") {
		r.Checks = append(r.Checks, settingsChecks(taken, unseen)...)
	}
	if c.Bool("json") {
		err = printJSON(c, struct {
			placement.Report
			Taken []inherit.Setting `json:"taken"`
		}{r, append([]inherit.Setting{}, taken.Taken...)})
	} else {
		err = errors.Join(showTaken(c.App.Writer, taken.Taken), showLeaderCheck(c, r))
	}
	for _, check := range r.Checks {
		if err == nil && check.State == preflight.Refused {
			return hint(fmt.Errorf("this member could not take the lead: %s: %s", check.Name,
				printable(check.Detail)), check.Remedy)
		}
	}
	return err
}

// settingsChecks say what could not be taken from etcd, which may be the cause of a refusal.
func settingsChecks(taken inherit.Settings, notFound error) (all []preflight.Result) {
	problems := taken.Problems
	if notFound != nil {
		problems = append(problems, inherit.Problem{
			What:   "nothing was taken from etcd: " + notFound.Error(),
			Remedy: "run as etcd's user, give --data-dir among several, or give the URLs and certificates",
		})
	}
	for _, p := range problems {
		all = append(all,
			preflight.Result{Name: "settings", State: preflight.Warning, Detail: p.What, Remedy: p.Remedy})
	}
	return all
}

// planLeader runs the service as etcd's user, who can read etcd's process and certificates.
func planLeader(in *installation) error {
	etcd, err := etcdproc.FindLocal(in.Context.Context, in.get("data-dir"))
	if err != nil {
		return nil // the check says so if the given settings are not enough
	}
	in.byDefault("data-dir", etcd.DataDir) // another etcd may come to this machine
	in.fitTo(etcd)
	in.Unit.Reveal(etcd.DataDir)
	if installed, err := installedUnit(in.Name); installed != nil || err != nil {
		return err // it keeps its user
	}
	if in.User, err = service.AccountOf(etcd.PID); err != nil {
		return fmt.Errorf("etcd's user: %w", err)
	}
	return nil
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
