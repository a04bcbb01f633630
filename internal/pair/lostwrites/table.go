package lostwrites

import (
	"fmt"
	"io"

	"twok/internal/ui"
)

// WriteTable prints the listing for people.
func (l *Listing) WriteTable(out io.Writer) error {
	w, row := ui.NewTable(out)
	row("directory", "%s", l.Dir)
	row("member", "%s of cluster %s%s", ui.HexID(l.Member), ui.HexID(l.Cluster),
		map[bool]string{true: ", alone at the end of its log"}[l.Alone])
	row("fork", "entry %s, from %s", between(l.Fork.Low, l.Fork.High), l.Fork.Source)
	row("", "revision %s", between(l.LowRevision, l.HighRevision))
	row("log", "%s to %s, committed to %d, in the database to %d", l.First, l.Last, l.Committed,
		l.Applied)
	for _, n := range l.Notes {
		row("note", "%s", n)
	}
	if len(l.Changes) == 0 && len(l.Events) == 0 {
		row("lost", "nothing: the directory's history has no write beyond the fork")
		return w.Flush()
	}
	keys := map[string]Key{}
	count := map[Status]int{}
	own := 0 // twok's keys, which are not replayed
	uncertain := 0
	for _, k := range l.Keys {
		keys[string(k.Key)] = k
		if k.MayPredateFork && !k.Internal {
			uncertain++
		}
		if k.Internal {
			own++
		} else {
			count[k.Status]++
		}
	}
	row("lost", "%d changes of %d keys", len(l.Changes), len(l.Keys))
	if uncertain > 0 {
		row("uncertain", "%d of these keys may predate the fork, and the script does not write them",
			uncertain)
	}
	compared := len(l.Keys) > own+count[NotCompared]
	if compared {
		row("now", "%d lost, %d the same, %d superseded", count[Lost],
			count[Same], count[Superseded])
	}
	if err := w.Flush(); err != nil {
		return err
	}
	if len(l.Changes) > 0 {
		fmt.Fprintf(w, "\nREVISION\tENTRY\tKEY\tOLD\tNEW\tLEASE\tCOMMITTED\tNOW\n")
	}
	for _, c := range l.Changes {
		old, err := l.cell(c.Old)
		if err != nil {
			return err
		}
		now := ""
		lease := "-"
		entry := "-"
		value := "(deleted)"
		if !c.Delete {
			value, err = l.cell(State{Known: true, Exists: true, Value: c.Value})
			if err != nil {
				return err
			}
			if c.Lease != 0 {
				lease = ui.HexID(c.Lease).String()
			}
		}
		if c.Index > 0 {
			entry = fmt.Sprint(c.Index)
		}
		if k := keys[string(c.Key)]; k.Revision != c.Revision {
			now = "(written again)"
		} else if k.Internal {
			now = "(twok's own)"
		} else if compared {
			now = k.Status.String()
		}
		fmt.Fprintf(w, "%d.%d\t%s\t%s\t%s\t%s\t%s\t%s\t%s\n", c.Revision, c.Sub, entry,
			show(c.Key, len(c.Key), 60), old, value, lease, committed(c.Certainty, c.MayPredateFork), now)
	}
	if len(l.Events) > 0 {
		fmt.Fprintf(w, "\nBESIDE KEYS\nENTRY\tWHAT\t\tCOMMITTED\n")
	}
	for _, e := range l.Events {
		fmt.Fprintf(w, "%d\t%s\t%s\t%s\n", e.Index, e.Kind, e.Detail,
			committed(e.Certainty, e.MayPredateFork))
	}
	return w.Flush()
}

func between[N int64 | uint64](low, high N) string {
	if low == high {
		return fmt.Sprint(low)
	}
	return fmt.Sprintf("between %d and %d", low, high)
}

func committed(c Certainty, mayPredateFork bool) string {
	text := map[Certainty]string{Committed: "yes", Possibly: "possibly"}[c]
	if mayPredateFork {
		text += ", perhaps before the fork"
	}
	return text
}

// cell is a state in few words.
func (l *Listing) cell(s State) (string, error) {
	switch {
	case !s.Known:
		return "(not known)", nil
	case !s.Exists:
		return "(none)", nil
	}
	v, err := s.Value.Bytes()
	return l.showValue(v, len(v), 40), err
}

// showValue is show, if values were asked for.
func (l *Listing) showValue(b []byte, length, n int) string {
	if !l.ShowValues {
		return fmt.Sprintf("(%d bytes)", length)
	}
	return show(b, length, n)
}
