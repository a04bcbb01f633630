package daemon

import (
	"fmt"
	"strings"

	"github.com/urfave/cli/v2"

	"twok/internal/daemon/setting"
	"twok/internal/ui"
)

// MissingFlag is the error for a required setting that was not given.
type MissingFlag struct{ Command, Name string }

func (e MissingFlag) Error() string { return fmt.Sprintf("%s needs --%s", e.Command, e.Name) }

// CheckUsage refuses a required setting that is missing, and an argument where none is taken.
func CheckUsage(c *cli.Context, settings setting.Set) error {
	command := c.Command.HelpName
	for _, s := range settings {
		if !s.IsMissing() {
			continue
		}
		remedy := fmt.Sprintf("see `%s --help`", command)
		if c.NArg() == 1 && strings.Contains(c.Args().First(), "://") {
			remedy = fmt.Sprintf("a URL goes after its flag: --%s %s", s.Name, c.Args().First())
		}
		return ui.Hint(ui.WithCode(MissingFlag{command, s.Name}, ui.ExitUsage), remedy)
	}
	if c.NArg() > 0 && c.Command.ArgsUsage == "" {
		return ui.UsageError("%s takes no argument, got %q", command, c.Args().First())
	}
	return nil
}
