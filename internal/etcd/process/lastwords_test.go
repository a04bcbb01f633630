package process

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"go.uber.org/zap"

	"twok/internal/redact"
)

func TestLastFatal(t *testing.T) {
	const (
		ready = `{"level":"info","ts":"2026-01-02T03:04:05Z","msg":"ready to serve client requests"}` + "\n"
		fatal = `{"level":"fatal","msg":"discovery failed","error":"listen tcp: address in use"}` + "\n"
		job   = `{"level":"panic","msg":"execute job failed","job":"server_applyAll"}` + "\n" +
			"panic: unmarshal should never fail [recovered]\n\tpanic: execute job failed\n\ngoroutine 1\n"
	)
	for log, want := range map[string]string{
		ready:               "",
		fatal + ready:       "",
		ready + fatal:       "discovery failed: listen tcp: address in use",
		ready + fatal + job: "panic: unmarshal should never fail [recovered]",
		ready + "2026-01-02T03:04:05.1Z stderr F flag provided but not defined: -nmae\nUsage:\n": "flag provided but not defined: -nmae",
		`{"level":"panic","msg":"failed to open","error":"EIO"}` + "\npanic: failed to open\n":   "failed to open: EIO",
		`{"level":"fatal","msg":"bad URL","error":"https://me:secret@host"}`:                     "bad URL: " + redact.URLs("https://me:secret@host"),
		// A supervising agent writes into the same file.
		`{"level":"warn","msg":"status","remedy":"etcd's last fatal line: panic: old"}`: "",
	} {
		if got := lastFatal([]byte(log)); got != want {
			t.Errorf("%q: %q, want %q", log, got, want)
		}
	}
}

// An etcd that opens its database and exits between two searches counts, and a reader does not.
func TestExitsThatNoSearchSees(t *testing.T) {
	dir := t.TempDir()
	db := filepath.Join(dir, database)
	if err := os.MkdirAll(filepath.Dir(db), 0o700); err != nil {
		t.Fatal(err)
	}
	e, err := NewSignal(Config{DataDir: dir, ScanInterval: 1})
	if err != nil {
		t.Fatal(err)
	}
	defer e.(*external).endCloseWatch()
	step := func(what string, err error, want int) {
		t.Helper()
		if got := e.Process().Exits; err != nil || got != want {
			t.Fatalf("%s: %d exits, want %d; %v", what, got, want, err)
		}
	}
	step("at the start", e.Start(t.Context()), 0)
	step("a writer", os.WriteFile(db, nil, 0o600), 1)
	step("another one", os.WriteFile(db, nil, 0o600), 2)
	step("another file", os.WriteFile(db+".tmp", nil, 0o600), 2)
	_, err = os.ReadFile(db)
	step("a reader", err, 2)
	step("after a restart by the agent", e.Restart(t.Context()), 0)
}

// A fatal line and the exits from before etcd has served explain no later outage, whatever the
// level of its log.
func TestWordsFromBeforeEtcdServed(t *testing.T) {
	path := filepath.Join(t.TempDir(), "etcd.log")
	tr, err := newTracker(Config{DataDir: t.TempDir(), Logger: zap.NewNop()}, "")
	if err != nil {
		t.Fatal(err)
	}
	step := func(log string, former Log, want string) {
		t.Helper()
		if err := os.WriteFile(path, []byte(log), 0o600); err != nil {
			t.Fatal(err)
		}
		soon := time.Now().Add(time.Second) // the time of a file is coarse
		if err := os.Chtimes(path, soon, soon); err != nil {
			t.Fatal(err)
		}
		if got := tr.LastWords(t.Context(), former).Fatal; got != want {
			t.Errorf("%q: %q, want %q", log, got, want)
		}
	}
	step("panic: old\n", Log{File: path}, "panic: old")
	tr.output.File = path
	tr.process.Exits = 3
	tr.Served()
	if log := tr.Served(); log.File != path || tr.process.Exits != 0 {
		t.Errorf("%+v, and %d exits", log, tr.process.Exits)
	}
	step("panic: old\n", Log{}, "")
	step("panic: old\npanic: new\n", Log{}, "panic: new")
	step("panic: x\n", Log{}, "panic: x") // rotated
}

// A supervised etcd that refuses its flags has not touched its data.
func TestExitBeforeTheDatabase(t *testing.T) {
	for script, want := range map[string]bool{"exit 2": true, ": >>$0; exit 2": false} {
		dir := t.TempDir()
		db := filepath.Join(dir, database)
		if err := os.MkdirAll(filepath.Dir(db), 0o700); err != nil {
			t.Fatal(err)
		}
		e, err := NewSupervisor(Config{DataDir: dir, Argv: []string{"sh", "-c", script, db}})
		if err != nil {
			t.Fatal(err)
		}
		ctx, stop := context.WithCancel(t.Context())
		ended := make(chan error)
		go func() { ended <- e.Run(ctx) }()
		p := e.Process()
		for ; p.Exits == 0; p = e.Process() {
			time.Sleep(10 * time.Millisecond)
		}
		stop()
		if err := <-ended; err != nil || p.Unopened != want {
			t.Errorf("%s: unopened is %t; %v", script, p.Unopened, err)
		}
	}
}
