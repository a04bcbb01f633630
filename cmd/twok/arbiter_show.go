package main

import (
	"encoding/json"
	"fmt"
	"time"

	"github.com/urfave/cli/v2"

	"twok/internal/daemon/setting"
	"twok/internal/pair/recordtext"
	"twok/internal/ui"
)

func arbiterShowCommand() *cli.Command {
	return newCommand(&showOptions{}, &cli.Command{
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
	})
}

type showOptions struct{ pairOptions }

func (o *showOptions) settings() setting.Set {
	return append(o.readSettings("print one JSON object {arbiter, version, words, record}"),
		o.settingsFileSetting())
}

func (o *showOptions) run(c *cli.Context) error {
	reg, rec, err := o.openRecord(c.Context)
	if err != nil {
		return err
	}
	now := time.Now()
	if !o.json {
		return recordtext.Show(c.App.Writer, rec.Record, now)
	}
	return ui.PrintJSON(c.App.Writer, struct {
		Arbiter string          `json:"arbiter"`
		Version string          `json:"version"`
		Words   []string        `json:"words"`
		Record  json.RawMessage `json:"record"` // as it is stored
	}{fmt.Sprint(reg), rec.version.Tag(), recordtext.Explain(rec.Record, now), rec.data})
}
