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
		Usage:     "copy the twok binary to a file, for containers that have no cp",
		ArgsUsage: "FILE",
		Description: `Run this command in an init container with the twok image to copy the binary into a
shared volume. The etcd container can then run it from there:

   twok install /twok/twok

An existing file is replaced atomically.`,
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
