package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/urfave/cli/v2"

	"twok/arbiter"
	"twok/internal/pair/probe"
	"twok/internal/pair/stores"
	"twok/internal/ui"
)

func arbiterProbeCommand() *cli.Command {
	return &cli.Command{
		Name:      "probe",
		ArgsUsage: "[URL]",
		Usage:     "test whether a store's compare-and-swap is atomic",
		Description: `Writes to a scratch key beside the record, named
RECORD.probe.NAME; the record itself is neither read nor written. The scratch key is overwritten,
never removed. Each agent does the same when it starts, and claims only after a first pass.

If an S3 store refuses every If-Match with quotes and passes without them, that is noted in the
object RECORD.probe.if_match. Agents and commands then leave the quotes out.

A probe can only disprove: a store that is replicated asynchronously, or restored from a
backup, passes and is wrong all the same (docs/design/protocol.md, A1).

Exit codes:
0   nothing speaks against the store
2   wrong usage
20  forbidden: the store refused these credentials
21  unavailable: the store was not reached or is not serving
22  misconfigured: this URL does not lead to a usable store
23  unknown: the store could not be tried
25  untrusted: its compare-and-swap is not atomic; the output says what it did`,
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "arbiter", EnvVars: []string{"TWOK_ARBITER"},
				Usage: "`URL` of the pair's record, if it is not the argument"},
			&cli.StringFlag{Name: "as", Value: "cli", Usage: "`NAME` of the scratch key"},
			&cli.IntFlag{Name: "clients", Value: 8, Usage: "how many clients race"},
			&cli.IntFlag{Name: "rounds", Value: 10, Usage: "how many races"},
			&cli.DurationFlag{Name: "claim-after", Value: 20 * time.Second,
				Usage: "the agents' setting: a quarter of it is what a call may take"},
			&cli.DurationFlag{Name: "timeout", Value: 10 * time.Second,
				Usage: "give up a call after this `TIME`"},
			&cli.BoolFlag{Name: "json", Usage: "print one JSON object"},
		},
		Action: arbiterProbe,
	}
}

func arbiterProbe(c *cli.Context) error {
	raw := c.String("arbiter")
	// An argument wins over the environment.
	onLine := c.IsSet("arbiter") && raw != os.Getenv(envName("arbiter"))
	switch {
	case c.NArg() == 1 && !onLine:
		raw = stores.Tidy(c.Args().First())
	case c.NArg() > 0:
		got := strings.Join(c.Args().Slice(), " ")
		return ui.UsageError("twok arbiter probe takes one URL, got %q", got)
	case raw == "":
		return ui.UsageError("twok arbiter probe needs the URL of a record")
	}
	if c.Int("clients") < 2 || c.Int("rounds") < 1 || c.Int("clients") > 64 {
		return ui.UsageError("--clients is 2 to 64, --rounds at least 1")
	}
	name := c.String("as")
	if name == "" || strings.Trim(name, "abcdefghijklmnopqrstuvwxyz0123456789-") != "" {
		return ui.UsageError("--as %q: small letters, digits and hyphens", name)
	}
	url := stores.BesideRecord(raw, ".probe."+name)
	if _, err := stores.OpenFlag(raw, nil); err != nil {
		return err
	}
	rep, err := probe.Run(c.Context, probe.Config{
		Open:    func() (arbiter.Register, error) { return stores.OpenFlag(url, nil) },
		Clients: c.Int("clients"), Rounds: c.Int("rounds"), Timeout: c.Duration("timeout"),
		ClaimAfter: c.Duration("claim-after"), RunID: arbiter.NewNonce(),
	})
	if err != nil {
		if errors.Is(err, probe.ErrBusy) {
			return ui.Hint(ui.WithCode(err, exitUnknown),
				"another probe runs under this name: wait for it, or give another --as NAME")
		}
		return arbiterError(err)
	}
	if c.Bool("json") {
		err = ui.PrintJSON(c.App.Writer, rep)
	} else {
		err = showProbe(c.App.Writer, url, rep)
	}
	if err == nil && rep.Problem != nil {
		err = ui.Hint(ui.WithCode(fmt.Errorf("%s: %s", url, rep.Problem), exitUntrusted), rep.Problem.Remedy)
	}
	return err
}

func showProbe(out io.Writer, url string, rep probe.Report) error {
	w := tabwriter.NewWriter(out, 0, 8, 2, ' ', 0)
	verdict := "nothing speaks against this store"
	if rep.Problem != nil {
		verdict = "do not use this store: " + rep.Problem.String()
	}
	fmt.Fprintf(w, "verdict\t%s\n", verdict)
	fmt.Fprintf(w, "scratch\t%s\n", url)
	fmt.Fprintf(w, "races\t%d with one winner of %d, %d repeated\n",
		rep.Rounds, rep.Clients, rep.Repeated)
	fmt.Fprintf(w, "storm\t%d swaps applied\n", rep.Storm)
	if rep.Unquoted {
		fmt.Fprintln(w, "if-match\twithout quotes, because this store refuses the quoted form; "+
			"agents and commands do the same")
	}
	for _, l := range []struct {
		name string
		probe.Latency
	}{{"read", rep.Read}, {"swap", rep.Swap}} {
		fmt.Fprintf(w, "%s\t%d calls, p50 %v, p99 %v, max %v\n",
			l.name, l.Calls, brief(l.P50), brief(l.P99), brief(l.Max))
	}
	for _, s := range rep.Warnings {
		fmt.Fprintf(w, "warning\t%s\n", s)
	}
	return w.Flush()
}

func brief(d time.Duration) time.Duration {
	if d < 10*time.Millisecond {
		return d.Round(10 * time.Microsecond)
	}
	return d.Round(time.Millisecond)
}
