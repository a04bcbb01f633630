package main

import (
	"fmt"

	"github.com/urfave/cli/v2"

	"twok/internal/install"
	"twok/internal/ui"
)

func installCommand() *cli.Command {
	return newCommand(noOptions(copyProgram), &cli.Command{
		Name:      "install",
		Usage:     "copy this program to a file, for containers that have no cp",
		ArgsUsage: "FILE",
		Description: `An init container of twok's image puts the program into a volume, and the container
of etcd's own image runs it from there:

   twok install /twok/twok

A file that is there is replaced as a whole.`,
	})
}

func copyProgram(c *cli.Context) error {
	if c.NArg() != 1 {
		return ui.Hint(ui.UsageError("twok install needs one FILE, got %d arguments", c.NArg()),
			"twok install /twok/twok")
	}
	if err := install.CopyProgram(c.Args().First()); err != nil {
		return fmt.Errorf("install: %w", err)
	}
	return nil
}
