package experiment

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// TestMissing: a write is lost if its key is not there, or is there at another revision than was acknowledged. One without an answer is not lost.
func TestMissing(t *testing.T) {
	acked := revisions{"a": 5, "b": 6, "c": 7, "unknown": 0}
	for _, x := range []struct {
		have revisions
		want []string
	}{
		{revisions{"a": 5, "b": 6, "c": 7, "nobody's": 8}, nil},
		{revisions{"a": 5, "c": 7}, []string{"b"}},
		{revisions{"a": 5, "b": 9, "c": 7}, []string{"b"}},
		{nil, []string{"a", "b", "c"}},
	} {
		if got := slices.Sorted(maps.Keys(acked.missing(x.have))); !slices.Equal(got, x.want) {
			t.Errorf("of %v missing: %q, not %q", x.have, got, x.want)
		}
	}
}

// TestDistribution: quantiles are measured values, by nearest rank.
func TestDistribution(t *testing.T) {
	var v []float64
	for i := 100; i >= 1; i-- {
		v = append(v, float64(i))
	}
	if got, want := distribution(v), (Dist{N: 100, Sum: 5050, NonZero: 100, Min: 1, P25: 25, P50: 50, P75: 75, P90: 90, P99: 99, Max: 100}); got != want {
		t.Errorf("of 1 to 100: %+v, not %+v", got, want)
	}
	if v[0] != 100 {
		t.Error("the values were sorted in place")
	}
	if got, want := distribution([]float64{0, 3}), (Dist{N: 2, Sum: 3, NonZero: 1, P75: 3, P90: 3, P99: 3, Max: 3}); got != want {
		t.Errorf("of 0 and 3: %+v, not %+v", got, want)
	}
}

// TestSummarize: a failed run is counted, and in no distribution; a value that some runs have not is no zero.
func TestSummarize(t *testing.T) {
	run := func(c, v string, values map[string]float64, err string) Run {
		return Run{Experiment: "commit-lag", Version: v, Etcd: v + ".1", Case: c, Values: values, Notes: map[string]string{"why": c}, Error: err}
	}
	s := Summarize([]Run{
		run("32", "3.5", map[string]float64{"x": 4}, ""),
		run("8", "3.6", map[string]float64{"x": 1}, ""),
		run("8", "3.5", map[string]float64{"x": 1}, ""),
		run("8", "3.5", nil, ""),
		run("8", "3.5", map[string]float64{"x": 1000}, "it broke"),
	})
	var order []string
	for _, c := range s.Cells {
		order = append(order, c.Case+" "+c.Version)
	}
	if want := []string{"8 3.5", "8 3.6", "32 3.5"}; !slices.Equal(order, want) {
		t.Errorf("cells %q, not %q", order, want)
	}
	c, ok := s.Cell("commit-lag", "8", "3.5")
	if !ok || c.Runs != 2 || c.Failed != 1 || c.Values["x"].N != 1 || c.Values["x"].Max != 1 || c.Notes["why"]["8"] != 2 || c.Etcd != "3.5.1" {
		t.Errorf("%+v", c)
	}
}

