package main

import (
	"fmt"
	"io"
	"strings"

	"github.com/urfave/cli/v2"

	"twok/internal/release"
)

// writeManPage writes twok(1) in roff, with a section for each command.
func writeManPage(w io.Writer) error {
	a := app()
	var b strings.Builder
	fmt.Fprintf(&b, ".TH TWOK 1 \"%.10s\" \"twok %s\" \"User Commands\"\n.nh\n.ad l\n",
		thisBuild().Time, release.Version)
	fmt.Fprintf(&b, ".SH NAME\ntwok \\- %s\n", roff(a.Usage))
	b.WriteString(".SH SYNOPSIS\n.B twok\nCOMMAND [FLAGS] [ARGUMENTS]\n.SH DESCRIPTION\n")
	manText(&b, a.Description)
	b.WriteString(".SH COMMANDS\n")
	eachCommand(a.Commands, nil, func(words []string, c *cli.Command) {
		title := strings.TrimSpace(commandName(words) + " " + c.ArgsUsage)
		fmt.Fprintf(&b, ".SS %s\n%s\n", roff(title), roff(c.Usage))
		manText(&b, c.Description)
		for _, f := range c.Flags {
			names, text, _ := strings.Cut(f.String(), "\t")
			fmt.Fprintf(&b, ".TP\n.B %s\n%s\n", roff(names), roff(text))
		}
	})
	b.WriteString(".SH SEE ALSO\n.BR etcd (1),\n.BR systemctl (1)\n")
	_, err := io.WriteString(w, b.String())
	return err
}

// manText writes a description. Examples and tables keep their lines; other paragraphs are filled.
func manText(b *strings.Builder, text string) {
	for paragraph := range strings.SplitSeq(text, "\n\n") {
		switch {
		case paragraph == "":
		case strings.Contains(paragraph, "  "):
			fmt.Fprintf(b, ".PP\n.nf\n%s\n.fi\n", roff(paragraph))
		default:
			fmt.Fprintf(b, ".PP\n%s\n", roff(paragraph))
		}
	}
}

// roff escapes text, so that it is printed as it is and can be copied into a shell.
func roff(text string) string {
	return `\&` + strings.NewReplacer(`\`, `\e`, "-", `\-`, "'", `\(aq`, "`", `\(ga`, `"`, `\(dq`,
		"~", `\(ti`, "…", "...", "\n", "\n\\&").Replace(text)
}
