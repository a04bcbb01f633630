package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"twok/arbiter"
	"twok/arbiter/httpcas"
	"twok/internal/pair/stores"
	"twok/internal/ui"
)

// Exit codes of `twok arbiter show`, and of every command that ends because of
// what the arbiter said.
const (
	exitAbsent        = 10
	exitEmpty         = 11 // no bytes, or white space only
	exitGarbage       = 12
	exitForeign       = 13
	exitFuture        = 14
	exitForbidden     = 20
	exitUnavailable   = 21
	exitMisconfigured = 22
	exitUnknown       = 23
	exitConflict      = 24
	exitUntrusted     = 25 // of probe: the store does not keep its promise
)

func arbiterCommand() *cli.Command {
	return &cli.Command{
		Name:  "arbiter",
		Usage: "serve or inspect the record that decides who survives",
		Description: "The record is one value in a store with an atomic compare-and-swap, " +
			"named by a URL:\n" +
			"http[s]://HOST[:PORT]/NAME\n" +
			"s3://BUCKET/KEY[?region=…&endpoint=…&path-style=true]\n" +
			"etcd://HOST:PORT[,HOST:PORT…]/KEY[?tls=true]\n" +
			"configmap://NAMESPACE/NAME\n\n" + stores.Environment,
		Subcommands: []*cli.Command{
			arbiterServeCommand(),
			operatesPair(arbiterInitCommand()),
			operatesPair(arbiterClaimCommand()),
			operatesPair(arbiterForgetCommand()),
			operatesPair(arbiterShowCommand()),
			operatesPair(arbiterHistoryCommand()),
			operatesPair(arbiterProbeCommand()),
		},
	}
}

// arbiterFlag is --arbiter, the same in every command.
func arbiterFlag() cli.Flag {
	return &cli.StringFlag{
		Name: "arbiter", Required: true, EnvVars: []string{"TWOK_ARBITER"},
		Usage: "`URL` of the pair's record: " + stores.URLs,
	}
}

// arbiterRegister opens the register of a record. Nothing is sent.
func arbiterRegister(raw string) (arbiter.Register, error) {
	r, err := stores.OpenFlag(raw, nil)
	if err != nil {
		return nil, err
	}
	return arbiter.Current(r), nil
}

func arbiterShowCommand() *cli.Command {
	return &cli.Command{
		Name:  "show",
		Usage: "read the record once, say what it means, and print it",
		Description: `Exit codes:
0   a record was read
2   wrong usage
10  absent: the key holds no value
11  empty: a value without bytes, or white space only
12  garbage: not a record, truncated or contradictory
13  foreign: JSON that is not a twok record
14  future: a record of a newer format; upgrade twok
20  forbidden: the store refused these credentials
21  unavailable: the store was not reached or is not serving
22  misconfigured: this URL does not lead to a usable store
23  unknown: any other error of the store`,
		Flags: recordFlags("print one JSON object {arbiter, version, words, record}"),
		Action: withRecord(func(c *cli.Context, r arbiter.Register, rec storedRecord) error {
			if c.Bool("json") {
				return ui.PrintJSON(c.App.Writer, struct {
					Arbiter string          `json:"arbiter"`
					Version string          `json:"version"`
					Words   []string        `json:"words"`
					Record  json.RawMessage `json:"record"` // as it is stored
				}{fmt.Sprint(r), rec.version.Tag(), words(rec.Record, time.Now()), rec.data})
			}
			return showTable(c.App.Writer, rec.Record, time.Now())
		}),
	}
}

// recordFlags are those of a command that reads the record once.
func recordFlags(json string) []cli.Flag {
	return []cli.Flag{
		arbiterFlag(),
		configDirFlag(),
		&cli.BoolFlag{Name: "json", Usage: json},
		&cli.DurationFlag{Name: "timeout", Value: httpcas.DefaultTimeout,
			Usage: "give up after this `TIME`"},
	}
}

// storedRecord is a record with the bytes and the version that the store returned.
type storedRecord struct {
	arbiter.Record
	data    []byte
	version arbiter.Version
}

// withRecord reads the record and hands it to f.
func withRecord(f func(*cli.Context, arbiter.Register, storedRecord) error) cli.ActionFunc {
	return func(c *cli.Context) error {
		r, err := arbiterRegister(c.String("arbiter"))
		if err != nil {
			return err
		}
		rec, err := readWithin(c.Context, c, r)
		if err != nil {
			return err
		}
		return f(c, r, rec)
	}
}

