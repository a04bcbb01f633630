package systemd

import (
	"context"
	"io"
	"strings"
)

// A command is a step of a plan. It is printed as what a person would type for it.
type command struct {
	text string
	run  func(context.Context, io.Writer) error
}

func systemctlCommand(args ...string) command {
	return command{"systemctl " + strings.Join(args, " ") + "\n",
		func(ctx context.Context, log io.Writer) error { return systemctl(ctx, log, args...) }}
}

func removeCommand(paths []string) command {
	c := command{run: func(_ context.Context, log io.Writer) error { return removeFiles(log, paths) }}
	for _, path := range paths {
		c.text += "rm -f " + path + "\n"
	}
	return c
}

type commands []command

func (all commands) String() (text string) {
	for _, c := range all {
		text += c.text
	}
	return text
}

// run goes on after an interruption, which could leave the machine without its etcd.
func (all commands) run(ctx context.Context, log io.Writer) error {
	for _, c := range all {
		if err := c.run(context.WithoutCancel(ctx), log); err != nil {
			return err
		}
	}
	return nil
}
