package main

import (
	"errors"
	"fmt"
	"time"

	"github.com/urfave/cli/v2"

	"twok/internal/daemon/setting"
	"twok/internal/install"
	"twok/internal/pair/agent"
	"twok/internal/pair/control"
	"twok/internal/pair/failover"
	"twok/internal/pair/member"
)

func announceStartCommand() *cli.Command {
	return hookCommand("announce-start", install.AnnounceStart, agent.HookTimeout,
		"let the agent prepare a rejoin before etcd starts, so that the start does not fail",
		`Use this command as the ExecStartPre of etcd's unit when the agent runs with --announced-starts.
If this member was removed, etcd then waits for the agent, and starts with its new member ID.
If etcd would be the only member, it waits until the agent has read the record.

Example, in a drop-in for etcd.service:
ExecStartPre=-/usr/bin/twok announce-start --data-dir /var/lib/etcd`)
}

func awaitRejoinCommand() *cli.Command {
	return hookCommand("await-rejoin", control.AwaitRejoin, agent.RejoinHookTimeout,
		"after etcd starts, wait until a rejoining member is a voter again",
		`Use this command as the ExecStartPost of a unit with Type=notify. etcd reports that it is ready
while it is still a learner, which rejects most requests. The command returns early if the rejoin
is blocked, for example because the other member is unavailable.

Example, in a drop-in for etcd.service:
ExecStartPost=-/usr/bin/twok await-rejoin --data-dir /var/lib/etcd`)
}

// hookCommand is a command that etcd's unit runs, and that waits for the agent's answer.
func hookCommand(name string, call install.Hook, timeout time.Duration,
	usage, description string) *cli.Command {
	return newCommand(&hookOptions{call: call, timeout: timeout}, &cli.Command{
		Name: name, Usage: usage,
		Description: description + fmt.Sprintf(`

The command waits for at most %.0fs. "twok service install" adds it to the unit.

Exit codes:
0  the agent responded, or no agent is running
1  the request to the agent failed
2  usage error`, timeout.Seconds()),
	})
}

type hookOptions struct {
	call    install.Hook
	timeout time.Duration
	dataDir string
}

func (o *hookOptions) settings() setting.Set {
	return setting.Set{setting.Text(&o.dataDir, "data-dir", "etcd's data directory").Required()}
}

func (o *hookOptions) run(c *cli.Context) error {
	text, err := install.CallAgent(c.Context, o.dataDir, o.timeout, o.call)
	switch {
	case errors.Is(err, control.ErrNoAgent):
		_, err = fmt.Fprintln(c.App.Writer, err)
		if why := member.Fenced(o.dataDir); err == nil && why != failover.None {
			_, err = fmt.Fprintf(c.App.Writer, "twok has fenced this etcd (%s), and its data is not "+
				"damaged: start the agent, or see %s/README\n", why, member.FencePath(o.dataDir))
		}
	case err == nil:
		_, err = c.App.Writer.Write(text)
	}
	return err
}