// readWithin is readRecord within --timeout.
func readWithin(ctx context.Context, c *cli.Context, r arbiter.Register) (storedRecord, error) {
	ctx, cancel := context.WithTimeout(ctx, c.Duration("timeout"))
	defer cancel()
	return readRecord(ctx, r)
}

// readRecord reads and decodes the record. Its error has a hint and an exit code. If the value
// cannot be decoded, its bytes and version are returned with the error.
func readRecord(ctx context.Context, r arbiter.Register) (storedRecord, error) {
	data, v, err := r.Read(ctx)
	if err != nil {
		return storedRecord{}, arbiterError(err)
	}
	if !v.Exists() {
		err := fmt.Errorf("read %v: absent: the key holds no value", r)
		return storedRecord{}, ui.Hint(ui.WithCode(err, exitAbsent),
			"check the name at the end of the URL; the agents of a new pair create the record")
	}
	rec, err := arbiter.Decode(data)
	if err != nil {
		err = arbiterError(fmt.Errorf("read %v: %w", r, err))
	}
	return storedRecord{rec, data, v}, err
}

// arbiterError gives an error of a register or of Decode its exit code and hint.
func arbiterError(err error) error {
	const look = "nothing overwrites it; find out who wrote it, and check the URL"
	for _, c := range []struct {
		is   error
		code int
		hint string
	}{
		{arbiter.ErrEmpty, exitEmpty, look},
		{arbiter.ErrWhitespace, exitEmpty, look},
		{arbiter.ErrGarbage, exitGarbage, look},
		{arbiter.ErrForeign, exitForeign, look},
		{arbiter.ErrFuture, exitFuture, "upgrade this twok to the version that wrote the record"},
	} {
		if errors.Is(err, c.is) {
			return ui.Hint(ui.WithCode(err, c.code), c.hint)
		}
	}
	switch arbiter.Class(err) {
	case nil:
		return nil
	case arbiter.ErrForbidden:
		return ui.Hint(ui.WithCode(err, exitForbidden),
			"check the credentials (see `twok arbiter --help`) and the store's access rules")
	case arbiter.ErrUnavailable:
		return ui.Hint(ui.WithCode(err, exitUnavailable),
			"check that the arbiter runs and that this machine reaches it")
	case arbiter.ErrMisconfigured:
		return ui.Hint(ui.WithCode(err, exitMisconfigured),
			"check the URL and the store's settings; docs/arbiters shows those of each store")
	case arbiter.ErrConflict:
		return ui.Hint(ui.WithCode(err, exitConflict),
			"somebody else wrote the record; look at it with `twok arbiter show` and try again")
	}
	return ui.Hint(ui.WithCode(err, exitUnknown),
		"read the record with `twok arbiter show` to see what happened")
}

// showTable prints the record for people. now is only for "… ago".
func showTable(out io.Writer, r arbiter.Record, now time.Time) error {
	for _, s := range words(r, now) {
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
		row("claimed", "%s, %s", showTime(r.ClaimedAt, now), ui.Printable(r.Reason))
		row("claim end", "%s", showPosition(r.ClaimEnd))
		row("fork", "%s", showPosition(r.Fork))
		if r.Confirmed == (arbiter.Position{}) {
			row("confirmed", "not yet, or whole again")
		} else {
			row("confirmed", "%s, %s", showPosition(r.Confirmed), showTime(r.ConfirmedAt, now))
		}
	}
	if r.WholeGeneration == 0 {
		row("whole", "no note")
	} else {
		row("whole", "at generation %d, %s and %s, %s", r.WholeGeneration,
			arbiter.FormatID(r.WholeMembers[0]),
			arbiter.FormatID(r.WholeMembers[1]), showTime(r.WholeAt, now))
	}
	if r.MarkGeneration != 0 {
		row("commit mark", "index %d at generation %d", r.MarkIndex, r.MarkGeneration)
	}
	flags := r.Flags()
	maps.DeleteFunc(flags, func(_ string, set *bool) bool { return !*set })
	row("flags", "%s", cmp.Or(strings.Join(slices.Sorted(maps.Keys(flags)), " "), "none"))
	row("created", "%s", showTime(r.CreatedAt, now))
	row("written", "%s", showTime(r.WrittenAt, now))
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
	return historyTable(out, r, now)
}

func showPosition(p arbiter.Position) string {
	if p == (arbiter.Position{}) {
		return "none"
	}
	return fmt.Sprintf("index %d, term %d", p.Index, p.Term)
}

func showTime(ms int64, now time.Time) string {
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
