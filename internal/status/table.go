package status

import (
	"cmp"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
	"time"

	"twok/internal/pair/failover"
	"twok/internal/pair/recordtext"
	"twok/internal/ui"
)

// writeTable prints the pair for people, in maxRows rows if it can. lastSeen has the time of each
// member's last answer, for --watch.
func writeTable(out io.Writer, p Pair, lastSeen map[string]time.Time, now time.Time,
	maxRows int) error {
	var text strings.Builder
	if err := writeFacts(&text, p, lastSeen, now); err != nil {
		return err
	}
	_, err := io.WriteString(out, fillScreen(text.String(), p, now, maxRows))
	return err
}

// writeFacts prints what is never left out.
func writeFacts(out io.Writer, p Pair, lastSeen map[string]time.Time, now time.Time) error {
	fmt.Fprintln(out, ui.Printable(p.Now))
	if !p.Reached() {
		return nil
	}
	fmt.Fprintln(out, ui.Printable(p.Outlook))
	fmt.Fprintln(out)
	if p.Cluster != nil {
		return writeVotersTable(out, p)
	}
	w := tabwriter.NewWriter(out, 0, 8, 2, ' ', 0)
	fmt.Fprintln(w, "MEMBER\tID\tROLE\tETCD\tARMED\tBEHIND\tSEEN\tTWOK")
	for _, m := range p.Members {
		armed := "unknown"
		if m.Armed != nil {
			armed = "yes"
			if !*m.Armed {
				armed = "no: " + m.Reason
			}
			if m.isStuck() {
				armed += ", stuck"
			}
		}
		behind := "unknown"
		if m.Behind != nil {
			behind = fmt.Sprint(*m.Behind)
		}
		last := "no"
		if m.Etcd == "ok" || m.Agent == "ok" {
			lastSeen[m.ID] = now
			last = "now"
		} else if at, ok := lastSeen[m.ID]; ok {
			last = now.Sub(at).Round(time.Second).String() + " ago"
		}
		cells := []string{m.Name, m.ID, m.Role, m.Version, armed, behind, last, m.agentVersionCell()}
		for i, s := range cells {
			cells[i] = cmp.Or(ui.Printable(s), "-")
		}
		fmt.Fprintln(w, strings.Join(cells, "\t"))
	}
	if err := w.Flush(); err != nil {
		return err
	}
	fmt.Fprintln(out)
	if r := p.Arbiter.Record; r != nil {
		fmt.Fprintf(out, "The arbiter %s answered in %v. Generation %d, last written %s.\n",
			p.Arbiter.URL, p.Arbiter.Latency.Round(time.Millisecond), r.Generation,
			recordtext.Age(r.WrittenAt, now))
		alone := time.Duration(r.WholeAt-r.ClaimedAt) * time.Millisecond
		if e, _ := r.Newest(); r.Survivor.ID != 0 && alone > 0 && !failover.IsJoin(e) {
			fmt.Fprintf(out, "The last %s lasted %v, from its claim until the pair was whole.\n",
				recordtext.Kind(e), alone.Round(time.Second/10))
		}
		if r.Note != "" {
			fmt.Fprintf(out, "The record says: %s.\n", ui.Printable(r.Note))
		}
	} else if p.Arbiter.answered {
		fmt.Fprintf(out, "The arbiter %s: %s\n", p.Arbiter.URL, ui.Printable(p.Arbiter.State))
	} else if p.Arbiter.URL == "" {
		fmt.Fprintln(out, "The arbiter was not queried: see --arbiter.")
	}
	fmt.Fprint(out, arbiterErrorsText(p), p.Backups.text(now))
	for _, m := range p.Members {
		for _, e := range m.Errors {
			fmt.Fprintf(out, "The etcd of %s reports: %s\n", ui.Printable(m.String()), ui.Printable(e))
		}
		if t := m.LastTakeover; t.Generation != 0 && isLastFailover(p, t.Generation) {
			fmt.Fprintf(out, "The takeover by %s in generation %d used the method %s (%s).\n",
				ui.Printable(m.String()), t.Generation, ui.Printable(t.Way), ui.Printable(t.Detail))
		}
		if m.lostWrites() {
			fmt.Fprintf(out, "%s: %s\n", ui.Printable(m.String()), ui.Printable(m.LostWrites.Remedy))
		}
		if _, isSaid := m.arbiterError(); m.Remedy != "" && !isSaid {
			fmt.Fprintf(out, "%s (%s): %s\n", ui.Printable(m.String()), m.Reason, ui.Printable(m.Remedy))
		}
	}
	fmt.Fprint(out, upgradesText(p))
	for _, s := range p.Unanswered {
		fmt.Fprintf(out, "No answer from %s\n", ui.Printable(s))
	}
	for _, s := range p.Remedies {
		fmt.Fprintf(out, "To see more, %s.\n", ui.Printable(s))
	}
	return nil
}

// isLastFailover says whether the record knows of no later failover than this generation's.
func isLastFailover(p Pair, generation uint64) bool {
	return p.Arbiter.Record == nil || failover.LastFailover(*p.Arbiter.Record).First <= generation
}

// writeVotersTable prints the members of a cluster of three or more voters.
func writeVotersTable(out io.Writer, p Pair) error {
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
	for _, s := range p.Unanswered {
		fmt.Fprintf(w, "No answer from %s\n", ui.Printable(s))
	}
	return w.Flush()
}
