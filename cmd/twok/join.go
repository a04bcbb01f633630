package main

import (
	"context"
	"slices"

	"github.com/urfave/cli/v2"

	"twok/internal/daemon/setting"
	"twok/internal/install"
	"twok/internal/install/grow"
	"twok/internal/pair/backup"
	"twok/internal/textfile"
	"twok/internal/ui"
)

// secretOptions say where a secret comes from that a person pastes.
type secretOptions struct {
	ask  bool
	file string
}

func (o *secretOptions) flags(flag, what string) setting.Set {
	return setting.Set{
		setting.Bool(&o.ask, flag, "prompt for "+what+", or read it from standard input").Typed(),
		setting.Text(&o.file, flag+"-file", "`FILE` with "+what),
	}
}

// source is nil if the secret is not to be used.
func (o *secretOptions) source(c *cli.Context, flag, name string, isWhole func(string) bool,
) func(context.Context) (string, error) {
	switch refusal := refuseSecrets([]string{o.file}); {
	case refusal != nil: // from its variable
		return func(context.Context) (string, error) { return "", refusal }
	case o.file != "" && o.file != "-":
		return func(context.Context) (string, error) {
			text, err := textfile.Read(o.file)
			if err != nil {
				return "", ui.UsageError("--%s-file: %w", flag, err)
			}
			return text, nil
		}
	case o.ask || o.file == "-":
		return func(ctx context.Context) (string, error) {
			return ui.AskSecret(ctx, c.App.Reader, c.App.ErrWriter, name, isWhole)
		}
	}
	return nil
}

// joinOptions are those of the arbiter's join token.
type joinOptions struct{ secretOptions }

func (o *joinOptions) settings() setting.Set { return o.flags("join", "the arbiter's join token") }

func (o *joinOptions) source(c *cli.Context) func(context.Context) (string, error) {
	return o.secretOptions.source(c, "join", "join token", install.IsWholeJoinToken)
}

// refuseSecrets comes before all parsing, because an error about an argument would repeat it.
func refuseSecrets(args []string) error {
	const text = "%s is a secret, and must not be in a flag or variable"
	switch {
	case slices.ContainsFunc(args, install.HasJoinToken):
		return ui.Hint(ui.UsageError(text, "a join token"),
			"pass --join without a value and paste the token at the prompt, or use --join-file")
	case slices.ContainsFunc(args, backup.HasKey):
		return ui.Hint(ui.UsageError(text, "a backup key"),
			"pass the name of a file with the key, or /dev/stdin")
	case slices.ContainsFunc(args, grow.HasInvitation):
		return ui.Hint(ui.UsageError(text, "an invitation"),
			"pass --invitation without a value and paste it at the prompt, or use --invitation-file")
	}
	return nil
}
