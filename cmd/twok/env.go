package main

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"twok/internal/daemon/setting"
	etcdsettings "twok/internal/etcd/settings"
	"twok/internal/pair/stores"
	"twok/internal/ui"
)

// assignVariables lets each flag of a command be given as TWOK_ and its name. `twok arbiter serve`
// uses TWOK_SERVE_, because a server's --client-ca is not an agent's, and `twok proxy` uses
// TWOK_PROXY_. A typed setting has no variable. Nor have the demo's, because its pair is
// independent of this machine's agents. No flag holds a secret; secrets come from files.
func assignVariables(c *cli.Command) {
	for _, s := range setting.Of(c) {
		if s.IsTyped() || c.Name == demoName {
			continue
		}
		for _, name := range s.Names() {
			s.Variables = append(s.Variables, variable(c, name))
		}
	}
}

// variable is the name of a flag of this command in the environment.
func variable(c *cli.Command, flag string) string {
	if c.Name == "arbiter" { // of twok service install
		return envName("serve-" + flag)
	}
	if c.Usage == kubeadmWatchUsage {
		return envName("kubeadm-" + flag)
	}
	if c.Name == "serve" || c.Name == proxyName || c.Name == endpointsName || c.Name == "watch" {
		return envName(c.Name + "-" + flag)
	}
	return envName(flag)
}

func envName(flag string) string { return setting.Variable(flag) }

func storeVariables() []string { return append(stores.Variables(), stores.BackupVariables()...) }

// unquoteVariables removes blanks and quotes from the TWOK_ variables in the environment, for those
// that are no setting: the stores read theirs directly.
func unquoteVariables() error {
	for _, v := range os.Environ() {
		name, raw, _ := strings.Cut(v, "=")
		value := setting.Unquote(raw) // also the CR of a file from Windows that a shell has read
		if slices.Contains(storeVariables(), name) && strings.HasSuffix(name, "_FILE") {
			if err := setting.RefusePEM(name, value); err != nil {
				return ui.WithCode(err, ui.ExitUsage)
			}
		}
		if !strings.HasPrefix(name, envName("")) || value == raw {
			continue
		}
		if err := os.Setenv(name, value); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return nil
}

// notOurs matches the variables that Kubernetes sets for a Service whose name begins with twok, and
// those of twok's own build and tests.
var notOurs = regexp.MustCompile(`_SERVICE_(HOST|PORT)|_PORT(_\d+_[A-Z_]+)?$|^TWOK_(CACHE|ROOT|` +
	`LAB|GATE|E2E|TEST|FAILPOINTS|HARNESS|KUBERNETES|COREDNS|OLDEST|SAFETY|UPGRADE|MUTANT|` +
	`EXPERIMENT|LINKS|ROUTINE|HELM|DIST)(_|$)`)

// unknownVariables names the TWOK_ variables that no command reads, with the nearest one that this
// command reads. A mistyped TWOK_MODE would otherwise let an agent enforce without a warning.
func unknownVariables(a *cli.App, c *cli.Command, environ []string,
) (problems []etcdsettings.Problem) {
	variables := func(c *cli.Command) (names []string) {
		for _, s := range setting.Of(c) {
			names = append(names, s.Variables...)
		}
		return names
	}
	known := storeVariables()
	for _, flag := range formerServeFlags {
		known = append(known, envName(flag))
	}
	eachCommand(a.Commands, nil, func(_ []string, c *cli.Command) {
		known = append(known, variables(c)...)
	})
	candidates := append(variables(c), storeVariables()...)
	for _, v := range slices.Sorted(slices.Values(environ)) {
		name, _, _ := strings.Cut(v, "=")
		if !strings.HasPrefix(strings.ToUpper(name), envName("")) || slices.Contains(known, name) ||
			notOurs.MatchString(name) {
			continue
		}
		nearest := slices.MinFunc(candidates, func(x, y string) int {
			return editDistance(strings.ToUpper(name), x) - editDistance(strings.ToUpper(name), y)
		})
		problems = append(problems, etcdsettings.Problem{What: name + " is not a known setting, " +
			"and is ignored",
			Remedy: fmt.Sprintf("remove %s, or correct it: the nearest setting is %s", name, nearest)})
	}
	return problems
}
