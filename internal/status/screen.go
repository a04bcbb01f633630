package status

import (
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"twok/arbiter"
	"twok/internal/daemon/check"
	"twok/internal/pair/agentreport"
	"twok/internal/pair/failover"
	"twok/internal/pair/preflight"
	"twok/internal/pair/recordtext"
	"twok/internal/ui"
)

// The screen that twok status fills at most, if only warnings and history would make it longer. Of
// a terminal's 24 rows, one is left for the prompt.
const (
	screenRows    = 23
	screenColumns = 80
	// claimsShown is how many entries of the history are shown if they fit.
	claimsShown = 3
)

// rows is the height of a text on a terminal, which wraps long lines.
func rows(text string) (n int) {
	for line := range strings.Lines(text) {
		width := utf8.RuneCountInString(strings.TrimSuffix(line, "\n"))
		n += max(1, (width+screenColumns-1)/screenColumns)
	}
	return n
}

// finding is a check that warns or refuses, with the members whose agents say the same.
type finding struct {
	agentreport.Check
	members []string
	bars    bool // it keeps a member from rejoining
}

func (f finding) text() string {
	what := fmt.Sprintf("%s at %s, %s: %s.", strings.ToUpper(f.State),
		strings.Join(f.members, " and "), f.Name, f.Detail)
	return ui.Printable(what) + "\n  To do: " + ui.Printable(f.Remedy) + ".\n"
}

// findings lists refusals before warnings. While a member is out, the checks that refuse and the
// ports that do not respond only repeat that, so they are left out. The check that bars a member
// stays, because its remedy refers to its detail.
func findings(p Pair) (all []finding) {
	isOneOut := slices.Contains([]State{Alone, Drained, HandedOver, TakingOver, SurvivorUnseen},
		p.State)
	for _, state := range []check.State{check.Refused, check.Warning} {
		for _, m := range p.Members {
			for _, c := range m.Checks {
				isInTable := preflight.Is(c.Name, preflight.OfArming) && m.Reason != ""
				isExpected := isOneOut && c.Remedy == preflight.SilentPortRemedy
				bars := m.says(failover.Barred) && strings.HasPrefix(m.Remedy, c.Name+": ")
				repeats := state == check.Refused && p.State != Together && !bars
				if c.State != state.String() || isInTable || isExpected || repeats {
					continue
				}
				i := slices.IndexFunc(all, func(f finding) bool { return f.Check == c })
				if i < 0 {
					i = len(all)
					all = append(all, finding{Check: c})
				}
				all[i].members = append(all[i].members, m.String())
				all[i].bars = all[i].bars || bars
			}
		}
	}
	return all
}

// findingsText has as many findings in full as fit into maxRows, and the names of the others.
func findingsText(all []finding, maxRows int) (text string) {
	for shown := len(all); shown >= 0; shown-- {
		text = ""
		for _, f := range all[:shown] {
			text += f.text()
		}
		var names []string
		for _, f := range all[shown:] {
			names = append(names, fmt.Sprintf("%s (%s)", f.Name, strings.Join(f.members, ", ")))
		}
		if len(names) > 0 {
			text += "More warnings, see --json: " + ui.Printable(strings.Join(names, ", ")) + ".\n"
		}
		if rows(text) <= maxRows {
			break
		}
	}
	return text
}

// claimsText has the newest entries of the history, as far as they fit into maxRows.
func claimsText(r *arbiter.Record, now time.Time, maxRows int) string {
	entries := recordtext.History(r)
	for shown := min(len(entries), claimsShown); shown > 0; shown-- {
		text := "\n"
		for _, e := range slices.Backward(entries[len(entries)-shown:]) {
			kind := e.Kind
			if e.Forced {
				kind = "forced claim"
			}
			format := "Generation %d: %s to %s, %s.\n"
			if kind == "drain" { // "drain to a" reads as if a had been drained
				format = "Generation %d: %s that left %s alone, %s.\n"
			}
			text += fmt.Sprintf(format, e.Last, kind,
				ui.Printable(Member{ID: e.Survivor, Name: e.Name}.String()),
				recordtext.Age(e.At.UnixMilli(), now))
		}
		if shown < len(entries) {
			text += fmt.Sprintf("twok arbiter history shows %d more.\n", len(entries)-shown)
		}
		if rows(text) <= maxRows {
			return text
		}
	}
	return ""
}

// fillScreen adds the checks' findings and the history to what twok status always prints.
func fillScreen(text string, p Pair, now time.Time, maxRows int) string {
	var rest []finding
	for _, f := range findings(p) {
		if f.bars || preflight.Is(f.Name, preflight.Urgent) { // shown even if it does not fit
			text += f.text()
		} else {
			rest = append(rest, f)
		}
	}
	text += findingsText(rest, maxRows-rows(text))
	return text + claimsText(p.Arbiter.Record, now, maxRows-rows(text))
}
