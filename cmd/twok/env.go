package main

import (
	"strings"

	"github.com/urfave/cli/v2"

	"twok/internal/daemon/setting"
)

// typed are the flags that a person has to type, because they override a refusal, answer a
// question, or change what the command does. A variable that was set long ago must not do that.
var typed = map[string]bool{
	"check": true, "yes": true, "accept-data-loss": true, "override-live-survivor": true,
	"rebind": true, "dry-run": true, "for": true, "reason": true, "help": true, "man": true,
	"print": true, "skip-check": true, "purge": true, "remove": true,
}

// environment lets each flag of a command be given as TWOK_ and its name. `twok arbiter serve` uses
// TWOK_SERVE_, because a server's --client-ca is not an agent's, and `twok proxy` uses TWOK_PROXY_.
// The flags in typed have no variable. Nor have the demo's flags, because its pair is independent
// of this machine's agents. A flag on the command line wins. No flag holds a secret; secrets come
// from files.
func environment(c *cli.Command) {
	if c.Name == demoName {
		return
	}
	for _, f := range c.Flags {
		name := f.Names()[0]
		if typed[name] {
			continue
		}
		vars := envVars(f)
		if vars != nil && len(*vars) == 0 {
			for _, name := range f.Names() {
				*vars = append(*vars, variable(c, name))
			}
		}
	}
}

// variable is the name of a flag of this command in the environment.
func variable(c *cli.Command, flag string) string {
	if c.Name == "arbiter" { // of twok service install
		return envName("serve-" + flag)
	}
	if c.Name == "serve" || c.Name == proxyName || c.Name == endpointsName {
		return envName(c.Name + "-" + flag)
	}
	return envName(flag)
}

func envName(flag string) string {
	return "TWOK_" + strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))
}

// envVars points to a flag's list of variables. It is nil for a type of flag that no command has.
func envVars(f cli.Flag) *[]string {
	switch f := f.(type) {
	case *setting.Setting:
		return &f.Variables
	case *cli.StringFlag:
		return &f.EnvVars
	case *cli.StringSliceFlag:
		return &f.EnvVars
	case *cli.BoolFlag:
		return &f.EnvVars
	case *cli.IntFlag:
		return &f.EnvVars
	case *cli.DurationFlag:
		return &f.EnvVars
	}
	return nil
}
