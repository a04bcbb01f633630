package trace

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"twok/arbiter"
	"twok/internal/pair/agent"
	"twok/internal/pair/failover"
)

func step(site int, e failover.Event, out ...failover.Action) Line {
	l := Line{Site: site, Line: agent.Line{Event: e.Kind.String(), In: &agent.TracedEvent{Event: e}}}
	for _, a := range out {
		l.Out = append(l.Out, agent.TracedAction{Action: a})
	}
	return l
}

// stepped is the trace of an agent that starts, asks for the record, and gets no answer.
func stepped(t *testing.T) []Line {
	t.Helper()
	s := failover.New(failover.Params{}, failover.Own{})
	ls := []Line{{Line: agent.Line{Event: "start", Start: &agent.Start{}}}}
	for _, e := range []failover.Event{
		{Kind: failover.Tick, Ticks: 1, Obs: failover.Obs{Etcd: failover.EtcdNoLeader, Member: 1}},
		{Kind: failover.RecordRead, Status: failover.Unavailable},
	} {
		next, out := failover.Step(s, e)
		l := step(0, e, out...)
		l.From, l.To, l.Reason = s.Phase.String(), next.Phase.String(), next.Why.String()
		l.Ticks, l.Quiet = e.Ticks, e.Ticks
		ls, s = append(ls, l), next
	}
	if _, ok := ls[1].action(failover.ReadRecord); !ok {
		t.Fatalf("the first tick does not ask for the record: %+v", ls[1].Out)
	}
	return ls
}

func TestReplay(t *testing.T) {
	if err := Replay(stepped(t)); err != nil {
		t.Fatal(err)
	}
	for name, spoil := range map[string]func([]Line) []Line{
		"no start":             func(ls []Line) []Line { return ls[1:] },
		"an action is missing": func(ls []Line) []Line { ls[1].Out = nil; return ls },
		"another action":       func(ls []Line) []Line { ls[1].Out[0].Kind = failover.Append; return ls },
		"another phase before": func(ls []Line) []Line { ls[2].From = "claiming"; return ls },
		"another phase after":  func(ls []Line) []Line { ls[2].To = "claiming"; return ls },
		"another reason":       func(ls []Line) []Line { ls[2].Reason = "rolled-back"; return ls },
		"a tick without ticks": func(ls []Line) []Line { ls[1].Ticks = 0; return ls },
	} {
		if err := Replay(spoil(stepped(t))); !errors.Is(err, ErrRefused) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// Traces are merged by time. A last line that a kill has cut short is left out, and any other line
// that cannot be read is an error.
func TestRead(t *testing.T) {
	write := func(first int64, end string) string {
		var data []byte
		for i, l := range stepped(t) {
			l.At = first + 2*int64(i)
			line, err := json.Marshal(l.Line)
			if err != nil {
				t.Fatal(err)
			}
			data = append(append(data, line...), '\n')
		}
		path := filepath.Join(t.TempDir(), "trace.jsonl")
		if err := os.WriteFile(path, append(data, end...), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	ls, err := Read(write(2, ""), write(1, `{"at":`))
	if err == nil {
		err = Replay(ls)
	}
	var sites []int
	for _, l := range ls {
		sites = append(sites, l.Site)
	}
	if err != nil || !slices.Equal(sites, []int{1, 0, 1, 0, 1, 0}) {
		t.Errorf("sites %v, %v", sites, err)
	}
	const torn = `{"t":7,"in":{"Obs{"t":9,"at":9,"start":{}}` + "\n"
	if ls, err := Read(write(1, torn), write(2, "")); err != nil || len(ls) != 7 {
		t.Errorf("a start after half a line: %d lines, %v", len(ls), err)
	}
	if _, err := Read(write(1, "{\n"), write(2, "")); err == nil || !strings.Contains(err.Error(), ":4:") {
		t.Errorf("a broken line: %v", err)
	}
}

// The lines of claimAndReturn that TestAssert spoils.
const (
	claims, reads, watches, compares = 1, 5, 7, 8
)

// claimAndReturn has the lines of a failover that the assertions check. Site 0 survives.
func claimAndReturn() []Line {
	type event = failover.Event
	type action = failover.Action
	const done = failover.Done
	read := func(generation uint64) event {
		return event{Kind: failover.RecordRead, Outcome: done, Status: failover.Readable,
			Record: arbiter.Record{ID: "r", Generation: generation}}
	}
	voters := func(ids ...uint64) event {
		e := event{Kind: failover.Tick}
		e.Obs.Voters.Count = uint8(copy(e.Obs.Voters.IDs[:], ids))
		return e
	}
	claim := arbiter.Record{ID: "r", Generation: 2, Fork: arbiter.Position{Index: 10, Term: 3}}
	return []Line{
		step(1, voters(1, 2), action{Kind: failover.ReadRecord}),
		step(0, event{Kind: failover.DataRead}, action{Kind: failover.Swap, Claim: true, Record: claim}),
		step(0, event{Kind: failover.Swapped, Outcome: done}, action{Kind: failover.Append, Term: 3}),
		step(1, read(1)), // it began before the claim
		step(1, voters(1, 2), action{Kind: failover.ReadRecord}),
		step(1, read(2), action{Kind: failover.AddLearner}),
		step(1, event{Kind: failover.MemberChanged, Outcome: done, ID: 3}),
		step(0, voters(1)),
		step(1, event{Kind: failover.Compared, Outcome: done, Equal: true}, action{Kind: failover.Promote, ID: 3}),
		step(0, voters(1, 3)),
	}
}

func TestAssert(t *testing.T) {
	if err := Assert(claimAndReturn(), Allowed{}); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		says    string
		spoil   func([]Line)
		allowed Allowed
	}{
		{"keeps the commit mark", func(ls []Line) { ls[claims].Out[0].Record.MarkIndex = 7 }, Allowed{}},
		{"3 is a voter", func(ls []Line) { ls[watches].In.Obs.Voters.IDs[1] = 3 }, Allowed{}},
		{"shows generation 1", func(ls []Line) { ls[reads].In.Record.Generation = 1 }, Allowed{StaleRecord: true}},
		{"the hashes differ", func(ls []Line) { ls[compares].In.Equal = false }, Allowed{OtherKeySpaces: true}},
	} {
		ls := claimAndReturn()
		c.spoil(ls)
		if err := Assert(ls, Allowed{}); !errors.Is(err, ErrRefused) || !strings.Contains(err.Error(), c.says) {
			t.Errorf("got %v, want %q", err, c.says)
		}
		if err := Assert(ls, c.allowed); (err == nil) != (c.allowed != Allowed{}) {
			t.Errorf("%s, with %+v: %v", c.says, c.allowed, err)
		}
	}
}
