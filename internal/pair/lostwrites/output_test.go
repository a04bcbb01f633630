package lostwrites

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"strings"
	"testing"
)

// The table and the JSON say the same of a listing, also of bytes that are not text.
func TestOutput(t *testing.T) {
	value := func(text string) Value { return Value{n: len(text), mem: []byte(text)} }
	shared := State{Known: true, Exists: true, Mod: 2, Value: value("shared")}
	l := &Listing{Dir: "/aside", Member: 0xa, Cluster: 0xc, LowRevision: 2, HighRevision: 2,
		Fork: Fork{Low: 9, High: 9, Source: "--fork"},
		Changes: []Change{
			{Revision: 3, Index: 10, Key: []byte("k"), Value: value("\xff"), Lease: 0xee, Old: shared},
			{Revision: 4, Index: 11, Key: []byte("\x00gone"), Delete: true, Certainty: Possibly},
		},
		Keys: []Key{
			{Key: []byte("k"), Changes: 1, Revision: 3, AtFork: shared, Status: Lost,
				Lost: State{Known: true, Exists: true, Mod: 3, Value: value("\xff")}},
			{Key: []byte("\x00gone"), Changes: 1, Revision: 4, Status: Same, Lost: State{Known: true}},
		}}
	var table, text bytes.Buffer
	if err := errors.Join(l.WriteTable(&table), l.WriteJSON(&table), l.Script(&table, Replay{})); err != nil {
		t.Fatal(err)
	}
	if all := table.String(); strings.Contains(all, "shared") || strings.Contains(all, `"value`) || !strings.Contains(all, "(6 bytes)") {
		t.Errorf("values were not asked for:\n%s", all)
	}
	table.Reset()
	l.ShowValues = true
	if err := errors.Join(l.WriteTable(&table), l.WriteJSON(&text)); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"a of cluster c", "2 changes of 2 keys", "1 lost, 1 the same, 0 superseded",
		`3.0 10 "k" "shared" "\xff" ee yes lost`, `4.0 11 "\x00gone" (not known) (deleted) - possibly same`} {
		if !strings.Contains(strings.Join(strings.Fields(table.String()), " "), want) {
			t.Errorf("%q is missing:\n%s", want, &table)
		}
	}
	var r Report
	if err := json.Unmarshal(text.Bytes(), &r); err != nil || !r.Compared || len(r.Changes) != 2 || len(r.Keys) != 2 {
		t.Fatalf("%v:\n%s", err, &text)
	}
	put, del := r.Changes[0], r.Changes[1]
	if string(put.New.Value) != "\xff" || put.New.Text != nil || *put.Old.Is.Text != "shared" ||
		del.Op != "delete" || del.KeyText != nil || del.Old.Known {
		t.Errorf("%s", &text)
	}
}

// A key that may predate the fork is replayed only on request.
func TestScriptLeavesWhatMayBeShared(t *testing.T) {
	for _, c := range []struct {
		mayPredate, overwrite, written bool
		status                         Status
		lowest                         uint64
	}{
		{status: NotCompared, written: true},
		{status: NotCompared, mayPredate: true},
		{status: NotCompared, mayPredate: true, overwrite: true, written: true},
		{status: Lost, mayPredate: true},
		{status: Superseded, mayPredate: true, overwrite: true, lowest: 1},
		{status: Superseded, overwrite: true, lowest: 1, written: true},
	} {
		l := &Listing{Fork: Fork{Low: cmp.Or(c.lowest, 7)}, LowRevision: 2, HighRevision: 9, Keys: []Key{{Key: []byte("k"), Status: c.status,
			MayPredateFork: c.mayPredate, Lost: State{Known: true, Exists: true}}}}
		var script bytes.Buffer
		if err := l.Script(&script, Replay{Conflicts: c.overwrite}); err != nil {
			t.Fatal(err)
		}
		warns := strings.Contains(script.String(), "\necho '1 keys were left out")
		if strings.Contains(script.String(), "\nwrite 1 '") != c.written || warns == c.written {
			t.Errorf("%+v:\n%s", c, &script)
		}
	}
}
