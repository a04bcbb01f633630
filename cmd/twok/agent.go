package main

import (
	"context"
	"errors"
	"os"
	"os/signal"
	"slices"
	"syscall"
	"time"

	"github.com/urfave/cli/v2"

	"twok/internal/daemon"
	"twok/internal/daemon/setting"
	etcdsettings "twok/internal/etcd/settings"
	"twok/internal/install"
	"twok/internal/notify"
	"twok/internal/pair/agent"
	"twok/internal/pair/stores"
)

const agentName = "agent"

func agentCommand() *cli.Command {
	return daemon.Command[agent.Config, agent.Status]{
		Defaults: agent.Defaults,
		Settings: agentSettings,
		New: func(ctx context.Context, cfg agent.Config, p daemon.Process,
		) (daemon.Daemon[agent.Config, agent.Status], error) {
			cfg.Warnings = unknownAgentVariables()
			return agent.NewDaemon(ctx, cfg, p)
		},
		Tasks: []daemon.Task[agent.Config]{
			{Name: "check", Usage: "check whether this member could be armed, and exit", Run: agentCheck},
		},
		JSONUsage: "with --check: " +
			"print one JSON object {ok, data_dir, arbiter, taken: [{name, value, from}], " +
			"checks: [{name, state, detail, remedy}], least_claim_after_ms, other_agent}",
	}.Bind(&cli.Command{
		Name:      agentName,
		Usage:     "run next to one member of a pair, and take over when the other is unavailable",
		ArgsUsage: "[-- etcd FLAGS...]",
		Description: `Run one agent next to each of the two etcd members, with the same --arbiter:

   twok agent --arbiter https://arbiter.example:7379/my-pair

Unless you set them, the data directory, the client and peer URLs, the certificates and the
election timeout are read from etcd's flags, environment or configuration file. The log and
--check show the values in use.

In signal mode, systemd or a kubelet runs etcd, and restarts it after the agent has stopped it.
etcd keeps running when the agent exits. The agent finds etcd by its open file member/snap/db, so
it must run in etcd's or the host's PID namespace, and as etcd's user or with CAP_SYS_PTRACE. In
supervise mode, selected with "-- etcd FLAGS...", the agent starts and stops etcd itself.

The agent never stops etcd while the pair is healthy. On --health-listen, /health returns 200 if
the member is armed or is the survivor, and reports no lost writes; otherwise it returns 503.
/readyz returns 200 while the member serves linearizable requests, and /livez while the agent is
working. /metrics serves Prometheus metrics.

An etcd that would be the only member starts only when the agent has read the record, because the
other member may have taken over. "twok allow-start" lets it start without the record.

A takeover restarts etcd, which takes seconds with a large database or under a kubelet. With
--takeover live, the running etcd process takes over, and is restarted only if that fails.

With --on-stop hand-over, a supervised member lets the other member take over before it stops, so
writes continue. It rejoins at its next start. In signal mode, use "twok hand-over" instead.

With --mode observe, the agent only polls, and logs what it would do. With --config-dir, it reads
its settings from files, and reloads them on a change without restarting etcd:

   twok agent --config-dir /etc/twok/settings     # files mode, claim-after, arbiter, ...

With --check, the agent runs every check once, prints each problem with its fix, and exits. This
is safe while an agent and etcd are running: it stops nothing, and writes only the probe's
scratch key, temporary directories in the data directory, and a test object at --backup.

Every flag except --check can also be set as an environment variable with the prefix TWOK_.

Exit codes:
0   stopped by SIGTERM or SIGINT; with --check, no check failed (there may be warnings)
1   any other error; with --check, a check failed
2   usage error`,
	})
}

