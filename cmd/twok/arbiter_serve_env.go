package main

import (
	"os"
	"strings"

	"github.com/urfave/cli/v2"

	"twok/internal/daemon/setting"
	"twok/internal/ui"
)

// formerServeFlags were once read from TWOK_ and their name.
var formerServeFlags = []string{
	"listen", "dir", "cert", "key", "users-file", "tokens-file", "client-ca",
}

// complete refuses the server's former variables. A server that ignored them would let in everybody
// whom it refused before an upgrade.
func (o *serveOptions) complete(c *cli.Context, settings setting.Set) error {
	var former, renames []string
	for _, flag := range formerServeFlags {
		if s := settings.Named(flag); os.Getenv(envName(flag)) != "" && (!s.IsSet() || s.Text() == "") {
			former = append(former, envName(flag))
			renames = append(renames, envName(flag)+" to "+variable(c.Command, flag))
		}
	}
	if len(former) == 0 {
		return nil
	}
	return ui.Hint(ui.UsageError("the server does not read %s", strings.Join(former, ", ")),
		"rename "+strings.Join(renames, ", ")+", or unset a variable that is meant for an agent")
}
