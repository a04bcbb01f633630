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
		Usage: "print the record and explain what it means",
		Description: `Exit codes:
0   a record was read
2   usage error
10  absent: the key has no value
11  empty: the value is empty or contains only whitespace
12  garbage: the value is not a record, or is truncated or inconsistent
13  foreign: the value is JSON, but not a twok record
14  future: the record has a newer format; upgrade twok
20  forbidden: the store rejected the credentials
21  unavailable: the store is unreachable or is not serving requests
22  misconfigured: the URL does not point to a usable store
23  unknown: any other store error`,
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
