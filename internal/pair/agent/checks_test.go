package agent

import (
	"context"
	"encoding/json"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"twok/arbiter"
	"twok/arbiter/arbitertest"
	"twok/internal/daemon"
	"twok/internal/daemon/check"
	etcdprocess "twok/internal/etcd/process"
	"twok/internal/pair/failover"
	"twok/internal/pair/observe"
	"twok/internal/pair/preflight"
)

// results are those of an agent that saw nothing wrong, but for some.
func results(t *testing.T, other map[string]check.State) []check.Result {
	t.Helper()
	var rs []check.Result
	for _, c := range preflight.Checks() {
		r := check.Result{Name: c.Name, State: check.OK, Detail: "fine"}
		if s, ok := other[c.Name]; ok {
			r = check.Result{Name: c.Name, State: s, Detail: "seen", Remedy: "do", Bars: c.Bars && s == check.Refused}
			delete(other, c.Name)
		}
		rs = append(rs, r)
	}
	if len(other) != 0 {
		t.Fatalf("no such checks: %v", other)
	}
	return rs
}

// What the checks add to a status: a refusal that bars is louder than the core's "armed", and
// nothing else is changed. The HTTP status follows.
func TestStatusWithChecks(t *testing.T) {
	armed := Status{Armed: true, Whole: true, Reason: "none", Role: "leading"}
	alone := Status{Unprotected: true, Reason: "alone", Remedy: failover.OnlyCopy.Remedy(), Role: "alone"}
	elsewhere := Status{Unprotected: true, Reason: "record-elsewhere", Remedy: failover.RecordElsewhere.Remedy(), Role: "leading"}
	for _, c := range []struct {
		name  string
		core  Status
		other map[string]check.State
		want  Status
		code  int
		warns []string
	}{
		{"nothing wrong", armed, nil, armed, 200, nil},
		{"a warning", armed, map[string]check.State{"exchange": check.Warning}, armed, 200, nil},
		{"what the core knows", armed, map[string]check.State{"record": check.Refused, "voters": check.Refused}, armed, 200, nil},
		{"barred", armed, map[string]check.State{"exchange": check.Refused, "free-space": check.Refused},
			Status{Unprotected: true, Whole: true, Reason: "preflight", Remedy: "exchange: do", Role: "leading"}, 503, []string{"exchange: seen", "free-space: seen"}},
		{"nothing is known of etcd", Status{Unprotected: true, Reason: "none", Role: "starting"}, map[string]check.State{"client-certificate": check.Refused},
			Status{Unprotected: true, Reason: "preflight", Remedy: "client-certificate: do", Role: "starting"}, 503, []string{"client-certificate: seen"}},
		{"alone", alone, nil, alone, 200, nil},
		{"alone and barred", alone, map[string]check.State{"wal-dir": check.Refused}, alone, 503, []string{"wal-dir: seen"}},
		{"the core's own reason stays", elsewhere, map[string]check.State{"wal-dir": check.Refused}, elsewhere, 503, []string{"wal-dir: seen"}},
	} {
		a := &Agent{}
		rs := results(t, c.other)
		got := c.core
		facts := statusFacts{mode: daemon.Enforce, phase: got.Phase(), armed: got.Armed, why: got.Why(),
			checks: &observe.Results{All: rs, Barring: preflight.Barring(rs, nil, false)}}
		got.Checks, got.Warnings = facts.checks.Shown(observe.Standing{})
		got.show(facts.verdict())
		a.status.Store(&got)
		if got.Armed != c.want.Armed || got.Unprotected != c.want.Unprotected || got.Reason != c.want.Reason || got.Remedy != c.want.Remedy || got.Role != c.want.Role || got.Whole != c.want.Whole {
			t.Errorf("%s: %+v", c.name, got)
		}
		w := httptest.NewRecorder()
		routesOf(a).ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/health", nil))
		var body struct {
			Checks   []check.Result
			Warnings []string
		}
		if err := json.Unmarshal(w.Body.Bytes(), &body); err != nil {
			t.Fatal(err)
		}
		for i := range rs {
			rs[i].Bars = false // the warnings show that
		}
		if w.Code != c.code || !slices.Equal(body.Checks, rs) || !slices.Equal(body.Warnings, c.warns) || body.Warnings == nil {
			t.Errorf("%s: HTTP %d, %+v", c.name, w.Code, body)
		}
	}
	if st := startingStatus(daemon.Enforce); st.Checks == nil || st.Warnings == nil {
		t.Errorf("before the first pass: %+v", st)
	}
}

