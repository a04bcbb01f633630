package lostwrites

import (
	"bytes"
	"regexp"
	"strings"
	"testing"
)

func TestScriptReplaysTransactionsWhole(t *testing.T) {
	// written has the keys of each transaction that the script runs.
	written := func(r Replay, edit func(map[string]*Key)) string {
		l := &Listing{Fork: Fork{Low: 7, High: 7}}
		for revision, keys := range []string{"ab", "bc", "d"} {
			for _, k := range keys {
				l.Changes = append(l.Changes, Change{Revision: int64(3 + revision), Key: []byte{byte(k)}})
			}
		}
		l.summarize()
		byName := map[string]*Key{}
		for i := range l.Keys {
			byName[string(l.Keys[i].Key)] = &l.Keys[i]
		}
		edit(byName)
		var script bytes.Buffer
		if err := l.Script(&script, r); err != nil {
			t.Fatal(err)
		}
		var all []string
		for _, line := range regexp.MustCompile(`(?m)^write \d.*`).FindAllString(script.String(), -1) {
			keys := ""
			for _, m := range regexp.MustCompile(`put -- "(.)"`).FindAllStringSubmatch(line, -1) {
				keys += m[1]
			}
			all = append(all, keys)
		}
		return strings.Join(all, " ")
	}
	for name, c := range map[string]struct {
		r    Replay
		edit func(map[string]*Key)
		want string
	}{
		"all lost":              {Replay{}, func(map[string]*Key) {}, "abc d"},
		"a conflict":            {Replay{}, func(k map[string]*Key) { k["a"].Status = Superseded }, "d"},
		"a conflict, asked for": {Replay{Conflicts: true}, func(k map[string]*Key) { k["a"].Status = Superseded }, "abc d"},
		"one is the same":       {Replay{}, func(k map[string]*Key) { k["b"].Status = Same }, "ac d"},
		"a lease":               {Replay{Conflicts: true}, func(k map[string]*Key) { k["d"].Lost.Lease = 1 }, "abc"},
		"a lease at the fork":   {Replay{}, func(k map[string]*Key) { k["c"].AtFork.Lease = 1 }, "d"},
		"a lease now":           {Replay{}, func(k map[string]*Key) { k["d"].Now = &Current{Lease: 1} }, "abc"},
		"a lease, asked for":    {Replay{Leased: true}, func(k map[string]*Key) { k["d"].Lost.Lease = 1 }, "abc d"},
	} {
		if got := written(c.r, c.edit); got != c.want {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}
