package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/urfave/cli/v2"

	"twok/internal/daemon/setting"
	"twok/internal/install"
	"twok/internal/pair/agent"
	"twok/internal/pair/control"
)

func announceStartCommand() *cli.Command {
	return hookCommand("announce-start", control.AnnounceStart, agent.HookTimeout,
		"before etcd is started: let the agent prepare a rejoin, so that the start does not fail",
		`For the ExecStartPre of etcd's unit, beside an agent with --announced-starts. If this
member was removed, etcd then waits for the agent, and comes up under its new ID.

Example, in a drop-in for etcd.service:
ExecStartPre=-/usr/bin/twok announce-start --data-dir /var/lib/etcd`)
}

func awaitRejoinCommand() *cli.Command {
	return hookCommand("await-rejoin", control.AwaitRejoin, agent.RejoinHookTimeout,
		"after etcd was started: wait until a member that rejoins is a voter again",
		`For the ExecStartPost of a unit with Type=notify. etcd says that it is ready while it is
still a learner, which refuses most requests. The wait ends early if the rejoin is held up, for
example because the other member is away.

Example, in a drop-in for etcd.service:
ExecStartPost=-/usr/bin/twok await-rejoin --data-dir /var/lib/etcd`)
}

// hookCommand is a command that etcd's unit runs, and that waits for the agent's answer.
func hookCommand(name string, call func(ctx context.Context, dataDir string) error,
	timeout time.Duration, usage, description string) *cli.Command {
	return newCommand(&hookOptions{call: call, timeout: timeout}, &cli.Command{
		Name: name, Usage: usage,
		Description: description + fmt.Sprintf(`

It waits for %.0fs at most. twok service install puts it into the unit.

Exit codes:
0  the agent has answered, or none runs
1  the agent could not be asked
2  wrong usage`, timeout.Seconds()),
	})
}

type hookOptions struct {
	call    func(ctx context.Context, dataDir string) error
	timeout time.Duration
	dataDir string
}

func (o *hookOptions) settings() setting.Set {
	return setting.Set{setting.Text(&o.dataDir, "data-dir", "etcd's data directory").Required()}
}

func (o *hookOptions) run(c *cli.Context) error {
	err := install.CallAgent(c.Context, o.dataDir, o.timeout, o.call)
	if errors.Is(err, control.ErrNoAgent) {
		_, err = fmt.Fprintln(c.App.Writer, err)
	}
	return err
}
