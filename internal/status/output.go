package status

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"twok/internal/clock"
	"twok/internal/pair/recordtext"
	"twok/internal/ui"
)

// ExitUnreached is the exit code if nothing of the pair answered.
const ExitUnreached = 3

const (
	watchInterval = time.Second
	clearScreen   = "\x1b[H\x1b[2J"
)

// Err is the command's error for an evaluated pair, with its hint and exit code. It is nil if the
// pair is protected, or if a member is drained and the other accepts writes.
func (p Pair) Err() error {
	switch {
	case !p.Reached():
		return ui.Hint(ui.WithCode(errors.New("no member, agent or record was reachable"), ExitUnreached),
			"run it on an etcd machine, or check --endpoints, --agents and --arbiter: "+
				strings.Join(p.Unanswered, "; "))
	case slices.ContainsFunc(p.Members, Member.lostWrites):
		return ui.Hint(errors.New("acknowledged writes may be lost"),
			"list them with twok lost-writes, and find the cause: docs/tasks/lost-writes.md")
	case p.State == Drained: // an administrator has asked for this state
		return nil
	case p.Cluster != nil && p.Protected:
		return nil
	case p.Cluster != nil:
		return errors.New("not every voter is known to accept writes")
	case p.Protection == Unknown:
		return ui.Hint(errors.New("whether the pair is protected cannot be determined from here"),
			cmp.Or(strings.Join(p.Remedies, "; "), "run it again"))
	case p.State == Restored:
		return ui.Hint(errors.New("the pair does not match its record after a restore"),
			"the steps are in "+RestoreSteps)
	case !p.Protected:
		return errors.New("the pair is not protected")
	}
	return nil
}

// WriteTable prints an evaluated pair for people.
func (p Pair) WriteTable(out io.Writer, now time.Time) error {
	var errorText strings.Builder // the error and its hint share the screen
	ui.Report(&errorText, p.Err())
	return writeTable(out, p, map[string]time.Time{}, now, screenRows-rows(errorText.String()))
}

// WriteJSON prints an evaluated pair for scripts, with the record's history.
func (p Pair) WriteJSON(out io.Writer) error {
	history := func(drains bool) []recordtext.Entry {
		other := func(e recordtext.Entry) bool { return e.Drain != drains || e.Kind == "join" }
		return slices.DeleteFunc(recordtext.History(p.Arbiter.Record), other)
	}
	return ui.PrintJSON(out, struct {
		Pair
		Failovers []recordtext.Entry `json:"failovers"`
		Drains    []recordtext.Entry `json:"drains"`
	}{p, history(false), history(true)})
}

// Watch polls the pair and redraws its table, until ctx ends.
func Watch(ctx context.Context, cfg Config, out io.Writer) error {
	lastSeen := map[string]time.Time{}
	for {
		p := Poll(ctx, cfg)
		now := time.Now()
		p.Evaluate(now)
		var screen bytes.Buffer
		if f, ok := out.(*os.File); ok && isTerminal(f) {
			screen.WriteString(clearScreen)
		}
		fmt.Fprintf(&screen, "%s\n", now.UTC().Format("2006-01-02 15:04:05Z"))
		// The time and an empty line take two rows.
		if err := writeTable(&screen, p, lastSeen, now, screenRows-2); err != nil {
			return err
		}
		if _, err := fmt.Fprintln(out, screen.String()); err != nil {
			return err
		}
		if !clock.Sleep(ctx, watchInterval) {
			return nil
		}
	}
}

func isTerminal(f *os.File) bool {
	fi, err := f.Stat()
	return err == nil && fi.Mode()&os.ModeCharDevice != 0
}