// TestPlay: runs add up over invocations, a total counts those that there are, failed sessions are kept, and a cell is given up
// after two in a row.
func TestPlay(t *testing.T) {
	out := t.TempDir()
	broken := false
	var asked []int
	e := Experiment{Name: "x", Cases: []string{"c"}, Batch: 2, Run: func(_ context.Context, s *Session, n int) error {
		asked = append(asked, n)
		if broken {
			return errors.New("it broke")
		}
		for range n {
			if err := s.Add(map[string]float64{"v": 1}, nil); err != nil {
				return err
			}
		}
		return nil
	}}
	play := func(cfg Config) error {
		cfg.Out, cfg.Versions, cfg.Log = out, []string{"3.7"}, io.Discard
		return Play(t.Context(), []Experiment{e}, cfg)
	}
	if err := play(Config{Runs: 3}); err != nil {
		t.Fatal(err)
	}
	if err := play(Config{Total: 4}); err != nil {
		t.Fatal(err)
	}
	if want := []int{2, 1, 1}; !slices.Equal(asked, want) {
		t.Errorf("sessions of %v runs, not %v", asked, want)
	}
	broken = true
	if err := play(Config{Runs: 5}); err == nil {
		t.Error("two failed sessions are no error")
	}
	s, err := ReadSummary(out)
	if err != nil {
		t.Fatal(err)
	}
	if c, _ := s.Cell("x", "c", "3.7"); c.Runs != 4 || c.Failed != 2 || c.Values["v"].Sum != 4 {
		t.Errorf("%+v", c)
	}
	var saved Summary
	if data, err := os.ReadFile(filepath.Join(out, "summary.json")); err != nil || json.Unmarshal(data, &saved) != nil {
		t.Errorf("summary.json: %v, %q", err, data)
	}
	if c, _ := saved.Cell("x", "c", "3.7"); c.Runs != 4 || c.Failed != 2 || c.Values["v"].Sum != 4 {
		t.Errorf("summary.json: %+v", c)
	}
	broken, asked = false, nil
	if err := play(Config{Total: 5}); err != nil || !slices.Equal(asked, []int{1}) { // failed runs are none
		t.Errorf("to a total of five: sessions of %v runs, %v", asked, err)
	}
	if err := play(Config{Runs: 1, Cases: []string{"no such"}}); err == nil {
		t.Error("a case that is not there is no error")
	}
	asked = nil
	if err := play(Config{Runs: 1, Cases: []string{"d", "?"}}); err != nil || len(asked) != 1 {
		t.Errorf("a pattern of cases: sessions of %v runs, %v", asked, err)
	}
	if err := play(Config{Runs: 1, Cases: []string{"["}}); err == nil {
		t.Error("a pattern that is none is no error")
	}
	file := filepath.Join(out, "x", "3.7", "c", "runs.jsonl")
	if err := os.WriteFile(file, []byte("{\"case\":\"c\"}\n{\"ca"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := Read(out); err == nil || !strings.Contains(err.Error(), "line 2") {
		t.Errorf("half a line: %v", err)
	}
}

// TestWithoutToken: the switch finds its clause in the core as it is, exactly once.
func TestWithoutToken(t *testing.T) {
	root, err := filepath.Abs("../../..")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	if _, err := withoutToken(root, dir); err != nil {
		t.Fatal(err)
	}
	changed, err := os.ReadFile(filepath.Join(dir, "eligible.go"))
	if err != nil {
		t.Fatal(err)
	}
	if strings.Contains(string(changed), tokenRule) || !strings.Contains(string(changed), noTokenRule) {
		t.Error("the clause is still there")
	}
	other := t.TempDir()
	path := filepath.Join(other, "internal", "pair", "failover")
	if err := errors.Join(os.MkdirAll(path, 0o700), os.WriteFile(filepath.Join(path, "eligible.go"), changed, 0o600)); err != nil {
		t.Fatal(err)
	}
	if _, err := withoutToken(other, dir); err == nil {
		t.Error("a core without the clause is switched off, too")
	}
}

// TestTables: the tables say what is in the summary, and that sessions failed.
func TestTables(t *testing.T) {
	s := Summarize([]Run{
		{Experiment: "commit-lag", Version: "3.6", Etcd: "3.6.16", Case: "8", Values: map[string]float64{"acked": 70, "acked_late": 5, "lost_force": 3, "late_force": 4, "all_force": 7, "lag": 9}},
		{Experiment: "commit-lag", Version: "3.6", Etcd: "3.6.16", Case: "8", Values: map[string]float64{"acked": 30, "acked_late": 0, "lost_force": 0, "late_force": 0, "all_force": 0, "lag": 2}},
		{Experiment: "commit-lag", Version: "3.6", Etcd: "3.6.16", Case: "8", Error: "it broke"},
	})
	want := "| 8 | 3.6.16 | 2 (1 failed) | 100 + 5 | 3 + 4 | 1 | 7 | 0 + 0 | 2, 9 |"
	if got := tableCommitLag(s); !strings.Contains(got, want) {
		t.Errorf("%s\nwithout\n%s", got, want)
	}
	if got := tally(map[string]int{"b": 2, "a": 2, "c": 3}); got != "3 × `c`; 2 × `a`; 2 × `b`" {
		t.Error(got)
	}
}
