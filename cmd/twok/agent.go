package main

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"slices"
	"time"

	"github.com/urfave/cli/v2"
	"go.uber.org/zap"

	"twok/arbiter"
	"twok/internal/agent"
	"twok/internal/daemon"
	"twok/internal/etcdproc"
	"twok/internal/inherit"
	"twok/internal/stores"
)

func agentCommand() *cli.Command {
	f := &frame{atStart: []string{"data-dir", "trace", "private-variables"}, example: "claim-after"}
	return &cli.Command{
		Name:      "agent",
		Usage:     "run beside one member of a pair, and take over when the other one is lost",
		ArgsUsage: "[-- etcd FLAGS...]",
		Description: `Run one agent beside each of the two etcd members, both with the same --arbiter.

   twok agent --arbiter https://arbiter.example:7379/my-pair

The data directory, both URLs, the certificates and the election timeout are taken from etcd's
flags, variables or configuration file, unless they are given. The log and --check show them.

In signal mode, systemd or a kubelet runs etcd, and restarts it when the agent has stopped it. etcd
keeps running when the agent exits. The agent finds etcd by its open file member/snap/db, so it
needs etcd's PID namespace or the host's, and etcd's user or CAP_SYS_PTRACE. In supervise mode,
with "-- etcd FLAGS...", the agent starts and stops etcd itself.

The agent never stops the etcd of a healthy pair. On --health-listen, /health is 200 while the
member is armed or is the survivor, and 503 otherwise. /readyz is 200 while the member serves
linearizable requests, and /livez while the agent works. /metrics is for Prometheus.

With --on-stop hand-over a supervised member that is stopped lets the other member take over
first, so writes continue, and it rejoins at its next start. In signal mode "twok hand-over" does
that.

With --mode observe the agent only polls, and logs what it would do. With --config-dir
settings are read from files, and again when they change; etcd keeps running:

   twok agent --config-dir /etc/twok/settings     # files mode, claim-after, arbiter, ...

With --check it runs every check once, prints each problem with its remedy, and exits. That is safe
beside a running agent and etcd: it stops nothing, and writes only the probe's scratch key and, for
a moment, scratch directories in the data directory.

Each flag but --check may also come from the environment, as TWOK_ and its name.

Exit codes: 0 stopped by SIGTERM or SIGINT, 1 failed, 2 wrong usage; with --check 0 no
check refuses (there may be warnings), 1 refused or failed, 2 wrong usage.`,
		Flags: slices.Concat([]cli.Flag{
			&cli.StringFlag{Name: "data-dir",
				Usage: "etcd's data directory", EnvVars: []string{"TWOK_DATA_DIR"}, DefaultText: "etcd's own"},
			&cli.StringFlag{Name: "arbiter",
				Usage: "the arbiter's `URL`", EnvVars: []string{"TWOK_ARBITER"}, Required: true},
			&cli.StringFlag{Name: "client-url",
				Usage: "the local etcd's client port; by default, where etcd listens",
				Value: "http://127.0.0.1:2379", EnvVars: []string{"TWOK_CLIENT_URL"}},
			&cli.StringFlag{Name: "peer-url", Usage: "the local etcd's peer port, likewise",
				Value: "http://127.0.0.1:2380", EnvVars: []string{"TWOK_PEER_URL"}},
		}, certificateFlags(), []cli.Flag{
			&cli.DurationFlag{Name: "claim-after", Value: 20 * time.Second,
				Usage: "`TIME` that the former leader waits for the other member before it takes over"},
			&cli.DurationFlag{Name: "head-start", DefaultText: "500ms, or less with a short claim-after",
				Usage: "extra `TIME` that the follower waits; " +
					"if the minor versions of etcd differ, the newer member waits"},
			&cli.DurationFlag{Name: "election-timeout",
				Usage: "etcd's election timeout", DefaultText: "as etcd's flags say, else 1s"},
			&cli.DurationFlag{Name: "tick",
				Usage: "time between two polls of etcd", DefaultText: "claim-after/100, 10ms to 100ms"},
			&cli.DurationFlag{Name: "record-interval",
				Usage: "time between two reads of the record while the pair is whole", Value: time.Minute},
			&cli.DurationFlag{Name: "token-interval", Value: time.Minute,
				Usage: "time between two writes of the pair token while clients " +
					"write; a sixth of it if the WAL got two new segments"},
			&cli.DurationFlag{Name: "min-run",
				Usage: "etcd runs at least this long between two stops of a claim", Value: 30 * time.Second},
			&cli.DurationFlag{Name: "hold-down", Value: 5 * time.Second,
				Usage: "wait before promotion at the fourth loss within ten minutes, " +
					"doubling with each; 0: none"},
			&cli.StringFlag{Name: "on-stop", Value: "stop",
				Usage: "stop, or hand-over: before a supervised etcd stops, the other member takes over"},
			&cli.StringFlag{Name: "on-loss", Value: "serve",
				Usage: "serve, or stop: after the other member took over, etcd is stopped until it rejoins"},
			&cli.BoolFlag{Name: "announced-starts", Usage: "etcd's unit runs twok announce-start, " +
				"so the agent leaves the files of a stopped etcd alone until then"},
			&cli.StringFlag{Name: "private-variables", DefaultText: "TWOK_*",
				Usage: "`NAMES` of variables that a supervised etcd does not get, with commas; " +
					"* at the end matches any text, and TWOK_* always counts"},
			healthListenFlag(),
			&cli.StringFlag{Name: "mode", Value: string(agent.Enforce),
				Usage: "off, observe (log what would be done, and change nothing) or enforce"},
			settingsDirFlag(),
			&cli.StringFlag{Name: "trace", Usage: "append each decision to `FILE`, a JSON object a line"},
			&cli.BoolFlag{Name: "check", Usage: "check whether this member could be armed, and exit"},
			&cli.BoolFlag{Name: "json", Usage: "with --check: " +
				"print one JSON object {ok, data_dir, arbiter, taken: [{name, value, from}], " +
				"checks: [{name, state, detail, remedy}]}"},
			logLevelFlag(),
		}),
		Before: f.before,
		Action: func(c *cli.Context) error { return runAgent(c, f) },
	}
}

