package main

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/urfave/cli/v2"

	"twok/internal/status"
	"twok/internal/ui"
)

const (
	exitUnreached = 3
	watchEach     = time.Second
	clearScreen   = "\x1b[H\x1b[2J"
)

func statusCommand() *cli.Command {
	return &cli.Command{
		Name:  "status",
		Usage: "show the whole pair: its members, its agents and its record",
		Description: `It asks what it reaches, changes nothing, and says what did not answer. One endpoint
is enough: the other member is found through it. At a member it needs no flag, because it reads the
installed agent's settings:

   twok status
   twok status --endpoints http://10.0.0.1:2379 --arbiter s3://my-bucket/my-pair
   kubectl exec etcd-0 -c etcd -- /twok/twok status

The first sentence says who takes writes now. The second line says what comes next, or what
a network partition would do. Only its agent knows whether a member is armed. The agents are asked
at each member's host, at the port of --health-listen. If that port cannot be reached, the report
that the agent keeps in etcd counts. The checks' warnings and the newest claims follow, as far as
they fit on one screen; --json has them all.

Of three or more voters it says who leads and who has no leader. Those count as protected while all
follow one leader.

Exit codes:
0  protected, or one member is drained and the other one takes writes
1  not protected, or that cannot be seen; also while etcd reports an alarm or an error, and while
   the arbiter of a whole pair cannot be read
2  wrong usage
3  nothing was reached`,
		Flags: append(endpointFlags(ownEndpoint),
			&cli.StringFlag{Name: "arbiter", Usage: "the arbiter's `URL`", DefaultText: "not asked"},
			&cli.StringFlag{Name: "agents", DefaultText: "each member's host",
				Usage: "`HOST:PORT` of the agents' health endpoints, with commas"},
			&cli.StringFlag{Name: "health-listen", Value: ":7380",
				Usage: "the agents' own setting: its host is asked too, and its port is used for all"},
			configDirFlag(),
			&cli.BoolFlag{Name: "watch", Usage: "poll again each second, until SIGINT"},
			&cli.BoolFlag{Name: "json",
				Usage: "print one JSON object {state, now, protected, protection, outlook, members, " +
					"arbiter, failovers, drains, unseen, cures}"},
			&cli.DurationFlag{Name: "timeout", Value: 2 * time.Second,
				Usage: "how long to wait for each answer"}),
		Action: runStatus,
	}
}

func runStatus(c *cli.Context) error {
	if c.Bool("watch") && c.Bool("json") {
		return ui.UsageError("--watch redraws a table: it does not go with --json")
	}
	cfg, err := statusConfig(c)
	if err != nil {
		return err
	}
	ctx := c.Context
	seen := map[string]time.Time{}
	for {
		p := status.Look(ctx, cfg)
		now := time.Now()
		if p.Arbiter.Record != nil {
			p.Arbiter.Words = words(*p.Arbiter.Record, now)
		}
		p.Judge(now)
		if !c.Bool("watch") {
			return errors.Join(showStatus(c, p, seen, now), statusCode(p))
		}
		var screen bytes.Buffer
		if f, ok := c.App.Writer.(*os.File); ok && terminal(f) {
			screen.WriteString(clearScreen)
		}
		fmt.Fprintf(&screen, "%s\n", now.UTC().Format("2006-01-02 15:04:05Z"))
		// The time and an empty line take two rows.
		if err := statusTable(&screen, p, seen, now, screenRows-2); err != nil {
			return err
		}
		if _, err := fmt.Fprintln(c.App.Writer, screen.String()); err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(watchEach):
		}
	}
}

func statusConfig(c *cli.Context) (cfg status.Config, err error) {
	agents := strings.FieldsFunc(c.String("agents"), func(r rune) bool { return r == ',' || r == ' ' })
	cfg = status.Config{Agents: agents, Timeout: c.Duration("timeout")}
	cfg.HealthHost, cfg.HealthPort, err = net.SplitHostPort(c.String("health-listen"))
	if err != nil {
		return cfg, ui.UsageError("--health-listen: %v", err)
	}
	for i, at := range agents {
		if strings.Contains(at, "://") {
			return cfg, ui.UsageError("--agents %s: an agent answers in plain HTTP, at HOST:PORT", at)
		}
		if _, _, err := net.SplitHostPort(at); err != nil {
			agents[i] = net.JoinHostPort(strings.Trim(at, "[]"), cfg.HealthPort)
		}
	}
	if cfg.Dialer, cfg.Endpoints, err = endpoints(c); err != nil {
		return cfg, err
	}
	if url := c.String("arbiter"); url != "" {
		cfg.Arbiter, err = arbiterRegister(url)
	}
	return cfg, err
}

func terminal(f *os.File) bool {
	fi, err := f.Stat()
	return err == nil && fi.Mode()&os.ModeCharDevice != 0
}

