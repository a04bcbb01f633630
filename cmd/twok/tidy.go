package main

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"twok/internal/daemon"
	"twok/internal/inherit"
	"twok/internal/stores"
)

// tidy turns a value as people type and save it into the form that the flag takes. The command
// line, the environment and --config-dir all pass through here.
func tidy(f cli.Flag, value string) (string, error) {
	word := unquoted(value)
	switch f.(type) {
	case *cli.DurationFlag:
		d, err := daemon.ParseDuration(word)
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
		return eachURL(word, func(url string) string { return url }), nil
	case "agents", "health-listen":
		return eachURL(word, func(url string) string {
			return strings.TrimSuffix(strings.TrimPrefix(url, "http://"), "/health")
		}), nil
	}
	return value, nil
}

// unquoted removes blanks, and the quotes that `docker --env-file` and files of settings keep.
func unquoted(text string) string {
	text = strings.TrimSpace(text)
	if n := len(text); n >= 2 && text[0] == text[n-1] && strings.Contains(`"'`, text[:1]) {
		return text[1 : n-1]
	}
	return text
}

var schemes = regexp.MustCompile(`(?i)https?://`)

// eachURL tidies a list of etcd's or agents' addresses, and gives each to f. It drops a user and a
// password, which neither takes from a URL, so that nothing can print them.
func eachURL(list string, f func(string) string) string {
	if strings.HasPrefix(list, "unix") { // @ begins the name of an abstract socket
		return list
	}
	parts := strings.Split(schemes.ReplaceAllStringFunc(list, strings.ToLower), "://")
	for i, part := range parts {
		parts[i] = part[strings.LastIndex(part, "@")+1:]
	}
	urls := strings.Fields(strings.ReplaceAll(strings.Join(parts, "://"), ",", " "))
	for i, url := range urls {
		urls[i] = f(strings.TrimRight(url, "/"))
	}
	return strings.Join(urls, ",")
}

// tidyInput tidies the flags of a command line that flagsFirst has ordered, and the command's
// variables in the environment.
func tidyInput(a *cli.App, args []string) ([]string, error) {
	c, n := descend(a, args[1:])
	args, servers := slices.Clone(args), 0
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
		if f.Names()[0] == "servers" { // the last one would win, and leave a proxy without failover
			if servers++; servers > 1 {
				return nil, usageError("%s is given twice: give one list, with commas", name)
			}
		}
		tidied, err := tidy(f, value)
		if err != nil {
			return nil, usageError("%s is %q: %v", name, value, err)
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
		value := unquoted(raw) // also the CR of a file from Windows that a shell has read
		for _, f := range c.Flags {
			if vars := envVars(f); vars == nil || !slices.Contains(*vars, name) || value == "" {
				continue
			}
			tidied, err := tidy(f, value)
			if err != nil {
				return usageError("%s is %q: %v", name, value, err)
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
func unknownVariables(a *cli.App, c *cli.Command, environ []string) (doubts []inherit.Problem) {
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
		doubts = append(doubts, inherit.Problem{What: name + " is no setting, and is ignored",
			Remedy: fmt.Sprintf("remove %s, or correct it: the nearest setting is %s", name, nearest)})
	}
	return doubts
}
