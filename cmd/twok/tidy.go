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

// tidy turns a value as people type and save it into the form that the flag takes. The command
// line, the environment and --config-dir all pass through here.
func tidy(f cli.Flag, value string) (string, error) {
	word := setting.Unquote(value)
	switch f.(type) {
	case *setting.Setting:
		return value, nil
	case *cli.DurationFlag:
		d, err := setting.ParseDuration(word)
		return d.String(), err
	case *cli.IntFlag:
		return word, nil
	case *cli.BoolFlag:
		word = strings.ToLower(word)
		if is, known := map[string]bool{"yes": true, "on": true, "no": false, "off": false}[word]; known {
			return fmt.Sprint(is), nil
		}
		return word, nil
	}
	switch f.Names()[0] {
	case "mode", "log-level", "on-stop", "on-loss":
		return strings.ToLower(word), nil
	case "arbiter", "old-arbiter":
		return stores.Tidy(word), nil
	case "client-url", "peer-url", "endpoints":
		return setting.EtcdURLs(word), nil
	case "agents", "health-listen":
		return setting.HealthAddresses(word), nil
	}
	return value, nil
}

// tidyInput tidies the flags of a command line that flagsFirst has ordered, and the command's
// variables in the environment.
func tidyInput(a *cli.App, args []string) ([]string, error) {
	c, n := descend(a, args[1:])
	args = slices.Clone(args)
	for i := 1 + n; i < len(args) && args[i] != "--" && !c.SkipFlagParsing; i++ {
		name, value, joined := strings.Cut(args[i], "=")
		f := flagNamed(c, strings.TrimLeft(name, "-"))
		prefix := name + "="
		if !joined && wantsValue(c, name) && i+1 < len(args) {
			i++
			prefix, value = "", args[i]
		} else if !joined || f == nil {
			continue
		}
		tidied, err := tidy(f, value)
		if err != nil {
			return nil, ui.UsageError("%s is %q: %v", name, value, err)
		}
		warnOfPassword(a, name, value, tidied)
		args[i] = prefix + tidied
	}
	return args, tidyEnvironment(a, c)
}

func tidyEnvironment(a *cli.App, c *cli.Command) error {
	for _, v := range os.Environ() {
		name, raw, _ := strings.Cut(v, "=")
		if !strings.HasPrefix(name, envName("")) {
			continue
		}
		value := setting.Unquote(raw) // also the CR of a file from Windows that a shell has read
		for _, f := range c.Flags {
			if vars := envVars(f); vars == nil || !slices.Contains(*vars, name) || value == "" {
				continue
			}
			tidied, err := tidy(f, value)
			if err != nil {
				return ui.UsageError("%s is %q: %v", name, value, err)
			}
			warnOfPassword(a, name, value, tidied)
			value = tidied
		}
		if value != raw {
			if err := os.Setenv(name, value); err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
		}
	}
	return nil
}

func warnOfPassword(a *cli.App, name, value, tidied string) {
	if strings.Contains(value, "@") && !strings.Contains(tidied, "@") {
		fmt.Fprintf(a.ErrWriter, "twok: warning: the user and password in %s are not used; "+
			"etcd knows twok by its client certificate\n", name)
	}
}

// notOurs matches the variables that Kubernetes sets for a Service whose name begins with twok, and
// those of twok's own build and tests.
var notOurs = regexp.MustCompile(`_SERVICE_(HOST|PORT)|_PORT(_\d+_[A-Z_]+)?$|^TWOK_(CACHE|ROOT|` +
	`LAB|GATE|E2E|TEST|FAILPOINTS|HARNESS|KUBERNETES|COREDNS|OLDEST|SAFETY|UPGRADE|MUTANT|` +
	`EXPERIMENT)(_|$)`)

// unknownVariables names the TWOK_ variables that no command reads, with the nearest one that this
// command reads. A mistyped TWOK_MODE would otherwise let an agent enforce without a word.
func unknownVariables(a *cli.App, c *cli.Command, environ []string,
) (doubts []etcdsettings.Problem) {
	variables := func(c *cli.Command) (names []string) {
		for _, f := range c.Flags {
			if vars := envVars(f); vars != nil {
				names = append(names, *vars...)
			}
		}
		return names
	}
	known := stores.Variables()
	for _, flag := range formerServeFlags {
		known = append(known, envName(flag))
	}
	eachCommand(a.Commands, nil, func(_ []string, c *cli.Command) {
		known = append(known, variables(c)...)
	})
	near := append(variables(c), stores.Variables()...)
	for _, v := range slices.Sorted(slices.Values(environ)) {
		name, _, _ := strings.Cut(v, "=")
		if !strings.HasPrefix(strings.ToUpper(name), envName("")) || slices.Contains(known, name) ||
			notOurs.MatchString(name) {
			continue
		}
		nearest := slices.MinFunc(near, func(x, y string) int {
			return mistakes(strings.ToUpper(name), x) - mistakes(strings.ToUpper(name), y)
		})
		doubts = append(doubts, etcdsettings.Problem{What: name + " is no setting, and is ignored",
			Remedy: fmt.Sprintf("remove %s, or correct it: the nearest setting is %s", name, nearest)})
	}
	return doubts
}
