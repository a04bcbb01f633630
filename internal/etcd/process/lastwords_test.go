package process

import (
	"os"
	"path/filepath"
	"testing"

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
