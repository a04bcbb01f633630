package daemon

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"twok/internal/daemon/setting"
	"twok/internal/ui"
)

// Command describes a long-running command with the configuration C and the status S.
type Command[C any, S Status[S]] struct {
	// Defaults returns the configuration that the settings change.
	Defaults func() C
	// Settings declares the command's own settings, bound to the fields of a configuration.
	Settings func(*C) setting.Set
	// New checks a configuration, and makes the daemon.
	New func(context.Context, C, Process) (Daemon[C, S], error)
	// Tasks run once in place of the daemon. The first one is --check.
	Tasks []Task[C]
	// JSONUsage is the help of --json.
	JSONUsage string
}

// Task is something that a command does once, when the flag with its name is given.
type Task[C any] struct {
	Name, Usage string
	Run         func(context.Context, C, Process) (Report, error)
}

// options are the settings of the frame itself.
type options struct {
	healthListen string
	configDir    string
	logLevel     zapcore.Level
	json         bool
	tasks        []bool // as Command.Tasks
}

// loaded is a configuration with the settings that are bound to it.
type loaded[C any] struct {
	options
	config   C
	settings setting.Set
	// overridden holds the files that have no effect, each with the flag or variable that wins.
	overridden map[string]string
}

// declare returns a configuration with its defaults.
func (c Command[C, S]) declare() *loaded[C] {
	l := &loaded[C]{config: c.Defaults()}
	l.tasks = make([]bool, len(c.Tasks))
	l.settings = append(c.Settings(&l.config),
		setting.Text(&l.healthListen, "health-listen", "`HOST:PORT` of the health endpoint").
			Default("none").Normalize(setting.HealthAddresses).AtStart(),
		setting.Text(&l.configDir, "config-dir",
			"`DIR` with one file per setting, named after its flag; flags take precedence").Default("none"))
	for i, t := range c.Tasks {
		l.settings = append(l.settings, setting.Bool(&l.tasks[i], t.Name, t.Usage).Typed())
	}
	l.settings = append(l.settings,
		setting.Bool(&l.json, "json", c.JSONUsage),
		setting.Parsed(&l.logLevel, "log-level", "debug, info, warn or error",
			parseLevel, zapcore.Level.String))
	return l
}

// load returns what the flags and variables in given make together with the files of --config-dir.
func (c Command[C, S]) load(name string, given *loaded[C]) (*loaded[C], error) {
	l := c.declare()
	if err := l.settings.Repeat(given.settings); err != nil || l.configDir == "" {
		return l, err
	}
	files, err := setting.ReadDir(l.configDir)
	if err != nil {
		return nil, err
	}
	l.overridden = map[string]string{}
	for _, file := range slices.Sorted(maps.Keys(files)) {
		switch s := l.settings.Named(file); {
		case s == nil, s.IsTyped(), file == "config-dir", file == "json":
			return nil, fmt.Errorf("the file %s is not a setting of twok %s", file, name)
		case s.IsSet():
			l.overridden[file] = s.Origin()
		}
	}
	return l, l.settings.OfferFiles(files)
}

// Bind gives a command of package cli its flags and its action. The caller sets the variables, and
// loads them and the flags before the action runs (setting.Set.Load).
func (c Command[C, S]) Bind(cmd *cli.Command) *cli.Command {
	given := c.declare()
	cmd.Flags = given.settings.Flags()
	cmd.Action = func(ctx *cli.Context) error {
		l, err := c.load(cmd.Name, given)
		if err != nil {
			return ui.Hint(ui.WithCode(err, ui.ExitUsage), fmt.Sprintf("each file in --config-dir must be "+
				"named after a flag of twok %s, such as log-level, and contain its value", cmd.Name))
		}
		if err := CheckUsage(ctx, l.settings); err != nil {
			return err
		}
		p := Process{Log: zap.NewNop(), Stdout: ctx.App.Writer, Stderr: ctx.App.ErrWriter,
			Args: ctx.Args().Slice(), HealthListen: l.healthListen, JSON: l.json}
		task, err := c.chosenTask(l)
		if err != nil {
			return err
		}
		if task != nil {
			return runTask(ctx.Context, task, l.config, p)
		}
		return c.run(ctx.Context, l, p, func() (*loaded[C], error) { return c.load(cmd.Name, given) })
	}
	return cmd
}

// chosenTask returns nil if the daemon is to run.
func (c Command[C, S]) chosenTask(l *loaded[C]) (chosen *Task[C], _ error) {
	var flags []string
	for i, t := range c.Tasks {
		flags = append(flags, "--"+t.Name)
		switch {
		case l.tasks[i] && chosen != nil:
			return nil, ui.UsageError("--%s cannot be used with --%s", t.Name, chosen.Name)
		case l.tasks[i]:
			chosen = &t
		}
	}
	// The variable may be meant for the other commands of this machine.
	if chosen == nil && l.json && l.settings.Named("json").Origin() == "--json" {
		return nil, ui.UsageError("--json requires %s", strings.Join(flags, " or "))
	}
	return chosen, nil
}

func runTask[C any](ctx context.Context, t *Task[C], cfg C, p Process) error {
	report, err := t.Run(ctx, cfg, p)
	if err != nil {
		return err
	}
	if p.JSON {
		err = ui.PrintJSON(p.Stdout, report)
	} else {
		err = report.Show(p.Stdout)
	}
	return cmp.Or(err, report.Err())
}
