package experiment

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"twok/testing/lab"
)

// Only a swap that was won after the cut counts, and of two the later one.
func TestWinnerSince(t *testing.T) {
	cut := time.UnixMilli(10_000)
	won := func(at int) string { return fmt.Sprintf(`{"t":%d,"from":"claiming","to":"appending"}`+"\n", at) }
	lost := `{"t":15000,"from":"claiming","to":"releasing"}` + "\n" + `{"t":20`
	files := []string{filepath.Join(t.TempDir(), "a"), filepath.Join(t.TempDir(), "b")}
	for _, c := range []struct {
		a, b string
		want int
	}{
		{won(13_000), lost, 0},
		{lost, won(13_000), 1},
		{won(14_000), won(13_000), 0},
		{won(9_000), lost, -1},
	} {
		if err := errors.Join(os.WriteFile(files[0], []byte(c.a), 0o600), os.WriteFile(files[1], []byte(c.b), 0o600)); err != nil {
			t.Fatal(err)
		}
		if got, err := winnerSince(cut, files...); err != nil || got != c.want {
			t.Errorf("%+v: %d, %v", c, got, err)
		}
	}
	if _, err := winnerSince(cut, "/nowhere"); err == nil {
		t.Error("a trace that is not there is no error")
	}
}

// TestLossCounts: a round that lost something is kept as that, and is an error.
func TestLossCounts(t *testing.T) {
	took, notes := map[string]float64{"whole": 1}, map[string]string{"survivor": "the follower"}
	values, notes, err := audited(took, notes, lab.AuditReport{Acked: 100, HashesEqual: true}, 40)
	if want := map[string]float64{"whole": 1, "acked": 60, "lost": 0}; err != nil || !maps.Equal(values, want) || notes["survivor"] != "the follower" {
		t.Errorf("a good round: %v, %v, %v", values, notes, err)
	}
	values, notes, err = audited(took, notes, lab.AuditReport{Acked: 100, LostKeys: 7, Findings: 7, HashesEqual: true}, 0)
	if want := map[string]float64{"acked": 100, "lost": 7}; err == nil || !maps.Equal(values, want) || notes["survivor"] != "not counted" {
		t.Errorf("a loss: %v, %v, %v", values, notes, err)
	}
	if values, _, err = audited(took, notes, lab.AuditReport{Acked: 100}, 0); err == nil || values != nil {
		t.Errorf("unequal hashes: %v, %v", values, err)
	}
}

// TestCuts: two cuts of one pair are measured, and the traces of its agents are checked.
func TestCuts(t *testing.T) {
	lab.Long(t)
	t.Setenv(Twok.env(), lab.Twok(t))
	cfg := Config{Out: t.TempDir(), Versions: []string{"3.7"}, Cases: []string{"link"}, Runs: 2,
		Log: t.Output()}
	if err := Play(lab.Context(t), []Experiment{cuts()}, cfg); err != nil {
		t.Fatal(err)
	}
	s, err := ReadSummary(cfg.Out)
	c, _ := s.Cell("cuts", "link", "3.7")
	v := c.Values
	if err != nil || v["first_write"].NonZero != 2 || v["whole"].NonZero != 2 ||
		v["acked"].NonZero != 2 || v["lost"].Sum != 0 || c.Notes["survivor"]["nobody claimed"] != 0 {
		t.Errorf("%v:\n%s", err, tableCuts(s))
	}
}

// TestRejoinCases: a case's name says what is done.
func TestRejoinCases(t *testing.T) {
	all := rejoinCases()
	if len(all) != 19 || !slices.Contains(all, "500MB-20000-wiped") {
		t.Errorf("%q", all)
	}
	for _, name := range all {
		if _, err := parseRejoinCase(name); err != nil {
			t.Error(err)
		}
	}
	if c, err := parseRejoinCase("50MB-1000-wiped"); err != nil || c != (rejoinCase{50, 1000, true}) {
		t.Errorf("%+v, %v", c, err)
	}
	for _, name := range []string{"50MB-1000", "50MB-1000-torn", "MB-1000-kept", "50MB-many-kept"} {
		if _, err := parseRejoinCase(name); err == nil {
			t.Errorf("%q is taken", name)
		}
	}
}

