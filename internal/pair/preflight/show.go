package preflight

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"twok/internal/daemon/check"
)

// width is where lines for people end, unless one word alone is longer.
const width = 80

// Show writes for people what keeps a member from being armed, with what to do about it, then the
// warnings, then what could not be checked yet. What is fine is a count, but for what is needed
// to choose --takeover and --claim-after.
func Show(w io.Writer, rs []check.Result) error {
	var b strings.Builder
	for _, group := range []struct {
		state check.State
		title string
	}{{check.Refused, "REFUSED"}, {check.Warning, "WARNING"}, {check.NotChecked, "NOT CHECKED"}} {
		for _, r := range rs {
			if r.State != group.state || r.After != "" {
				continue
			}
			fmt.Fprintf(&b, "%s  %s\n", group.title, r.Name)
			wrap(&b, "  seen:  ", r.Detail)
			wrap(&b, "  to do: ", r.Remedy)
			b.WriteByte('\n')
		}
	}
	var firsts []string
	for _, r := range rs {
		if r.After != "" && !slices.Contains(firsts, r.After) {
			firsts = append(firsts, r.After)
		}
	}
	for _, first := range firsts {
		var names []string
		for _, r := range rs {
			if r.After == first {
				names = append(names, r.Name)
			}
		}
		fmt.Fprintf(&b, "NOT CHECKED, because %s has to pass first\n", first)
		wrap(&b, "  ", strings.Join(names, ", "))
		b.WriteByte('\n')
	}
	for _, r := range rs {
		if heading := Lookup(r.Name).heading; heading != "" && r.State == check.OK {
			wrap(&b, heading+": ", r.Detail)
		}
	}
	fmt.Fprintf(&b, "%d of %d checks are fine; --json shows what each of them saw.\n",
		len(check.Names(rs, check.OK)), len(rs))
	switch {
	case len(check.Names(rs, check.Refused)) > 0:
	case len(check.Names(rs, check.NotChecked)) > 0:
		b.WriteString("Nothing that could be checked keeps this member from being armed.\n")
	default:
		b.WriteString("Nothing keeps this member from being armed.\n")
	}
	_, err := io.WriteString(w, b.String())
	return err
}

// wrap writes text in lines of at most width columns; the first begins with prefix, the others
// below its end.
func wrap(b *strings.Builder, prefix, text string) {
	line := prefix
	for i, word := range strings.Fields(text) {
		switch {
		case i == 0:
			line += word
		case len([]rune(line))+1+len([]rune(word)) > width:
			b.WriteString(line + "\n")
			line = strings.Repeat(" ", len(prefix)) + word
		default:
			line += " " + word
		}
	}
	b.WriteString(line + "\n")
}