// validateAgentFlags refuses flags whose values are invalid.
func validateAgentFlags(v values) error {
	for _, name := range []string{"claim-after", "head-start",
		"election-timeout", "tick", "record-interval", "token-interval", "min-run"} {
		if v.IsSet(name) && v.Duration(name) <= 0 {
			return usageError("--%s is %v: it must be positive", name, v.Duration(name))
		}
	}
	if d := v.Duration("hold-down"); d < 0 {
		return usageError("--hold-down is %v: it must not be negative", d)
	}
	if s := v.String("on-stop"); s != "stop" && s != "hand-over" {
		return usageError("--on-stop: %q is not stop or hand-over", s)
	}
	if s := v.String("on-loss"); s != "serve" && s != "stop" {
		return usageError("--on-loss: %q is not serve or stop", s)
	}
	if _, err := agent.ParseMode(v.String("mode")); err != nil {
		return usageError("--mode: %v", err)
	}
	return nil
}

func runAgent(c *cli.Context, f *frame) (err error) {
	log, err := f.log()
	if err != nil {
		return err
	}
	if err := validateAgentFlags(c); err != nil {
		return err
	}
	if c.NArg() > 0 && !slices.Contains(os.Args, "--") {
		return hint(usageError("%q is not a flag of twok agent", c.Args().First()),
			"put etcd's command after --")
	}
	if c.Bool("check") {
		return agentCheck(c)
	}
	if c.Bool("json") && os.Getenv(envName("json")) == "" {
		return usageError("--json goes with --check")
	}
	etcd := agentEtcd(c, log.Logger)
	var trace io.WriteCloser
	if path := c.String("trace"); path != "" {
		if trace, err = openTrace(path); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, trace.Close()) }()
	}
	shared, doubts := etcdproc.Share(), unknownVariables(c.App, c.Command, os.Environ())
	for _, d := range doubts {
		log.Warn(d.What, zap.String("remedy", d.Remedy))
	}
	newAgent := func(v daemon.Values) (daemon.Service, error) {
		if err := validateAgentFlags(v); err != nil {
			return nil, err
		}
		cfg, err := inheritedConfig(c.Context, v, log.Logger, etcd)
		if errors.Is(err, errNoEtcd) {
			return agent.NewWaiting(agent.Config{Mode: agent.Mode(v.String("mode")),
				ArbiterName: v.String("arbiter"), Logger: log.Logger, Doubts: doubts}), nil
		}
		if err != nil {
			return nil, err
		}
		if err := sameDirectory(cfg); err != nil {
			return nil, err
		}
		cfg.Trace, cfg.RunEtcd, cfg.OnRest = trace, shared.Of(cfg.Etcd), daemon.TuneRuntime
		cfg.Doubts = doubts
		a, err := agent.New(cfg)
		if err == nil {
			logInherited(log.Logger, cfg.Inherited)
		}
		return a, withCode(err, exitUsage)
	}
	return agentHint(f.run(c,
		daemon.Config{Log: log, Make: newAgent, Outdated: etcd.Await, End: shared.Close}))
}

