package main

import (
	"fmt"
	"os"
	"strings"

	"github.com/urfave/cli/v2"

	"twok/internal/daemon/setting"
	"twok/internal/ui"
)

// formerServeFlags were once read from TWOK_ and their name. The CA comes after the certificate,
// because it is taken only with one.
var formerServeFlags = []string{
	"listen", "dir", "cert", "key", "users-file", "tokens-file", "json", "client-ca",
}

// complete gives the server's settings the values of their former variables. A server that ignored
// them would let in everybody whom it refused before an upgrade. For the same reason an empty flag
// or new variable does not hide a former one.
func (o *serveOptions) complete(c *cli.Context, settings setting.Set) error {
	for _, flag := range formerServeFlags {
		s := settings.Named(flag)
		former := envName(flag)
		current := variable(c.Command, flag)
		value := os.Getenv(former)
		if value == "" {
			continue
		}
		if given := s.Text(); s.IsSet() && given != "" {
			if given != value && flag != "client-ca" && flag != "json" { // those have other readers
				fmt.Fprintf(c.App.ErrWriter, "twok: warning: %s is not used, because --%s or %s is set\n",
					former, flag, current)
			}
			continue
		}
		if flag == "client-ca" {
			if reason := o.whyAgentsCA(); reason != "" {
				err := ui.UsageError("%s may be meant for this server or for an agent: %s", former, reason)
				return ui.Hint(err,
					"set "+current+" to the CA of this server's clients; "+
						"if they have no certificates, remove "+former+" from the server's environment")
			}
		}
		if err := s.Override(former, value); err != nil {
			return ui.Hint(ui.WithCode(err, ui.ExitUsage), "see `twok arbiter serve --help`")
		}
		fmt.Fprintf(c.App.ErrWriter, "twok: warning: %s is used for --%s; rename it to %s\n",
			former, flag, current)
	}
	return nil
}

// whyAgentsCA says why TWOK_CLIENT_CA may be the CA of etcd's client ports. It is empty if the
// environment can only be that of a server with the former names.
func (o *serveOptions) whyAgentsCA() string {
	for _, f := range agentCommand().Flags {
		name := f.Names()[0]
		if name != "client-ca" && name != "json" && os.Getenv(envName(name)) != "" {
			return "the agent's " + envName(name) + " is set too"
		}
	}
	for _, v := range os.Environ() {
		if name, value, _ := strings.Cut(v, "="); strings.HasPrefix(name, "TWOK_SERVE_") && value != "" {
			return "the server has " + name + ", but no TWOK_SERVE_CLIENT_CA"
		}
	}
	if o.cert == "" {
		return "the server has no certificate of its own"
	}
	return ""
}
