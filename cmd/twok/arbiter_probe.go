package main

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/urfave/cli/v2"

	"twok/arbiter"
	"twok/internal/daemon/setting"
	"twok/internal/install"
	"twok/internal/pair/probe"
	"twok/internal/pair/stores"
	"twok/internal/redact"
	"twok/internal/ui"
)

func arbiterProbeCommand() *cli.Command {
	o := &probeOptions{scratchName: "cli", clients: 8, rounds: 10, claimAfter: 20 * time.Second}
	o.timeout = 10 * time.Second
	return newCommand(o, &cli.Command{
		Name:      "probe",
		ArgsUsage: "[URL]",
		Usage:     "test whether a store's compare-and-swap is atomic",
		Description: `Tests the store by writing to the scratch key RECORD.probe.NAME. The record itself
is neither read nor written. The scratch key is overwritten but never deleted. Each agent runs
the same probe at startup, and does not claim until the probe has passed once.

If an S3 store rejects every quoted If-Match value but passes with unquoted ones, the probe notes
this in the object RECORD.probe.if_match. Agents and commands then omit the quotes.

A store that twok recognizes as possibly unsafe fails, unless its URL has the parameter
consistent=true (docs/arbiters/README.md#unsafe-stores). Passing does not prove that a store is
safe: the probe cannot test replication or durability (docs/design/protocol.md, A1).

Exit codes:
0   the tests passed; there may be warnings
2   usage error
20  forbidden: the store rejected the credentials
21  unavailable: the store is unreachable or is not serving requests
22  misconfigured: the URL does not point to a usable store
23  unknown: the store could not be tested
25  untrusted: the store can lose a claim; see the output for details`,
	})
}

type probeOptions struct {
	pairOptions
	arbiterAsFlag   bool // the command line has --arbiter, which rules an argument out
	scratchName     string
	clients, rounds int
	claimAfter      time.Duration
}

func (o *probeOptions) settings() setting.Set {
	return setting.Set{
		arbiterSetting(&o.arbiter, "`URL` of the pair's record, instead of the argument"),
		setting.Text(&o.scratchName, "as", "`NAME` of the scratch key"),
		setting.Int(&o.clients, "clients", "number of concurrent clients"),
		setting.Int(&o.rounds, "rounds", "number of races between the clients"),
		setting.Duration(&o.claimAfter, "claim-after",
			"the agents' --claim-after; a request may take up to a quarter of it"),
		timeoutSetting(&o.timeout, "maximum `TIME` for each request"),
		setting.Bool(&o.json, "json", "print one JSON object"),
		o.settingsFileSetting(),
	}
}

func (o *probeOptions) complete(c *cli.Context, settings setting.Set) error {
	o.arbiterAsFlag = settings.Named("arbiter").Origin() == "--arbiter"
	return o.completeWith(c, settings, func() install.Target {
		t := o.target()
		if c.Args().Present() {
			t.Arbiter = stores.Normalize(c.Args().First())
		}
		return t
	})
}

func (o *probeOptions) run(c *cli.Context) error {
	raw := o.arbiter
	switch {
	case c.NArg() == 1 && !o.arbiterAsFlag: // an argument wins over the environment
		raw = stores.Normalize(c.Args().First())
	case c.NArg() > 0:
		got := strings.Join(c.Args().Slice(), " ")
		return ui.UsageError("twok arbiter probe takes one URL, got %q", got)
	case raw == "":
		return ui.UsageError("twok arbiter probe needs the URL of a record")
	}
	if o.clients < 2 || o.rounds < 1 || o.clients > 64 {
		return ui.UsageError("--clients must be between 2 and 64, and --rounds at least 1")
	}
	name := o.scratchName
	if name == "" || strings.Trim(name, "abcdefghijklmnopqrstuvwxyz0123456789-") != "" {
		return ui.UsageError("--as %q: use only lowercase letters, digits and hyphens", name)
	}
	url := stores.BesideRecord(raw, ".probe."+name)
	if _, err := stores.OpenFlag(raw, nil); err != nil {
		return err
	}
	rep, err := probe.Run(c.Context, probe.Config{
		Open:    func() (arbiter.Register, error) { return stores.OpenFlag(url, nil) },
		Clients: o.clients, Rounds: o.rounds, Timeout: o.timeout,
		ClaimAfter: o.claimAfter, Consistent: stores.IsVouchedFor(raw), RunID: arbiter.NewNonce(),
	})
	if err != nil {
		if errors.Is(err, probe.ErrBusy) {
			return ui.Hint(ui.WithCode(err, exitUnknown),
				"another probe is using this name: wait for it, or pass a different --as NAME")
		}
		return arbiterError(err)
	}
	if o.json {
		err = ui.PrintJSON(c.App.Writer, rep)
	} else {
		err = showProbe(c.App.Writer, url, rep)
	}
	if err == nil && rep.Problem != nil {
		err = fmt.Errorf("%s: %s", url, rep.Problem)
		return ui.Hint(ui.WithCode(err, exitUntrusted), rep.Problem.Remedy)
	}
	return err
}

func showProbe(out io.Writer, url string, rep probe.Report) error {
	w := tabwriter.NewWriter(out, 0, 8, 2, ' ', 0)
	result := "no problems found with this store"
	if rep.Problem != nil {
		result = "do not use this store: " + rep.Problem.String()
	}
	fmt.Fprintf(w, "verdict\t%s\n", result)
	fmt.Fprintf(w, "scratch\t%s\n", redact.URLs(url))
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
			l.name, l.Calls, roundLatency(l.P50), roundLatency(l.P99), roundLatency(l.Max))
	}
	if !rep.CredentialsExpiry.IsZero() {
		fmt.Fprintf(w, "expiry\tthe credentials are valid until %s\n",
			rep.CredentialsExpiry.UTC().Format(time.RFC3339))
	}
	if rep.Problem == nil {
		fmt.Fprintf(w, "untested\t%s\n", rep.Untested)
	}
	for _, s := range rep.Warnings {
		fmt.Fprintf(w, "warning\t%s\n", s)
	}
	return w.Flush()
}

func roundLatency(d time.Duration) time.Duration {
	if d < 10*time.Millisecond {
		return d.Round(10 * time.Microsecond)
	}
	return d.Round(time.Millisecond)
}
