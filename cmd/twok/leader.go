package main

import (
	"context"
	"slices"

	"github.com/urfave/cli/v2"

	"twok/internal/daemon"
	"twok/internal/daemon/setting"
	"twok/internal/leader"
)

func leaderCommand() *cli.Command {
	return daemon.Command[leader.Config, leader.Status]{
		Defaults: leader.Defaults,
		Settings: leaderSettings,
		New: func(ctx context.Context, cfg leader.Config, p daemon.Process,
		) (daemon.Daemon[leader.Config, leader.Status], error) {
			daemon.TuneRuntime(true)
			return leader.NewDaemon(ctx, cfg, p.Log)
		},
		Tasks: []daemon.Task[leader.Config]{{
			Name: "check", Usage: "poll once whether this member could become the leader",
			Run: leader.CheckSettings,
		}},
		JSONUsage: "with --check: print one JSON object " +
			"{ok, member, leader, taken, members, checks: [{name, state, detail, remedy}]}",
	}.Bind(&cli.Command{
		Name:  "leader",
		Usage: "keep the leader of three or five members where every member reaches it",
		Description: `Run it beside each member, or at least beside the one at the third site:

   twok leader

It takes URLs and certificates from the etcd of this machine, if it may read that process.
Otherwise give them:

   twok leader --client-url http://127.0.0.1:2379 --peer-url http://127.0.0.1:2380

When the link between the leader and one member breaks, etcd leaves that member without a leader.
A member that still reaches everybody then requests a leadership transfer. It needs no data
directory, arbiter or privilege: only the client and peer ports of all members.

With --weight the leadership returns to a preferred member, when all have followed for
--return-after. With --mode observe it only logs what it would do. With --check it polls once,
prints whether this member could become the leader, and exits. --health-listen answers /livez,
/readyz, /health and /metrics. docs/leader.md explains each decision.

Each flag but --check may also come from the environment, as TWOK_ and its name, or from a file in
--config-dir, which is read again when it changes. So are certificates and the password.

Exit codes:
0   stopped by a signal; with --check, nothing is refused (there may be warnings)
1   any other error; with --check, something is refused
2   wrong usage`,
	})
}

func leaderSettings(c *leader.Config) setting.Set {
	return slices.Concat(c.Given.Settings(
		"`URL` of the local etcd's client port",
		"`URL` of the local etcd's peer port",
	), setting.Set{
		setting.Text(&c.Given.DataDir, "data-dir",
			"`DIRECTORY` of the etcd to take settings from, if this machine has several").
			Default("that of the only etcd here"),
		setting.Int(&c.Given.MetricsPort, "metrics-port",
			"`PORT` of etcd's --listen-client-http-urls, the same at all members").
			Default("the client port"),
		setting.Int(&c.Weight, "weight",
			"`NUMBER` that makes this member the preferred leader if it is the highest"),
		setting.Duration(&c.ReturnAfter, "return-after",
			"`TIME` that all voters follow before a transfer to a higher weight"),
		setting.Duration(&c.Hold, "hold", "`TIME` that a voter has no leader before a transfer; "+
			"doubles with each rescue within ten minutes"),
		setting.Duration(&c.Interval, "interval", "`TIME` between two polls"),
		setting.Duration(&c.Timeout, "timeout",
			"`TIME` that a member has for an answer; longer between distant sites"),
		daemon.ModeSetting(&c.Mode),
	})
}
