package main

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"twok/internal/daemon"
)

// values are the settings of a command: a *cli.Context, or daemon.Values.
type values interface {
	IsSet(name string) bool
	String(name string) string
	Bool(name string) bool
	Duration(name string) time.Duration
}

// frame connects a long-running command's flags to package daemon.
type frame struct {
	atStart  []string // the settings that need a restart
	example  string   // the name of a setting, for a hint
	settings *daemon.Settings
}

// The flags of the frame are the same in each long-running command.

func healthListenFlag() cli.Flag {
	return &cli.StringFlag{Name: "health-listen", DefaultText: "none",
		Usage: "`HOST:PORT` of the health endpoint"}
}

func settingsDirFlag() cli.Flag {
	return &cli.StringFlag{Name: "config-dir", DefaultText: "none",
		Usage: "`DIR` with a file for each setting, named as its flag; flags win"}
}

func logLevelFlag() cli.Flag {
	return &cli.StringFlag{Name: "log-level", Usage: "debug, info, warn or error", Value: "info"}
}

// before reads --config-dir, and gives the command those settings as if they had been typed.
func (f *frame) before(c *cli.Context) (err error) {
	var options []daemon.Option
	for _, flag := range c.Command.Flags {
		options = append(options, f.option(c, flag))
	}
	f.settings, err = daemon.Load("twok "+c.Command.Name, options)
	for _, o := range options {
		if err == nil && !o.Given && f.settings.Values().IsSet(o.Name) {
			err = c.Set(o.Name, f.settings.Values().String(o.Name))
		}
	}
	return hint(withCode(err, exitUsage), fmt.Sprintf("each file in --config-dir is named "+
		"as a flag of twok %s, such as %s, and holds its value", c.Command.Name, f.example))
}

func (f *frame) option(c *cli.Context, flag cli.Flag) daemon.Option {
	name := flag.Names()[0]
	o := daemon.Option{Name: name, Value: c.String(name), Given: c.IsSet(name),
		AtStart: slices.Contains(f.atStart, name), NoFile: typed[name] || name == "json"}
	o.Tidy = func(value string) (string, error) { return tidy(flag, value) }
	switch flag.(type) {
	case *cli.StringSliceFlag:
		o.Kind, o.Value = daemon.List, strings.Join(c.StringSlice(name), ",")
	case *cli.BoolFlag:
		o.Kind = daemon.Bool
	case *cli.IntFlag:
		o.Kind = daemon.Int
	case *cli.DurationFlag:
		o.Kind = daemon.Duration
	}
	return o
}

// log makes the command's log.
func (f *frame) log() (*daemon.Log, error) {
	log, err := daemon.NewLog(f.settings.Values())
	return log, withCode(err, exitUsage)
}

// run runs the command until a signal ends it.
func (f *frame) run(c *cli.Context, cfg daemon.Config) error {
	cfg.Settings = f.settings
	err := daemon.Run(c.Context, cfg)
	if errors.As(err, new(daemon.ListenError)) {
		return hint(err, "--health-listen needs a free port")
	}
	return err
}

// configDirFlag names the directory with the agent's settings; see agentSettings.
func configDirFlag() cli.Flag {
	return &cli.StringFlag{Name: "config-dir", DefaultText: "none",
		Usage: "`DIR` of the agent's settings; flags win"}
}

// agentSettings sets those flags of a command that have a file in the agent's --config-dir.
func agentSettings(c *cli.Context) error {
	dir := c.String("config-dir")
	if dir == "" {
		return nil
	}
	files, err := daemon.ReadDir(dir)
	if err != nil {
		return withCode(err, exitUsage)
	}
	for _, f := range c.Command.Flags {
		if b, ok := f.(*cli.BoolFlag); ok && typed[b.Name] {
			continue // no file confirms anything
		}
		for _, name := range f.Names() {
			if value, ok := files[name]; ok && !c.IsSet(name) {
				tidied, err := tidy(f, value)
				if err == nil {
					err = c.Set(name, tidied)
				}
				if err != nil {
					return usageError("the setting %s is %q: %v", name, value, err)
				}
			}
		}
	}
	return nil
}
