package main

import (
	"context"
	"slices"

	"github.com/urfave/cli/v2"

	"twok/internal/daemon/setting"
	"twok/internal/install"
	"twok/internal/textfile"
	"twok/internal/ui"
)

// joinOptions say where the arbiter's join token comes from.
type joinOptions struct {
	ask  bool
	file string
}

func (o *joinOptions) settings() setting.Set {
	return setting.Set{
		setting.Bool(&o.ask, "join",
			"prompt for the arbiter's join token, or read it from standard input").Typed(),
		setting.Text(&o.file, "join-file", "`FILE` with the arbiter's join token"),
	}
}

// source is nil if no token is to be used.
func (o *joinOptions) source(c *cli.Context) func(context.Context) (string, error) {
	switch {
	case install.HasJoinToken(o.file): // from its variable
		return func(context.Context) (string, error) { return "", refuseJoinToken([]string{o.file}) }
	case o.file != "" && o.file != "-":
		return func(context.Context) (string, error) {
			text, err := textfile.Read(o.file)
			if err != nil {
				return "", ui.UsageError("--join-file: %w", err)
			}
			return text, nil
		}
	case o.ask || o.file == "-":
		return func(ctx context.Context) (string, error) {
			return ui.AskSecret(ctx, c.App.Reader, c.App.ErrWriter, "join token",
				install.IsWholeJoinToken)
		}
	}
	return nil
}

// refuseJoinToken comes before all parsing, because an error about an argument would repeat it.
func refuseJoinToken(args []string) error {
	if !slices.ContainsFunc(args, install.HasJoinToken) {
		return nil
	}
	return ui.Hint(ui.UsageError("a join token is a secret, and must not be in a flag or variable"),
		"pass --join without a value and paste the token at the prompt, or use --join-file")
}
