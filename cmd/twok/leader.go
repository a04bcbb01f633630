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
			Name: "check", Usage: "check whether this member could become the leader, and exit",
			Run: leader.CheckSettings,
		}},
		JSONUsage: "with --check: print one JSON object " +
			"{ok, member, leader, taken, members, checks: [{name, state, detail, remedy}]}",
	}.Bind(&cli.Command{
		Name:  "leader",
		Usage: "keep the leader of a three- or five-member cluster reachable by every member",
		Description: `Run it next to each member, or at least next to the one at the third site:

   twok leader

It reads URLs and certificates from the local etcd process if it has permission to. Otherwise,
set them explicitly:

   twok leader --client-url http://127.0.0.1:2379 --peer-url http://127.0.0.1:2380

When the link between the leader and one member fails, etcd leaves that member without a leader.
A member that can still reach all others then requests a leadership transfer. The command needs
no data directory, arbiter or privileges, only access to the client and peer ports of all
members.

With --weight, leadership returns to a preferred member once all members have followed the leader
for --return-after. With --mode observe, the command only logs what it would do. With --check, it
polls once, prints whether this member could become the leader, and exits. --health-listen serves
/livez, /readyz, /health and /metrics. docs/leader.md explains each decision.

Every flag except --check can also be set as an environment variable with the prefix TWOK_, or as
a file in --config-dir. These files, the certificates and the password are reloaded when they
change.

Exit codes:
0   stopped by a signal; with --check, no check failed (there may be warnings)
1   any other error; with --check, a check failed
2   usage error`,
	})
}

func leaderSettings(c *leader.Config) setting.Set {
	return slices.Concat(c.Given.Settings(
		"`URL` of the local etcd's client port",
		"`URL` of the local etcd's peer port",
	), setting.Set{
		setting.Text(&c.Given.DataDir, "data-dir",
			"data `DIRECTORY` of the etcd to read settings from, if this machine runs several").
			Default("that of the only local etcd"),
		setting.Int(&c.Given.MetricsPort, "metrics-port",
			"`PORT` of etcd's --listen-client-http-urls, the same on all members").
			Default("the client port"),
		setting.Int(&c.Weight, "weight",
			"leadership priority: the member with the highest `NUMBER` is the preferred leader"),
		setting.Duration(&c.ReturnAfter, "return-after",
			"`TIME` that all voters must follow the leader before a transfer to a higher weight"),
		setting.Duration(&c.Hold, "hold", "`TIME` that a voter must be without a leader before a "+
			"transfer; doubles with each rescue within ten minutes"),
		setting.Duration(&c.Interval, "interval", "`TIME` between polls"),
		setting.Duration(&c.Timeout, "timeout",
			"`TIME` to wait for a member's response; extended between distant sites"),
		daemon.ModeSetting(&c.Mode),
	})
}
