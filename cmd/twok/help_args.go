package main

import (
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"twok/internal/ui"
)

// flagsFirst moves a command's flags before its arguments, because cli reads flags only up to the
// first argument. What stands behind "--" stays an argument.
func flagsFirst(a *cli.App, args []string) ([]string, error) {
	c, n := descend(a, args[1:])
	head, rest := args[:1+n], args[1+n:]
	if len(c.Subcommands) > 0 {
		return groupArgs(head, rest), nil
	}
	if c.SkipFlagParsing {
		return args, nil
	}
	var flags, arguments []string
	for ; len(rest) > 0 && rest[0] != "--"; rest = rest[1:] {
		switch word := rest[0]; {
		case isHelp(word) && c.Name == "help":
			return slices.Concat(head, []string{"help"}), nil
		case isHelp(word):
			return slices.Concat(head, flags, rest[:1]), nil
		case isFlag(word) && !strings.Contains(word, "=") &&
			flagNamed(c, strings.TrimLeft(word, "-")) == nil:
			// cli names the unknown flag. The next word may be its value, and a secret.
			return slices.Concat(head, flags, rest[:1]), nil
		case !isFlag(word) && strings.HasPrefix(c.ArgsUsage, "[--"): // the flags after it are etcd's
			return nil, ui.Hint(ui.UsageError("%q is not a flag of %s", word, commandName(head[1:])),
				"put etcd's command after --")
		case !isFlag(word):
			arguments = append(arguments, word)
		case !wantsValue(c, word):
			flags = append(flags, word)
		case len(rest) == 1: // cli names the flag that lacks its value
			return slices.Concat(head, flags, rest), nil
		default:
			flags = append(flags, rest[:2]...)
			rest = rest[1:]
		}
	}
	if len(rest) > 0 {
		arguments = append(arguments, rest[1:]...)
	}
	return slices.Concat(head, flags, []string{"--"}, arguments), nil
}

// groupArgs handles the two ways to ask a group for help that cli gets wrong: "help" behind the
// group, and --help before a command of several words or a mistyped one.
func groupArgs(head, rest []string) []string {
	if len(rest) > 0 && rest[0] == "help" || len(rest) > 1 && isHelp(rest[0]) {
		words := slices.DeleteFunc(slices.Clone(rest[1:]), isFlag)
		return slices.Concat([]string{head[0], "help"}, head[1:], words)
	}
	return slices.Concat(head, rest)
}

func isFlag(word string) bool { return len(word) > 1 && word[0] == '-' }

func isHelp(word string) bool {
	return slices.Contains([]string{"--help", "-help", "--h", "-h"}, word)
}

// wantsValue says whether word is a flag of c whose value is the next word.
func wantsValue(c *cli.Command, word string) bool {
	f, ok := flagNamed(c, strings.TrimLeft(word, "-")).(cli.DocGenerationFlag)
	return isFlag(word) && ok && f.TakesValue()
}

// flagNamed is nil if c has no such flag.
func flagNamed(c *cli.Command, name string) cli.Flag {
	for _, f := range c.Flags {
		if slices.Contains(f.Names(), name) {
			return f
		}
	}
	return nil
}
