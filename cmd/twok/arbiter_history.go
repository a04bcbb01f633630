package main

import (
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/urfave/cli/v2"

	"twok/arbiter"
	"twok/internal/pair/failover"
	"twok/internal/ui"
)

func arbiterHistoryCommand() *cli.Command {
	return &cli.Command{
		Name:  "history",
		Usage: "read the record once and print who survived, oldest first",
		Description: fmt.Sprintf(`The record keeps the last %d entries. Claims by one survivor without a
rejoin between them are one entry, which shows the first fork. A forced claim begins a new entry,
and shows who ordered it, or "yes" if it continues a forced claim under a new member ID. A drain or
a hand-over is a claim too, and is marked as such.

Exit codes: those of twok arbiter show.`, arbiter.HistoryLen),
		Flags: recordFlags(
			"print a JSON array of {first, last, survivor, name, fork, forced, by, at, drain, kind}"),
		Action: withRecord(func(c *cli.Context, _ arbiter.Register, rec storedRecord) error {
			if c.Bool("json") {
				return ui.PrintJSON(c.App.Writer, historyOf(&rec.Record))
			}
			if rec.HistoryCount() == 0 {
				_, err := fmt.Fprintf(c.App.Writer, "no claim yet: generation %d is the first\n",
					rec.Generation)
				return err
			}
			return historyTable(c.App.Writer, rec.Record, time.Now())
		}),
	}
}

func historyTable(out io.Writer, r arbiter.Record, now time.Time) error {
	w := tabwriter.NewWriter(out, 0, 8, 2, ' ', 0)
	fmt.Fprintln(w, "GENERATIONS\tSURVIVOR\tFORK\tFORCED BY\tCLAIMED\tKIND")
	for _, e := range r.History[:r.HistoryCount()] {
		generations := fmt.Sprint(e.First)
		if e.Last != e.First {
			generations = fmt.Sprintf("%d-%d", e.First, e.Last)
		}
		forced := "no"
		if e.Forced {
			forced = "yes"
			if e.By != "" {
				forced = ui.Printable(e.By)
			}
		}
		who := strings.TrimSpace(ui.Printable(e.Name) + " " + arbiter.FormatID(e.Survivor))
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%s\n",
			generations, who, showPosition(e.Fork), forced, showTime(e.At, now), kindOf(e))
	}
	return w.Flush()
}

// kindOf names the cause of a claim.
func kindOf(e arbiter.HistoryEntry) string {
	switch {
	case failover.IsHandOver(e):
		return "hand-over"
	case failover.IsDrain(e):
		return "drain"
	}
	return "failover"
}

// historyEntry is an entry for scripts. IDs are text, because JSON numbers would lose digits.
type historyEntry struct {
	First    uint64           `json:"first"`
	Last     uint64           `json:"last"`
	Survivor string           `json:"survivor"`
	Name     string           `json:"name"`
	Fork     arbiter.Position `json:"fork"`
	Forced   bool             `json:"forced"`
	By       string           `json:"by"`
	At       time.Time        `json:"at"`
	Drain    bool             `json:"drain"` // planned, and so no failover
	Kind     string           `json:"kind"`  // failover, drain or hand-over
}

func historyOf(r *arbiter.Record) []historyEntry {
	es := []historyEntry{}
	if r == nil {
		return es
	}
	for _, e := range r.History[:r.HistoryCount()] {
		drain, kind := failover.IsDrain(e), kindOf(e)
		if drain {
			e.By = "" // nobody forced it
		}
		es = append(es, historyEntry{e.First, e.Last, arbiter.FormatID(e.Survivor),
			e.Name, e.Fork, e.Forced, e.By, time.UnixMilli(e.At).UTC(), drain, kind})
	}
	return es
}
