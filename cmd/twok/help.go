package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"twok/internal/daemon/setting"
	"twok/internal/ui"
)

func helpCommand() *cli.Command {
	return newCommand(&helpOptions{}, &cli.Command{
		Name:      "help",
		Usage:     "show help for a command",
		ArgsUsage: "[COMMAND...]",
		Description: `Equivalent to running the command with --help:

   twok help arbiter serve`,
	})
}

type helpOptions struct{ man bool }

func (o *helpOptions) settings() setting.Set {
	return setting.Set{
		setting.Bool(&o.man, "man", "print the help of all commands as a man page").Typed(),
	}
}

func (o *helpOptions) run(c *cli.Context) error {
	if o.man {
		return writeManPage(c.App.Writer)
	}
	return writeHelp(c.Context, c.App.Writer, c.Args().Slice())
}

// writeHelp writes the help of the command that words name.
func writeHelp(ctx context.Context, w io.Writer, words []string) error {
	a := app()
	c, n := descend(a, words)
	if n < len(words) && len(c.Subcommands) > 0 {
		return noCommand(a, commandName(words[:n]), c.Subcommands, words[n])
	}
	a.Writer = w
	if c.Name == "help" { // cli takes "twok help --help" for "twok --help"
		c.HelpName = commandName(words[:n])
		cli.HelpPrinter(w, cli.CommandHelpTemplate, c)
		return nil
	}
	return a.RunContext(ctx, slices.Concat([]string{a.Name}, words[:n], []string{"--help"}))
}

// descend follows words down the tree of commands. It returns the command that the first n name.
func descend(a *cli.App, words []string) (c *cli.Command, n int) {
	c = &cli.Command{Name: a.Name, Subcommands: a.Commands}
	for ; n < len(words) && c.Command(words[n]) != nil; n++ {
		c = c.Command(words[n])
	}
	return c, n
}

// eachCommand calls f with every command that is not hidden, and the words that name it.
func eachCommand(cs []*cli.Command, above []string, f func(words []string, c *cli.Command)) {
	for _, c := range cs {
		if !c.Hidden {
			words := append(slices.Clone(above), c.Name)
			f(words, c)
			eachCommand(c.Subcommands, words, f)
		}
	}
}

func commandName(words []string) string {
	return strings.Join(append([]string{"twok"}, words...), " ")
}

// noCommand is the error for a word that names none of a group's commands. It suggests a similar
// command of that group, or one of the same name elsewhere.
func noCommand(a *cli.App, group string, commands []*cli.Command, word string) error {
	var names, suggestions []string
	for _, c := range commands {
		names = append(names, c.Name)
	}
	eachCommand(a.Commands, nil, func(words []string, c *cli.Command) {
		if c.Name == word {
			suggestions = append(suggestions, commandName(words))
		}
	})
	if len(suggestions) == 0 {
		for _, name := range similar(word, names) {
			suggestions = append(suggestions, group+" "+name)
		}
	}
	return ui.Hint(ui.UsageError("%s has no command %q", group, word), suggestion(suggestions, group))
}

func onUsageError(c *cli.Context, err error, _ bool) error {
	var suggestions []string
	if name, ok := strings.CutPrefix(err.Error(), "flag provided but not defined: -"); ok {
		if c.Command.Command(name) != nil {
			suggestions = append(suggestions, c.Command.HelpName+" "+name)
		} else if len(c.Command.Subcommands) > 0 && flagBelow(c.Command, name) {
			return ui.Hint(ui.WithCode(err, ui.ExitUsage),
				fmt.Sprintf("flags follow their command: %s COMMAND --%s", c.Command.HelpName, name))
		}
		var names []string
		for _, f := range c.Command.Flags {
			names = append(names, f.Names()[0])
		}
		for _, name := range similar(name, names) {
			suggestions = append(suggestions, "--"+name)
		}
	}
	return ui.Hint(ui.WithCode(err, ui.ExitUsage), suggestion(suggestions, c.Command.HelpName))
}

// flagBelow says whether a command below a group has this flag.
func flagBelow(group *cli.Command, name string) (found bool) {
	eachCommand(group.Subcommands, nil, func(_ []string, c *cli.Command) {
		found = found || flagNamed(c, name) != nil
	})
	return found
}

func suggestion(suggestions []string, command string) string {
	if len(suggestions) == 0 {
		return fmt.Sprintf("see `%s --help`", command)
	}
	return fmt.Sprintf("did you mean `%s`?", strings.Join(suggestions, "` or `"))
}

// similar returns the names that are the fewest typing mistakes away from word, if those are few.
// A name that begins with word counts as one mistake.
func similar(word string, names []string) (best []string) {
	word = strings.ToLower(word)
	limit := min(2, len(word)/3)
	for _, name := range names {
		d := editDistance(word, name)
		if strings.HasPrefix(name, word) {
			d = min(d, 1)
		}
		if d < limit {
			best = nil
			limit = d
		}
		if d == limit {
			best = append(best, name)
		}
	}
	return best
}

// editDistance counts the letters that are missing, added, wrong, or swapped with their neighbour.
func editDistance(a, b string) int {
	d := make([][]int, len(a)+1)
	for i := range d {
		d[i] = make([]int, len(b)+1)
		for j := range d[i] {
			switch {
			case i == 0 || j == 0:
				d[i][j] = i + j
			case a[i-1] == b[j-1]:
				d[i][j] = d[i-1][j-1]
			case i > 1 && j > 1 && a[i-1] == b[j-2] && a[i-2] == b[j-1]:
				d[i][j] = 1 + min(d[i-2][j-2], d[i-1][j], d[i][j-1])
			default:
				d[i][j] = 1 + min(d[i-1][j-1], d[i-1][j], d[i][j-1])
			}
		}
	}
	return d[len(a)][len(b)]
}
