package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"

	"github.com/urfave/cli/v2"

	"twok/internal/daemon/setting"
	"twok/internal/release"
	"twok/internal/ui"
)

func main() {
	os.Exit(run(context.Background(), os.Args, os.Stdout, os.Stderr))
}

// run is main without the process: arguments in, exit code out. Each command
// takes its writers from cli.Context.App, ends with its context and returns
// an error instead of exiting; the error is printed here and nowhere else.
func run(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	a := app()
	a.Writer, a.ErrWriter = stdout, stderr
	args, err := flagsFirst(a, args)
	if err == nil {
		args, err = tidyInput(a, args)
	}
	if err == nil {
		err = a.RunContext(ctx, args)
	}
	return ui.Report(stderr, err)
}

// app is the whole command line. To add a command, add it to the list.
func app() *cli.App {
	a := &cli.App{
		Name:    "twok",
		Usage:   "keep etcd and Kubernetes working when a site is lost or the network partitions",
		Version: release.Version,
		Description: `Each command's --help lists its exit codes: 0 is success, 2 wrong usage, and 1 an
error without a code of its own. With --json a result, good or bad, is one JSON value on stdout.
Without a result, the error and a hint go to stderr. Flags may come before or after arguments.
Most flags have a variable, which the help shows: --data-dir is TWOK_DATA_DIR.`,
		Commands: []*cli.Command{
			agentCommand(),
			arbiterCommand(),
			demoCommand(),
			operatesPair(drainCommand()),
			operatesPair(undrainCommand()),
			handOverCommand(),
			announceStartCommand(),
			awaitRejoinCommand(),
			endpointsCommand(),
			installCommand(),
			leaderCommand(),
			operatesPair(lostWritesCommand()),
			proxyCommand(),
			serviceCommand(),
			operatesPair(statusCommand()),
			operatesPair(pauseCommand()),
			operatesPair(resumeCommand()),
			walCommand(),
			versionCommand(),
			completionCommand(),
			helpCommand(),
		},
		// cli leaves --help out where there is a command of that name.
		Flags: []cli.Flag{cli.HelpFlag},
		// run prints the error and chooses the exit code.
		ExitErrHandler: func(*cli.Context, error) {},
		OnUsageError:   onUsageError,
		Action:         groupAction,
		// cli would add its "help" to every command, where it hides an argument of that name.
		HideHelpCommand: true,
	}
	prepare(a.Commands)
	checksInstalled(a.Command("agent"))
	return a
}

// prepare gives every command the house rules: usage errors are errors like
// all others, a group called without a known command says so, and a missing
// flag prints no help on stdout, where a program may expect JSON.
func prepare(commands []*cli.Command) {
	for _, c := range commands {
		c.HideHelpCommand = true
		if c.OnUsageError == nil {
			c.OnUsageError = onUsageError
		}
		loadSettings(c)
		if len(c.Subcommands) > 0 && c.Action == nil {
			c.Action = groupAction
		}
		environment(c)
		checkUsage(c)
		cancelOnSignal(c)
		prepare(c.Subcommands)
	}
}

// loadSettings makes a command parse its flags and variables before anything else.
func loadSettings(c *cli.Command) {
	settings, before := setting.Of(c), c.Before
	if before == nil && len(settings) == 0 {
		before = readConfigDir
	}
	c.Before = func(ctx *cli.Context) error {
		if err := settings.Load(os.LookupEnv); err != nil {
			return ui.WithCode(err, ui.ExitUsage)
		}
		for _, origin := range settings.DroppedLogins() {
			fmt.Fprintf(ctx.App.ErrWriter, "twok: warning: the user and password in %s are not used; "+
				"etcd knows twok by its client certificate\n", origin)
		}
		if before == nil {
			return nil
		}
		return before(ctx)
	}
}

// checkUsage makes a command refuse three mistakes: a missing required flag, for which cli would
// print the whole help; an argument where none is taken; and a --timeout that is not positive,
// which would look like a store that does not answer.
func checkUsage(c *cli.Command) {
	action := c.Action
	if action == nil || len(c.Subcommands) > 0 {
		return
	}
	var required []string
	timeout := false
	for _, f := range c.Flags {
		_, isDuration := f.(*cli.DurationFlag)
		timeout = timeout || isDuration && f.Names()[0] == "timeout"
		if s, ok := f.(*cli.StringFlag); ok && s.Required {
			s.Required = false
			s.Usage += " (required)"
			required = append(required, s.Name)
		}
	}
	c.Action = func(ctx *cli.Context) error {
		for _, name := range required {
			if ctx.String(name) == "" {
				what := fmt.Sprintf("see `%s --help`", c.HelpName)
				if ctx.NArg() == 1 && strings.Contains(ctx.Args().First(), "://") {
					what = fmt.Sprintf("a URL goes after its flag: --%s %s", name, ctx.Args().First())
				}
				return ui.Hint(ui.UsageError("%s needs --%s", c.HelpName, name), what)
			}
		}
		if ctx.NArg() > 0 && c.ArgsUsage == "" {
			return ui.UsageError("%s takes no argument, got %q", c.HelpName, ctx.Args().First())
		}
		if d := ctx.Duration("timeout"); timeout && d <= 0 {
			return ui.UsageError("--timeout is %v: it must be positive", d)
		}
		return action(ctx)
	}
}

// cancelOnSignal cancels a command's context at the first SIGINT or SIGTERM. The second signal ends
// the program. The agent handles signals itself. Commands that only read or copy files use no
// context, so the first signal ends them.
func cancelOnSignal(c *cli.Command) {
	if c.Action != nil && !slices.Contains([]string{"agent", "inspect", "install"}, c.Name) {
		c.Action = interruptible(c.Action)
	}
}

func interruptible(action cli.ActionFunc) cli.ActionFunc {
	return func(ctx *cli.Context) error {
		signals, stop := signal.NotifyContext(ctx.Context, syscall.SIGINT, syscall.SIGTERM)
		defer stop()
		context.AfterFunc(signals, stop)
		ctx.Context = signals
		err := action(ctx)
		canceled := errors.Is(err, context.Canceled) || errors.Is(err, context.Cause(signals))
		if signals.Err() != nil && canceled {
			return ui.WithCode(errors.New("interrupted"), ui.ExitInterrupted)
		}
		return err
	}
}

// groupAction runs for a command that only has commands below it.
func groupAction(c *cli.Context) error {
	switch {
	case c.NArg() == 0 && c.Command.Name == c.App.Name:
		return cli.ShowAppHelp(c)
	case c.NArg() == 0:
		return cli.ShowSubcommandHelp(c)
	}
	return noCommand(c.App, c.Command.HelpName, c.Command.Subcommands, c.Args().First())
}
