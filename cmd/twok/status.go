package main

import (
	"context"
	"errors"
	"net"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"twok/internal/daemon/setting"
	"twok/internal/install"
	"twok/internal/status"
	"twok/internal/ui"
)

func statusCommand() *cli.Command {
	o := &statusOptions{memberOptions: localMember(), healthListen: ":7380"}
	o.timeout = 2 * time.Second
	return newCommand(o, &cli.Command{
		Name:  "status",
		Usage: "show the status of a pair: its members, their agents and the record",
		Description: `Queries the members, their agents and the arbiter, and lists any that did not
respond. It changes nothing. One endpoint is enough to discover the other member. On an etcd
machine, no flags are needed, because the command reads the installed agent's settings:

   twok status
   twok status --endpoints http://10.0.0.1:2379 --arbiter s3://my-bucket/my-pair
   kubectl exec etcd-0 -c etcd -- /twok/twok status

The first line shows which members accept writes. The second shows what happens next, or what
would happen in a network partition. Only a member's agent knows whether it is armed, so the
command queries each member's host on the --health-listen port. If that port is unreachable, it
uses the report that the agent stores in etcd. Warnings and recent claims are shown as far as
they fit on one screen; use --json to see them all.

For three or more voters, it shows the leader and any members that have no leader. Such a cluster
counts as protected while all voters follow the same leader.

Exit code 0 does not always mean that you can stop a member: while one is drained, the other
cannot fail over. In --json, "protected" is false in that case. With --watch, the exit code does
not reflect the state.

Exit codes:
0  the pair is protected, or one member is drained ("twok drain") and the other accepts writes
1  the pair is not protected, or its protection is unknown; also after a hand-over until the
   member has rejoined, while etcd reports an alarm or an error, while a whole pair is paused or
   its arbiter cannot be read, until lost writes are acknowledged, and for any other error
2  usage error
3  no member or agent responded, and no record was read`,
	})
}

type statusOptions struct {
	memberOptions
	agents       string
	healthListen string
	watch        bool
}

func (o *statusOptions) settings() setting.Set {
	return append(memberSettings(&o.members),
		arbiterSetting(&o.arbiter, "the arbiter's `URL`").Default("not queried"),
		setting.Text(&o.agents, "agents",
			"comma-separated `HOST:PORT` list of the agents' health endpoints").
			Default("each member's host").Normalize(setting.HealthAddresses),
		setting.Text(&o.healthListen, "health-listen",
			"the agents' --health-listen; its port is used for every member, and its host is queried too").
			Normalize(setting.HealthAddresses),
		configDirSetting(&o.configDir),
		setting.Bool(&o.watch, "watch", "refresh every second until interrupted"),
		setting.Bool(&o.json, "json", "print one JSON object {state, now, protected, protection, "+
			"outlook, members, arbiter, failovers, drains, unseen, cures}"),
		timeoutSetting(&o.timeout, "how long to wait for each response"),
		o.settingsFileSetting())
}

func (o *statusOptions) complete(c *cli.Context, settings setting.Set) error {
	return o.completeWith(c, settings, func() install.Target {
		t := o.target()
		t.Agents = o.agents
		t.ArbiterOptional = true
		return t
	})
}

func (o *statusOptions) run(c *cli.Context) error {
	if o.watch && o.json {
		return ui.UsageError("--watch redraws a table: it cannot be used with --json")
	}
	cfg, err := o.config(c.Context)
	if err != nil {
		return err
	}
	if o.watch {
		return status.Watch(c.Context, cfg, c.App.Writer)
	}
	p := status.Poll(c.Context, cfg)
	now := time.Now()
	p.Evaluate(now)
	if o.json {
		err = p.WriteJSON(c.App.Writer)
	} else {
		err = p.WriteTable(c.App.Writer, now)
	}
	return errors.Join(err, p.Err())
}

func (o *statusOptions) config(ctx context.Context) (cfg status.Config, err error) {
	agents := strings.FieldsFunc(o.agents, func(r rune) bool { return r == ',' || r == ' ' })
	cfg = status.Config{Agents: agents, Timeout: o.timeout}
	cfg.HealthHost, cfg.HealthPort, err = net.SplitHostPort(o.healthListen)
	if err != nil {
		return cfg, ui.UsageError("--health-listen: %v", err)
	}
	for i, at := range agents {
		if strings.Contains(at, "://") {
			return cfg, ui.UsageError("--agents %s: expected HOST:PORT; agents serve plain HTTP", at)
		}
		if _, _, err := net.SplitHostPort(at); err != nil {
			agents[i] = net.JoinHostPort(strings.Trim(at, "[]"), cfg.HealthPort)
		}
	}
	cfg.Dialer, cfg.Endpoints, err = o.members.Resolve(ctx)
	if err != nil {
		return cfg, err
	}
	if o.arbiter != "" {
		cfg.Arbiter, err = arbiterRegister(o.arbiter)
	}
	return cfg, err
}
