package recordtext

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"twok/arbiter"
	"twok/internal/ui"
)

// Show prints the record for people. now is only for "… ago".
func Show(out io.Writer, r arbiter.Record, now time.Time) error {
	for _, s := range Explain(r, now) {
		fmt.Fprintln(out, s)
	}
	fmt.Fprintln(out)
	w, row := ui.NewTable(out)
	row("record", "%s", r.ID)
	row("cluster", "%s", arbiter.FormatID(r.ClusterID))
	row("generation", "%d", r.Generation)
	if r.Survivor.ID == 0 {
		row("survivor", "nobody yet")
	} else {
		row("survivor", "%s %s", arbiter.FormatID(r.Survivor.ID), ui.Printable(r.Survivor.Name))
		row("claimed", "%s, %s", Time(r.ClaimedAt, now), ui.Printable(r.Reason))
		row("claim end", "%s", Position(r.ClaimEnd))
		row("fork", "%s", Position(r.Fork))
		if r.Confirmed == (arbiter.Position{}) {
			row("confirmed", "not yet, or whole again")
		} else {
			row("confirmed", "%s, %s", Position(r.Confirmed), Time(r.ConfirmedAt, now))
		}
	}
	if r.WholeGeneration == 0 {
		row("whole", "no note")
	} else {
		row("whole", "at generation %d, %s and %s, %s", r.WholeGeneration,
			arbiter.FormatID(r.WholeMembers[0]),
			arbiter.FormatID(r.WholeMembers[1]), Time(r.WholeAt, now))
	}
	if r.MarkGeneration != 0 {
		row("commit mark", "index %d at generation %d", r.MarkIndex, r.MarkGeneration)
	}
	for _, n := range r.Raft {
		switch {
		case n.Etcd != 0:
			row("raft", "%s has the voters of its member list, on etcd %d.%d",
				arbiter.FormatID(n.Member), n.Etcd>>16, n.Etcd&0xffff)
		case n.Member != 0:
			row("raft", "%s may commit without the other member", arbiter.FormatID(n.Member))
		}
	}
	flags := r.Flags()
	maps.DeleteFunc(flags, func(_ string, set *bool) bool { return !*set })
	row("flags", "%s", cmp.Or(strings.Join(slices.Sorted(maps.Keys(flags)), " "), "none"))
	row("created", "%s", Time(r.CreatedAt, now))
	row("written", "%s", Time(r.WrittenAt, now))
	row("nonce", "%s", r.Nonce)
	if r.Extra != "" {
		row("unknown fields", "%s", ui.Printable(r.Extra))
	}
	if err := w.Flush(); err != nil {
		return err
	}
	if r.HistoryCount() == 0 {
		return nil
	}
	fmt.Fprintln(out)
	return ShowHistory(out, r, now)
}

// Position formats a position in the log.
func Position(p arbiter.Position) string {
	if p == (arbiter.Position{}) {
		return "none"
	}
	return fmt.Sprintf("index %d, term %d", p.Index, p.Term)
}

// Time formats a time of the record, which is in Unix milliseconds, with its age.
func Time(ms int64, now time.Time) string {
	if ms == 0 {
		return "no time"
	}
	t := time.UnixMilli(ms).UTC()
	s := t.Format("2006-01-02 15:04:05.000Z")
	switch age := now.Sub(t).Round(time.Second); {
	case age >= 48*time.Hour:
		return fmt.Sprintf("%s (%d days ago)", s, age/(24*time.Hour))
	case age >= 0:
		return fmt.Sprintf("%s (%v ago)", s, age)
	}
	return s + " (by a clock ahead of this one)"
}

// Age formats a time of the record as an age, for a sentence.
func Age(ms int64, now time.Time) string {
	if ms == 0 {
		return "at an unknown time"
	}
	switch age := now.Sub(time.UnixMilli(ms)); {
	case age >= 48*time.Hour:
		return fmt.Sprintf("%d days ago", age/(24*time.Hour))
	case age >= 0:
		return fmt.Sprintf("%v ago", age.Round(time.Second))
	}
	at := time.UnixMilli(ms).UTC().Format("2006-01-02 15:04:05Z")
	return "at " + at + ", by a clock ahead of this one"
}
