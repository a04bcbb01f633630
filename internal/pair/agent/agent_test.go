package agent

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"

	"twok/arbiter"
	"twok/arbiter/arbitertest"
	"twok/arbiter/httpcas"
	etcdprocess "twok/internal/etcd/process"
	"twok/internal/pair/member"
	"twok/testing/lab"
)

// As long as an agent runs, another one of the same data directory does not: neither in this
// process nor in another one.
func TestOneAgentRuns(t *testing.T) {
	data := t.TempDir()
	reg, err := httpcas.New(httpcas.Config{URL: "http://127.0.0.1:1/pair"})
	if err != nil {
		t.Fatal(err)
	}
	agent := func() *Agent {
		etcd, err := etcdprocess.NewSignal(etcdprocess.Config{DataDir: data})
		if err != nil {
			t.Fatal(err)
		}
		a, err := New(Config{DataDir: data, ClientURL: "http://127.0.0.1:1", PeerURL: "http://127.0.0.1:1", Arbiter: reg, Etcd: etcd})
		if err != nil {
			t.Fatal(err)
		}
		return a
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	first, run := agent(), make(chan error, 1)
	go func() { run <- first.Run(ctx) }()
	lab.Until(t, "the first agent runs", func() bool { return first.lastIteration.Load() != nil })
	if err := agent().Run(lab.Context(t)); !errors.Is(err, member.ErrHeld) {
		t.Errorf("a second agent: %v, want %q", err, member.ErrHeld)
	}
	cancel()
	if err := <-run; err != nil {
		t.Error(err)
	}
	lock, err := member.AgentLock(data)
	if err != nil {
		t.Fatal(err)
	}
	if err := lock.Close(); err != nil {
		t.Error(err)
	}
}

// hungEtcd is one whose files are on a disk that hangs, until it is let go.
type hungEtcd struct {
	silentEtcd
	mu sync.Mutex // held: the disk hangs
}

func (e *hungEtcd) Process() etcdprocess.Process {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.silentEtcd.Process()
}

func (e *hungEtcd) Run(ctx context.Context) error { <-ctx.Done(); return nil }

// An agent that hangs does not go on saying what it saw last: neither 200 nor armed. When it can go
// on, it says what it sees.
func TestHungAgentSaysSo(t *testing.T) {
	before := hangsAfter
	hangsAfter = 300 * time.Millisecond
	defer func() { hangsAfter = before }()
	record := arbitertest.NewMemory()
	e := &hungEtcd{}
	a, err := New(Config{
		DataDir: t.TempDir(), ClientURL: "http://127.0.0.1:1", PeerURL: "http://127.0.0.1:1", Etcd: e,
		Arbiter: record.Client(), Scratch: func(string) (arbiter.Register, error) { return record.Client(), nil },
	})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- a.Run(ctx) }()
	until := func(what string, ok func(code int, st Status) bool) {
		t.Helper()
		lab.Until(t, what, func() bool {
			w := httptest.NewRecorder()
			routesOf(a).ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/health", nil))
			var st Status
			if err := json.Unmarshal(w.Body.Bytes(), &st); err != nil {
				t.Fatal(err)
			}
			return ok(w.Code, st)
		})
	}
	until("it runs", func(_ int, st Status) bool { return st.Reason == "etcd-down" })
	st := *a.status.Load()
	st.Armed, st.Unprotected, st.Reason = true, false, "none" // as in a whole pair
	e.mu.Lock()
	a.status.Store(&st)
	until("it says that it hangs", func(code int, st Status) bool {
		return code == http.StatusServiceUnavailable && !st.Armed && st.Unprotected && st.Reason == "agent-stuck" && st.Remedy != ""
	})
	e.mu.Unlock()
	until("it goes on", func(_ int, st Status) bool { return st.Reason == "etcd-down" })
	cancel()
	if err := <-done; err != nil {
		t.Fatal(err)
	}
}
