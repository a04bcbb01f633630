package preflight

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"twok/internal/daemon/check"
	"twok/internal/ui"
)

// Show writes for people what keeps a member from being armed, with what to do about it, then the
// warnings, then what could not be checked yet. What is fine is a count, but for what is needed
// to choose --takeover and --claim-after.
func Show(w io.Writer, rs []check.Result) error {
	var b strings.Builder
	b.WriteString(paragraphs(rs, check.Refused, "REFUSED"))
	b.WriteString(WarningsText(rs))
	b.WriteString(paragraphs(rs, check.NotChecked, "NOT CHECKED"))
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
		b.WriteString(ui.Wrap("  ", strings.Join(names, ", ")))
		b.WriteByte('\n')
	}
	for _, r := range rs {
		if heading := Lookup(r.Name).heading; heading != "" && r.State == check.OK {
			b.WriteString(ui.Wrap(heading+": ", r.Detail))
		}
	}
	fmt.Fprintf(&b, "%d of %d checks are fine; --json shows what each of them saw.\n",
		len(check.Names(rs, check.OK)), len(rs))
	switch {
	case len(check.Names(rs, check.Refused)) > 0:
	case Any(rs, OfArming, check.Warning):
		b.WriteString("No check fails, but this member is not armed yet: see the warning above.\n")
	case len(check.Names(rs, check.NotChecked)) > 0:
		b.WriteString("Nothing that could be checked keeps this member from being armed.\n")
	default:
		b.WriteString("Nothing keeps this member from being armed.\n")
	}
	_, err := io.WriteString(w, b.String())
	return err
}

// WarningsText is the part of Show that has the warnings.
func WarningsText(rs []check.Result) string { return paragraphs(rs, check.Warning, "WARNING") }

func paragraphs(rs []check.Result, state check.State, title string) string {
	var b strings.Builder
	for _, r := range rs {
		if r.State != state || r.After != "" {
			continue
		}
		fmt.Fprintf(&b, "%s  %s\n", title, r.Name)
		b.WriteString(ui.Wrap("  seen:  ", r.Detail))
		b.WriteString(ui.Wrap("  to do: ", r.Remedy))
		b.WriteByte('\n')
	}
	return b.String()
}