func agentConfig(c values, log *zap.Logger, etcd etcdproc.Etcd) (agent.Config, error) {
	cfg := agent.Config{
		DataDir: c.String("data-dir"), ClientURL: c.String("client-url"), PeerURL: c.String("peer-url"),
		ClaimAfter: c.Duration("claim-after"), HeadStart: c.Duration("head-start"),
		Election: c.Duration("election-timeout"), Tick: c.Duration("tick"),
		RecordIdle: c.Duration("record-interval"), TokenEach: c.Duration("token-interval"),
		MinRun: c.Duration("min-run"), HoldDown: c.Duration("hold-down"),
		ArbiterName: c.String("arbiter"), HealthListen: c.String("health-listen"),
		Etcd: etcd, Mode: agent.Mode(c.String("mode")), Logger: log,
		HandOver: c.String("on-stop") == "hand-over", StopOnLoss: c.String("on-loss") == "stop",
		AnnouncedStarts: c.Bool("announced-starts") && etcd.Process().Mode == etcdproc.ModeSignal,
	}
	if !c.IsSet("private-variables") {
		cfg.SharedVariables = inherit.Harmful(os.Environ())
	}
	if c.IsSet("hold-down") && cfg.HoldDown == 0 {
		cfg.HoldDown = -1
	}
	tell := func(err error) { log.Warn("certificates that cannot be read again", zap.Error(err)) }
	store, err := arbiterStore(cfg.ArbiterName, tell)
	if err != nil {
		return cfg, err
	}
	cfg.Arbiter = arbiter.Current(store)
	cfg.Scratch = func(suffix string) (arbiter.Register, error) {
		return arbiterStore(besideRecord(cfg.ArbiterName, suffix), nil)
	}
	cfg.Circular, cfg.ArbiterHost = stores.Circular, stores.Host(cfg.ArbiterName)
	if cfg.ClientTLS, cfg.ClientRoots, err = tlsConfig(c, "client", tell); err != nil {
		return cfg, err
	}
	if cfg.PeerTLS, cfg.PeerRoots, err = tlsConfig(c, "peer", tell); err != nil {
		return cfg, err
	}
	return cfg, nil
}

// sameDirectory refuses to supervise an etcd whose data directory is not the agent's. That etcd
// would start as the voter that the pair knows, but with other data or none, and the agent would
// guard data that nobody uses.
func sameDirectory(cfg agent.Config) error {
	other, err := etcdproc.OtherDirectory(cfg.Etcd, cfg.DataDir)
	if err != nil || other == "" {
		return err
	}
	err = usageError("etcd's command has --data-dir %s, the agent %s", other, cfg.DataDir)
	return hint(err, "give both the same --data-dir: another one would make another member of it")
}

// agentHint adds a remedy to an error that keeps an agent from starting.
func agentHint(err error) error {
	if errors.Is(err, fs.ErrPermission) && hintOf(err) == "" {
		return hint(err, "run the agent as the data directory's owner, which is etcd's user, or as root")
	}
	return err
}

// openTrace opens a file that each decision is appended to.
func openTrace(path string) (*os.File, error) {
	w, err := os.OpenFile(path, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, hint(err, "--trace needs a file that can be written")
	}
	return w, nil
}
