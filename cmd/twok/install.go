package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/urfave/cli/v2"

	"twok/internal/ui"
)

func installCommand() *cli.Command {
	return &cli.Command{
		Name:      "install",
		Usage:     "copy this program to a file, for containers that have no cp",
		ArgsUsage: "FILE",
		Description: `An init container of twok's image puts the program into a volume, and the container
of etcd's own image runs it from there:

   twok install /twok/twok

A file that is there is replaced as a whole.`,
		Action: func(c *cli.Context) error {
			if c.NArg() != 1 {
				return ui.Hint(ui.UsageError("twok install needs one FILE, got %d arguments", c.NArg()),
					"twok install /twok/twok")
			}
			if err := install(c.Args().First()); err != nil {
				return fmt.Errorf("install: %w", err)
			}
			return nil
		},
	}
}

func install(path string) error {
	from, err := os.Open("/proc/self/exe")
	if err != nil {
		return err
	}
	defer from.Close()
	to, err := os.CreateTemp(filepath.Dir(path), "."+filepath.Base(path)+"-")
	if err != nil {
		return err
	}
	_, err = io.Copy(to, from)
	err = errors.Join(err, to.Chmod(0o755), to.Close())
	if err == nil {
		err = os.Rename(to.Name(), path)
	}
	if err != nil {
		return errors.Join(err, os.Remove(to.Name()))
	}
	return nil
}