// statusCode is the exit code for scripts.
func statusCode(p status.Pair) error {
	switch {
	case !p.Reached():
		return ui.Hint(ui.WithCode(errors.New("nothing of the pair was reached"), exitUnreached),
			"check --endpoints, --agents and --arbiter: "+strings.Join(p.Unseen, "; "))
	case p.Cluster != nil:
		return votersCode(p)
	case p.Protection == status.Unknown:
		err := errors.New("whether the pair is protected cannot be seen from here")
		return ui.Hint(ui.WithCode(err, ui.ExitError), cmp.Or(strings.Join(p.Cures, "; "), "look again"))
	case p.State == status.Restored:
		return ui.Hint(errors.New("the pair does not fit its record after a restore"),
			"the steps are in "+status.RestoreSteps)
	case !p.Protected:
		return ui.WithCode(errors.New("the pair is not protected"), ui.ExitError)
	}
	return nil
}

func showStatus(c *cli.Context, p status.Pair, seen map[string]time.Time, now time.Time) error {
	if !c.Bool("json") {
		var verdict strings.Builder // the error and its hint share the screen
		ui.Report(&verdict, statusCode(p))
		return statusTable(c.App.Writer, p, seen, now, screenRows-rows(verdict.String()))
	}
	history := func(drains bool) []historyEntry {
		other := func(e historyEntry) bool { return e.Drain != drains }
		return slices.DeleteFunc(historyOf(p.Arbiter.Record), other)
	}
	return ui.PrintJSON(c.App.Writer, struct {
		status.Pair
		Failovers []historyEntry `json:"failovers"`
		Drains    []historyEntry `json:"drains"`
	}{p, history(false), history(true)})
}

// statusTable prints the pair for people, in room rows if it can. seen has the last answer of each
// member, for --watch.
func statusTable(out io.Writer, p status.Pair, seen map[string]time.Time, now time.Time,
	room int) error {
	var text strings.Builder
	if err := statusFacts(&text, p, seen, now); err != nil {
		return err
	}
	_, err := io.WriteString(out, fillScreen(text.String(), p, now, room))
	return err
}

// statusFacts prints what is never left out.
func statusFacts(out io.Writer, p status.Pair, seen map[string]time.Time, now time.Time) error {
	fmt.Fprintln(out, ui.Printable(p.Now))
	if !p.Reached() {
		return nil
	}
	fmt.Fprintln(out, ui.Printable(p.Outlook))
	fmt.Fprintln(out)
	if p.Cluster != nil {
		return votersTable(out, p)
	}
	w := tabwriter.NewWriter(out, 0, 8, 2, ' ', 0)
	fmt.Fprintln(w, "MEMBER\tID\tROLE\tETCD\tARMED\tBEHIND\tSEEN")
	for _, m := range p.Members {
		armed := "unknown"
		if m.Armed != nil {
			armed = "yes"
			if !*m.Armed {
				armed = "no: " + m.Reason
			}
		}
		behind := "unknown"
		if m.Behind != nil {
			behind = fmt.Sprint(*m.Behind)
		}
		last := "no"
		if m.Etcd == "ok" || m.Agent == "ok" {
			seen[m.ID], last = now, "now"
		} else if at, ok := seen[m.ID]; ok {
			last = now.Sub(at).Round(time.Second).String() + " ago"
		}
		cells := []string{m.Name, m.ID, m.Role, m.Version, armed, behind, last}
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
			p.Arbiter.URL, p.Arbiter.Latency.Round(time.Millisecond), r.Generation, since(r.WrittenAt, now))
		alone := time.Duration(r.WholeAt-r.ClaimedAt) * time.Millisecond
		if r.Survivor.ID != 0 && alone > 0 {
			e, _ := r.Newest()
			fmt.Fprintf(out, "The last %s lasted %v, until both members could take over again.\n",
				kindOf(e), alone.Round(time.Second/10))
		}
		if r.Note != "" {
			fmt.Fprintf(out, "The record says: %s.\n", ui.Printable(r.Note))
		}
	} else if p.Arbiter.URL != "" {
		fmt.Fprintf(out, "The arbiter %s: %s\n", p.Arbiter.URL, ui.Printable(p.Arbiter.State))
	} else {
		fmt.Fprintln(out, "The arbiter was not asked: see --arbiter.")
	}
	for _, m := range p.Members {
		for _, e := range m.Errors {
			fmt.Fprintf(out, "The etcd of %s reports: %s\n", ui.Printable(m.String()), ui.Printable(e))
		}
		if m.Remedy != "" {
			fmt.Fprintf(out, "%s (%s): %s\n", ui.Printable(m.String()), m.Reason, ui.Printable(m.Remedy))
		}
	}
	for _, s := range p.Unseen {
		fmt.Fprintf(out, "No answer from %s\n", ui.Printable(s))
	}
	for _, s := range p.Cures {
		fmt.Fprintf(out, "To see more, %s.\n", ui.Printable(s))
	}
	return nil
}