func agentSettings(c *agent.Config) setting.Set {
	return slices.Concat(setting.Set{
		setting.Text(&c.Given.DataDir, "data-dir", "etcd's data directory").
			Default("etcd's own").AtStart(),
		setting.Text(&c.ArbiterName, "arbiter", "the arbiter's `URL`").
			Normalize(stores.Normalize).Required(),
		setting.Bool(&c.Insecure, "insecure",
			"send the arbiter's password or token without TLS, also beyond loopback").AtStart(),
	}, c.Given.Settings(
		"client URL of the local etcd; by default, the address that etcd listens on",
		"peer URL of the local etcd; by default, the address that etcd listens on",
	), setting.Set{
		setting.Duration(&c.ClaimAfter, "claim-after",
			"`TIME` that the former leader waits for the other member before it takes over").Positive(),
		setting.Duration(&c.HeadStart, "head-start", "extra `TIME` that the follower waits; "+
			"if the minor versions of etcd differ, the newer member waits").
			Default("500ms, or less with a short claim-after").Positive(),
		setting.Duration(&c.Given.Election, "election-timeout", "etcd's election timeout").
			Default("from etcd's flags, otherwise 1s").Positive(),
		setting.Duration(&c.Tick, "tick", "interval between polls of etcd").
			Default("claim-after/100, 10ms to 100ms").Positive(),
		setting.Duration(&c.RecordIdle, "record-interval",
			"interval between reads of the record while the pair is whole").Positive(),
		setting.Duration(&c.TokenInterval, "token-interval",
			"interval between writes of the pair token while clients are writing; "+
				"a sixth of it once the WAL has two new segments").Positive(),
		setting.Duration(&c.MinRun, "min-run",
			"minimum time that etcd runs before it is stopped again for a claim").Positive(),
		holdDownSetting(&c.HoldDown),
		setting.Int(&c.Weight, "weight",
			"leadership priority: the member with the higher `NUMBER` leads, "+
				"and therefore survives a partition"),
		setting.Duration(&c.ReturnAfter, "return-after",
			"`TIME` that the pair must be whole before leadership moves to the higher weight").Positive(),
		setting.Switch(&c.Live, "takeover",
			"takeover method: restart, or live (etcd keeps running and clients stay connected)",
			"restart", "live"),
		setting.Switch(&c.HandOver, "on-stop",
			"when a supervised etcd is stopped: stop, or hand-over (the other member takes over first)",
			"stop", "hand-over"),
		setting.Switch(&c.StopOnLoss, "on-loss",
			"after the other member takes over: serve, or stop (keep etcd stopped until it rejoins)",
			"serve", "stop"),
		setting.Duration(&c.AllowStartAfter, "allow-start-after", "`TIME` after which a lone member's "+
			"etcd starts although the arbiter does not respond; after a forced claim, that can lose writes").
			Default("never").Positive(),
		setting.Bool(&c.AnnouncedStarts, "announced-starts", "set if etcd's unit runs twok "+
			"announce-start; the agent then waits for it before touching a stopped etcd's files"),
		setting.Text(&c.ContainerRuntime, "container-runtime-endpoint",
			"container runtime `SOCKET`, used to end the kubelet's restart back-off for etcd's static pod").
			Default("none").AtStart(),
		setting.OptionalText(&c.PrivateVariables, "private-variables",
			"comma-separated `NAMES` of environment variables to hide from a supervised etcd; "+
				"a trailing * is a wildcard, and TWOK_* is always hidden").Default("TWOK_*").AtStart(),
		daemon.ModeSetting(&c.Mode),
		notifyURLSetting(&c.NotifyURLFile),
		setting.Duration(&c.NotifyAfter, "notify-after",
			"`TIME` that the pair must be unprotected before a notification is sent").Positive(),
		notify.FileSetting(&c.HeartbeatURLFile, notify.HeartbeatFlag,
			"`FILE` with a URL to call while the pair is protected, for a dead man's switch"),
		setting.Duration(&c.HeartbeatURLInterval, "heartbeat-url-interval",
			"interval between calls of the heartbeat URL").Positive(),
		setting.Text(&c.Former.URL, "former-arbiter", "`URL` of the record that the pair has left; "+
			"a member that leads alone retires it when its store responds").Normalize(stores.Normalize),
		setting.Text(&c.Former.CAFile, "former-arbiter-ca-file", "`FILE` with the former arbiter's CA"),
		setting.Text(&c.Former.TokenFile, "former-arbiter-token-file",
			"`FILE` with the former arbiter's token"),
		setting.Text(&c.TraceFile, "trace", "append each decision to `FILE`, one JSON object per line").
			AtStart(),
	}, agentBackupSettings(&c.Backup))
}

// holdDownSetting takes 0 for none, which is negative in agent.Config.
func holdDownSetting(p *time.Duration) *setting.Setting {
	parse := func(text string) (time.Duration, error) {
		d, err := setting.ParseDuration(text)
		switch {
		case d < 0:
			return 0, errors.New("it must not be negative")
		case d == 0:
			return -1, err
		}
		return d, err
	}
	format := func(d time.Duration) string { return max(d, 0).String() }
	return setting.Parsed(p, "hold-down", "delay before promoting a member that was lost four times "+
		"in ten minutes; doubles with each further loss; "+
		"0 disables it", parse, format).Default(p.String())
}

func agentCheck(ctx context.Context, cfg agent.Config, p daemon.Process) (daemon.Report, error) {
	ctx, stop := signal.NotifyContext(ctx, syscall.SIGTERM, syscall.SIGINT)
	defer stop()
	cfg.Warnings = unknownAgentVariables()
	return agent.CheckSettings(ctx, cfg, p)
}

func unknownAgentVariables() []etcdsettings.Problem {
	a := app()
	return unknownVariables(a, a.Command(agentName), os.Environ())
}

// addInstalledCheck lets `twok agent --check` without an arbiter check the installed agent.
func addInstalledCheck(cmd *cli.Command) {
	action := cmd.Action
	checkFlag := setting.Of(cmd).Named("check") // its field is the frame's
	cmd.Action = func(c *cli.Context) error {
		missing := action(c)
		if !errors.As(missing, new(daemon.MissingFlag)) || checkFlag.Text() != "true" {
			return missing
		}
		err := interruptible(checkInstalledAgent)(c)
		if errors.Is(err, install.ErrNoAgent) {
			return missing
		}
		return err
	}
}

func checkInstalledAgent(c *cli.Context) error {
	return install.CheckAgent(c.Context, install.CheckOptions{Args: os.Args[1:],
		HasEtcdCommand: c.Args().Present(), Stdout: c.App.Writer, Stderr: c.App.ErrWriter})
}
