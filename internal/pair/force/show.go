package force

import (
	"io"
	"strings"
	"time"

	"twok/arbiter"
	"twok/internal/pair/failover"
	"twok/internal/pair/recordtext"
	"twok/internal/ui"
)

// Show prints what would be overridden.
func (c Case) Show(out io.Writer, now time.Time) error {
	r := c.Record
	w, row := ui.NewTable(out)
	who := func(m arbiter.Member) string {
		return strings.TrimSpace(ui.Printable(m.Name) + " " + arbiter.FormatID(m.ID))
	}
	if c.Remade {
		row("record", "%s is lost, and is recreated above generation %d", r.ID, r.Generation)
	} else {
		row("record", "%s, generation %d, written %s",
			r.ID, r.Generation, recordtext.Time(r.WrittenAt, now))
	}
	earlier := "overridden"
	if r.Survivor.ID == c.Member.ID {
		earlier = "so far" // a member does not override itself
	}
	switch {
	case c.Remade:
		row("overridden", "the other member, which may have led alone")
	case r.WholeGeneration == r.Generation:
		row("overridden", "a pair that was whole, as noted %s: %s and %s",
			recordtext.Time(r.WholeAt, now),
			arbiter.FormatID(r.WholeMembers[0]), arbiter.FormatID(r.WholeMembers[1]))
	case r.Survivor.ID == 0:
		row("overridden", "nobody: no member ever claimed")
	case failover.Ordered(r, r.Survivor.ID):
		row(earlier, "%s, which was ordered to take over %s and has not: %s",
			who(r.Survivor), recordtext.Time(r.ClaimedAt, now), ui.Printable(r.Reason))
	case r.Survivor.ID == c.Member.ID:
		row(earlier, "this member itself, which claimed %s: %s",
			recordtext.Time(r.ClaimedAt, now), ui.Printable(r.Reason))
	default:
		row("overridden", "%s, which claimed %s: %s",
			who(r.Survivor), recordtext.Time(r.ClaimedAt, now), ui.Printable(r.Reason))
	}
	ref, at, what := c.Reference()
	var asOf string
	if at != 0 {
		what += " " + recordtext.Time(at, now)
		asOf = ", as of " + recordtext.Age(at, now)
	}
	switch {
	case c.Remade:
	case ref == 0:
		row("its log", "not known: it never confirmed its last index")
	default:
		row("its log", "at least to index %d, %s", ref, what)
	}
	row("to take over", "%s", who(c.Member))
	if c.Unlisted {
		row("", "no reachable member knows this ID: is it the one in this member's own log?")
	}
	if c.End.Index == 0 {
		row("its log", "cannot be seen from here: pass --endpoints or, on its machine, --data-dir")
	} else {
		// No time is given, because each restart and each vote writes the log without adding an entry.
		row("its log", "to index %d, %s", c.End.Index, c.EndSource)
	}
	hasCopy := c.Copy.End.Index != 0
	copiedAt := recordtext.Time(c.Copy.Time.UnixMilli(), now)
	if hasCopy {
		row("the copy", "to index %d, revision %d, written %s; it is applied first", c.Copy.End.Index,
			c.Copy.Revision, copiedAt)
	} else if c.CopyText != "" {
		row("the copy", "%s", c.CopyText)
	}
	switch n, known := c.GivenUp(); {
	case hasCopy && n == 0:
		row("data loss", "what the other member acknowledged after the copy's end")
	case !known:
		row("data loss", "not known: whatever the other member acknowledged beyond this one's data")
	case n == 0:
		row("data loss", "none that the record knows of, but it knows only up to index %d%s", ref, asOf)
	default:
		row("data loss", "at least %d entries up to index %d%s, and any later ones", n, ref, asOf)
	}
	switch fork := c.fork().Index; {
	case fork == 0, hasCopy:
	case c.End.Index == 0:
		row("", "the survivor was alone from index %d, and the loss may begin there or earlier", fork)
	case c.End.Index+1 < fork:
		row("", "the loss may begin at index %d; the survivor was alone from index %d",
			c.End.Index+1, fork)
	default:
		row("", "the loss may begin at index %d, from which the survivor was alone", fork)
	}
	for _, s := range c.Answers {
		if s.Err != nil && s.Member == 0 {
			row("no answer", "%s: %s", s.URL, ui.OneLine(s.Err.Error()))
		}
	}
	if c.Ordered {
		row("state", "this was ordered %s, and is not carried out yet",
			recordtext.Age(r.ClaimedAt, now))
	}
	return w.Flush()
}