// TestRejoinMethod: what was said before the heal does not count; the last rewrite does.
func TestRejoinMethod(t *testing.T) {
	since := time.Date(2026, 1, 2, 10, 0, 0, 500, time.UTC)
	for _, c := range []struct{ log, trace, wantLog, wantGot string }{
		{`{"ts":"2026-01-02T09:59:00Z","msg":"applied snapshot"}`, `{"t":"2026-01-02T09:59:00Z","keep_log":true}`, "not said", "entries"},
		{`{"ts":"2026-01-02T10:00:01Z","msg":"applied snapshot"}`, `{"t":"2026-01-02T10:00:01Z","keep_log":false}`, "empty", "snapshot"},
		{`{"ts":"2026-01-02T10:00:01Z","msg":"applying snapshot"}`, `{"t":"2026-01-02T10:00:01Z"}`, "not said", "entries"},
		{"", "{\"t\":\"2026-01-02T10:00:01Z\",\"keep_log\":false}\n{\"t\":\"2026-01-02T10:00:02Z\",\"keep_log\":true}", "kept", "entries"},
	} {
		dir := t.TempDir()
		log, trace := filepath.Join(dir, "log"), filepath.Join(dir, "trace")
		if err := errors.Join(os.WriteFile(log, []byte("no JSON\n"+c.log+"\n"), 0o600), os.WriteFile(trace, []byte(c.trace+"\n"), 0o600)); err != nil {
			t.Fatal(err)
		}
		notes, err := rejoinMethod(log, trace, since)
		if err != nil || notes["log"] != c.wantLog || notes["got"] != c.wantGot {
			t.Errorf("%s, %s: %v, %v", c.log, c.trace, notes, err)
		}
	}
	if _, err := rejoinMethod("/nowhere", "/nowhere", since); err == nil {
		t.Error("files that are not there are no error")
	}
}

// TestStopwatch: a write counts if it began and ended in the window; a client does one at a time.
func TestStopwatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		begun := time.Time{}
		start := time.Now()
		put := func(context.Context, int, int) error { time.Sleep(300 * time.Millisecond); return nil }
		took, err := stopwatch(t.Context(), put, 2, time.Second, 2*time.Second, func() error { begun = time.Now(); return nil })
		if err != nil {
			t.Fatal(err)
		}
		// Of each client those that begin at 1.2, 1.5, 1.8, 2.1, 2.4 and 2.7 s; not 0.9 to 1.2.
		if len(took) != 12 || slices.Max(took) != 300*time.Millisecond || slices.Min(took) != 300*time.Millisecond {
			t.Errorf("%v", took)
		}
		if begun.Sub(start) != time.Second {
			t.Errorf("the window began after %s", begun.Sub(start))
		}
	})
	synctest.Test(t, func(t *testing.T) {
		broken := errors.New("it broke")
		if _, err := stopwatch(t.Context(), func(_ context.Context, client, seq int) error {
			time.Sleep(time.Second)
			if client == 1 && seq == 2 {
				return broken
			}
			return nil
		}, 2, time.Second, 4*time.Second, func() error { return nil }); !errors.Is(err, broken) {
			t.Errorf("a failed write: %v", err)
		}
	})
}

// TestLatencies: rate and quantiles of a window, and the ratios of a pair.
func TestLatencies(t *testing.T) {
	var took []time.Duration
	for i := range 100 {
		took = append(took, time.Duration(100-i)*time.Millisecond)
	}
	v, err := latencies(took, 20*time.Second)
	if want := map[string]float64{"rate": 5, "p50": 0.05, "p90": 0.09, "p99": 0.099, "max": 0.1}; err != nil || !maps.Equal(v, want) {
		t.Errorf("%v, not %v; %v", v, want, err)
	}
	if _, err := latencies(nil, time.Second); err == nil {
		t.Error("a window without a write is no error")
	}
	got, err := paired(map[string]float64{"rate": 90, "agent_leader_cpu": 0.01}, map[string]float64{"rate": 100})
	if want := map[string]float64{"with_rate": 90, "without_rate": 100, "ratio_rate": 0.9, "with_agent_leader_cpu": 0.01}; err != nil || !maps.Equal(got, want) {
		t.Errorf("%v, not %v; %v", got, want, err)
	}
	if _, err := paired(map[string]float64{"rate": 90}, map[string]float64{"rate": 0}); err == nil {
		t.Error("a ratio to zero")
	}
}

