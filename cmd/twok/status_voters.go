package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"text/tabwriter"

	"twok/internal/status"
	"twok/internal/ui"
)

// votersTable prints the members of a cluster of three or more voters.
func votersTable(out io.Writer, p status.Pair) error {
	w := tabwriter.NewWriter(out, 0, 8, 2, ' ', 0)
	fmt.Fprintln(w, "MEMBER\tID\tROLE\tLEADER\tETCD\tBEHIND")
	for _, m := range p.Members {
		behind := ""
		if m.Behind != nil {
			behind = fmt.Sprint(*m.Behind)
		}
		for _, cell := range []string{m.Name, m.ID, m.Role, p.LeaderOf(m), m.Version} {
			fmt.Fprintf(w, "%s\t", cmp.Or(ui.Printable(cell), "-"))
		}
		fmt.Fprintln(w, cmp.Or(behind, "-"))
	}
	for _, m := range p.Members {
		for _, e := range m.Errors {
			fmt.Fprintf(w, "The etcd of %s reports: %s\n", ui.Printable(m.String()), ui.Printable(e))
		}
	}
	for _, s := range p.Unseen {
		fmt.Fprintf(w, "No answer from %s\n", ui.Printable(s))
	}
	return w.Flush()
}

// votersCode is statusCode for such a cluster.
func votersCode(p status.Pair) error {
	if p.Protected {
		return nil
	}
	return errors.New("not every voter is seen to take writes")
}
