package main

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"
)

// completionScripts ask `twok completion words`, so they fit every version of the program. Where
// that prints nothing, the shell completes file names.
var completionScripts = map[string]string{
	"bash": `# bash completion for twok
_twok() {
	local line word
	COMPREPLY=()
	while IFS=$'\t' read -r word line; do
		COMPREPLY+=("$word")
	done < <(twok completion words "${COMP_WORDS[@]:1:COMP_CWORD}" 2>/dev/null)
}
complete -o default -F _twok twok
`,
	"zsh": `#compdef twok
_twok() {
	local -a found
	found=(${(f)"$(twok completion words "${(@)words[2,CURRENT]}" 2>/dev/null)"})
	found=("${(@)found/$'\t'/:}")
	if (( $#found )); then
		_describe twok found
	else
		_files
	fi
}
if [[ $funcstack[1] == _twok ]]; then
	_twok "$@"
else
	compdef _twok twok
fi
`,
	"fish": `# fish completion for twok
function __twok_words
	set -l words (commandline -opc)
	set -e words[1]
	set -l current (commandline -ct)
	twok completion words $words "$current" 2>/dev/null
end
complete -c twok -n '__twok_words | string length -q' -f -a '(__twok_words)'
`,
}

func completionCommand() *cli.Command {
	c := &cli.Command{
		Name:  "completion",
		Usage: "print a shell completion script",
		Description: `The packages and "make install" install these scripts. To load one manually:

   source <(twok completion bash)
   source <(twok completion zsh)
   twok completion fish | source`,
	}
	for _, shell := range []string{"bash", "zsh", "fish"} {
		printScript := func(c *cli.Context) error {
			_, err := io.WriteString(c.App.Writer, completionScripts[shell])
			return err
		}
		c.Subcommands = append(c.Subcommands,
			newCommand(noOptions(printScript), &cli.Command{Name: shell, Usage: "print the " +
				"completion script for " + shell}))
	}
	c.Subcommands = append(c.Subcommands, &cli.Command{
		Name: "words", ArgsUsage: "WORDS...", Hidden: true, SkipFlagParsing: true, HideHelp: true,
		Action: func(c *cli.Context) error {
			_, err := io.WriteString(c.App.Writer, completions(c.Args().Slice()))
			return err
		},
	})
	return c
}

// completions lists the commands or flags that the last of words may become: a line for each, with
// its explanation behind a tab.
func completions(words []string) string {
	if len(words) == 0 {
		return ""
	}
	before, prefix := words[:len(words)-1], words[len(words)-1]
	if len(before) > 0 && before[0] == "help" {
		before = before[1:]
	}
	c, n := descend(app(), before)
	var b strings.Builder
	offer := func(word, usage string) {
		if strings.HasPrefix(word, prefix) {
			fmt.Fprintf(&b, "%s\t%s\n", word, strings.ReplaceAll(usage, "`", ""))
		}
	}
	switch {
	case slices.Contains(before, "--"), n < len(before) && wantsValue(c, before[len(before)-1]):
	case strings.HasPrefix(prefix, "-"):
		for _, f := range c.Flags {
			offer("--"+f.Names()[0], f.(cli.DocGenerationFlag).GetUsage())
		}
		offer("--help", "show help")
	case n == len(before):
		for _, sub := range c.Subcommands {
			if !sub.Hidden {
				offer(sub.Name, sub.Usage)
			}
		}
	}
	return b.String()
}
