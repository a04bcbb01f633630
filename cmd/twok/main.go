package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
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
	a.Writer = stdout
	a.ErrWriter = stderr
	report := ui.Reporter()
	if err := refuseSecrets(args); err != nil {
		return report(stderr, err)
	}
	args, err := flagsFirst(a, args)
	if err == nil {
		err = unquoteVariables()
	}
	if err == nil {
		err = a.RunContext(ctx, args)
	}
	return report(stderr, err)
}

// app is the whole command line. To add a command, add it to the list.
func app() *cli.App {
	a := &cli.App{
		Name:    "twok",
		Usage:   "keep etcd and Kubernetes working when a site is lost or the network partitions",
		Version: release.Version,
		Description: `Each command's --help lists its exit codes: 0 means success, 2 a usage error, and 1
any error without a more specific code. With --json, the result is printed to stdout as one JSON
value, even if it reports a failure. If there is no result, the error and a hint go to stderr.
Flags can come before or after arguments. Most flags have an environment variable, shown in the
help: for example, TWOK_DATA_DIR sets --data-dir.`,
		Commands: []*cli.Command{
			agentCommand(),
			arbiterCommand(),
			checkCommand(),
			backupCommand(),
			demoCommand(),
			drainCommand(),
			undrainCommand(),
			handOverCommand(),
			allowStartCommand(),
			announceStartCommand(),
			awaitRejoinCommand(),
			endpointsCommand(),
			installCommand(),
			kubeadmCommand(),
			leaderCommand(),
			lostWritesCommand(),
			pairCommand(),
			notifyCommand(),
			proxyCommand(),
			serviceCommand(),
			statusCommand(),
			pauseCommand(),
			resumeCommand(),
			restoreCommand(),
			walCommand(),
			watchCommand(),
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
	addInstalledCheck(a.Command("agent"))
	return a
}

// prepare gives every command what all have in common: its variables, its
// reaction to signals, and usage errors that are errors like all others and
// print no help on stdout, where a program may expect JSON.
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
		assignVariables(c)
		cancelOnSignal(c)
		prepare(c.Subcommands)
	}
}

// loadSettings makes a command parse its flags and variables before anything else.
func loadSettings(c *cli.Command) {
	settings := setting.Of(c)
	before := c.Before
	c.Before = func(ctx *cli.Context) error {
		if err := settings.Load(os.LookupEnv); err != nil {
			return ui.WithCode(err, ui.ExitUsage)
		}
		for _, origin := range settings.DroppedLogins() {
			fmt.Fprintf(ctx.App.ErrWriter, "twok: warning: the user and password in %s are not used; "+
				"pass --client-cert, or --user and --password-file\n", origin)
		}
		if before == nil {
			return nil
		}
		return before(ctx)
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
		if wasInterrupted(signals, err) {
			return errInterrupted
		}
		return err
	}
}

var errInterrupted = ui.WithCode(errors.New("interrupted"), ui.ExitInterrupted)

// wasInterrupted says whether err comes from the end of ctx.
func wasInterrupted(ctx context.Context, err error) bool {
	return ctx.Err() != nil && (errors.Is(err, context.Canceled) || errors.Is(err, context.Cause(ctx)))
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