// silentEtcd is one that does not run.
type silentEtcd struct{ etcdprocess.Etcd }

func (silentEtcd) Process() etcdprocess.Process {
	return etcdprocess.Process{Mode: etcdprocess.ModeSignal}
}
func (silentEtcd) Version(context.Context) (string, error) {
	return "", etcdprocess.ErrNotRunning
}
func (silentEtcd) Flags(context.Context) (etcdprocess.Flags, error) {
	return etcdprocess.Flags{}, etcdprocess.ErrNotRunning
}

// A check without an agent changes nothing of an agent's: not its state file, readable or not, and
// not the record. It takes no agent's lock.
func TestCheckChangesNothing(t *testing.T) {
	record := arbitertest.NewMemory()
	each := func(t *testing.T, content string) {
		t.Parallel()
		scratch := arbitertest.NewMemory()
		dir := t.TempDir()
		path := filepath.Join(dir, StateFileName)
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		report, err := Check(t.Context(), Config{
			DataDir: dir, ClientURL: "http://127.0.0.1:1", PeerURL: "http://127.0.0.1:1", Etcd: silentEtcd{},
			Arbiter: record.Client(), Scratch: func(string) (arbiter.Register, error) { return scratch.Client(), nil },
		})
		if err != nil {
			t.Fatal(err)
		}
		rs := report.Checks
		state := map[string]check.Result{}
		for _, r := range rs {
			state[r.Name] = r
		}
		if want := map[bool]check.State{true: check.Refused, false: check.OK}[content == "garbage"]; state["data-dir"].State != want {
			t.Errorf("%q: %+v", content, state["data-dir"])
		}
		if state["arbiter-probe"].State != check.OK || state["record"].State != check.NotChecked || state["etcd-process"].State != check.Refused {
			t.Errorf("%+v", rs)
		}
		if b, err := os.ReadFile(path); err != nil || string(b) != content {
			t.Errorf("the state file is %q now, %v", b, err)
		}
		if names, err := filepath.Glob(filepath.Join(dir, "*")); err != nil || len(names) != 1 {
			t.Errorf("%q, %v", names, err)
		}
	}
	t.Run("state file", func(t *testing.T) { // each waits for an etcd that does not answer
		t.Run("right", func(t *testing.T) { each(t, `{"generations_seen":{"x":7},"site":{}}`) })
		t.Run("garbage", func(t *testing.T) { each(t, "garbage") })
	})
	if _, ok := record.Get(); ok {
		t.Error("there is a record now")
	}
}

// An agent that is still probing has the scratch register that is named after its member. A check
// probes in one of its own beside it; where rights are by exact names there is none, and it takes
// the agent's.
func TestCheckBesideAProbe(t *testing.T) {
	t.Parallel()
	own := ScratchSuffix(0)
	for name, forbidden := range map[string]bool{"any name": false, "exact names": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			scratch := map[string]*arbitertest.Memory{}
			report, err := Check(t.Context(), Config{
				DataDir: t.TempDir(), ClientURL: "http://127.0.0.1:1", PeerURL: "http://127.0.0.1:1", Etcd: silentEtcd{},
				Arbiter: arbitertest.NewMemory().Client(),
				Scratch: func(suffix string) (arbiter.Register, error) {
					if forbidden && suffix != own {
						return nil, arbiter.ErrForbidden
					}
					if scratch[suffix] == nil {
						scratch[suffix] = arbitertest.NewMemory()
					}
					return scratch[suffix].Client(), nil
				},
			})
			if err != nil {
				t.Fatal(err)
			}
			if (scratch[own] != nil) != forbidden || len(scratch) != 1 {
				t.Errorf("it wrote %v", slices.Collect(maps.Keys(scratch)))
			}
			rs := report.Checks
			if i := slices.IndexFunc(rs, func(r check.Result) bool { return r.Name == "arbiter-probe" }); rs[i].State != check.OK {
				t.Errorf("%+v", rs[i])
			}
		})
	}
}
