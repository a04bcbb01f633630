package main

import (
	"github.com/urfave/cli/v2"

	"twok/internal/daemon/setting"
	"twok/internal/ui"
)

// configDirFlag names the directory with the agent's settings; see readConfigDir.
func configDirFlag() cli.Flag {
	return &cli.StringFlag{Name: "config-dir", DefaultText: "none",
		Usage: "`DIR` of the agent's settings; flags win"}
}

// readConfigDir sets those flags of a command that have a file in the agent's --config-dir.
func readConfigDir(c *cli.Context) error {
	dir := c.String("config-dir")
	if dir == "" {
		return nil
	}
	files, err := setting.ReadDir(dir)
	if err != nil {
		return ui.WithCode(err, ui.ExitUsage)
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
					return ui.UsageError("the setting %s is %q: %v", name, value, err)
				}
			}
		}
	}
	return nil
}