// TestUsage: CPU is what was used since before, by site; memory that of the end. Without agents there is none.
func TestUsage(t *testing.T) {
	at := time.Now()
	before := usage{at: at, etcd: map[string]lab.Usage{"a": {CPU: time.Second}, "b": {CPU: 5 * time.Second}}, agents: map[string]lab.Usage{"b": {CPU: time.Second}}}
	after := usage{at: at.Add(10 * time.Second), etcd: map[string]lab.Usage{"a": {CPU: 6 * time.Second, RSS: 3, RSSAnon: 2}, "b": {CPU: 7 * time.Second, RSS: 5, RSSAnon: 4}},
		agents: map[string]lab.Usage{"b": {CPU: 2 * time.Second, RSS: 7, RSSAnon: 6}}}
	v := map[string]float64{}
	after.add(v, before, "b")
	want := map[string]float64{"etcd_follower_cpu": 0.5, "etcd_follower_rss": 3, "etcd_follower_private": 2, "etcd_leader_cpu": 0.2, "etcd_leader_rss": 5, "etcd_leader_private": 4,
		"agent_leader_cpu": 0.1, "agent_leader_rss": 7, "agent_leader_private": 6}
	if !maps.Equal(v, want) {
		t.Errorf("%v, not %v", v, want)
	}
}

// TestTimesTables: the tables say what is in the summary.
func TestTimesTables(t *testing.T) {
	run := func(e, c string, notes map[string]string, values map[string]float64) Run {
		return Run{Experiment: e, Version: "3.6", Etcd: "3.6.16", Case: c, Values: values, Notes: notes}
	}
	s := Summarize([]Run{
		run("baselines", "three", nil, map[string]float64{"first_write": 1.5, "redundant": 0.25, "bytes": 2e6, "acked": 10, "lost": 1}),
		run("return-cost", "50MB-1000-wiped", map[string]string{"log": "empty", "got": "snapshot"}, map[string]float64{"db": 51e6, "bytes": 52e6, "to_loser": 51.5e6, "link_bytes": 53e6, "whole": 7}),
		run("steady-state", "32", nil, map[string]float64{"with_rate": 900, "without_rate": 1000, "ratio_rate": 0.9, "with_agent_leader_cpu": 0.015}),
	})
	for got, wants := range map[string][]string{
		tableBaselines(s): {"| three | 3.6.16 | 1 | 1.50 s, 1.50 s | 0.25 s, 0.25 s | 2.00 MB, 2.00 MB | 1 of 10 |"},
		tableReturn(s):    {"| Filled up to | Missed writes | Disk | etcd 3.6.16 |\n", "| 50 MB | 1000 | wiped | 52.00 MB, 7.0 s, snapshot |\n", "| 51.0 MB | 1000 | wiped | 3.6.16 | 1 | 1 × `empty` | 1 × `snapshot` | 52.00 MB, 52.00 MB | 51.50 MB, 51.50 MB | 53.00 MB, 53.00 MB | 7.00 s, 7.00 s |"},
		tableSteady(s):    {"| 32 | 3.6.16 | 1 | writes/s | 900 (900–900) | 1000 (1000–1000) | 0.900 (0.900–0.900), 0.900, 0.900 |", "| 32 | 3.6.16 | leader | 1.5 (1.5–1.5) | – | – |"},
	} {
		for _, want := range wants {
			if !strings.Contains(got, want) {
				t.Errorf("%s\nwithout\n%s", got, want)
			}
		}
	}
}
