package main

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"twok/arbiter"
	"twok/arbiter/httpcas"
	"twok/internal/pair/failover"
)

// On real etcd: the command that a remedy names repairs the record, whatever the damage was.
func TestRemediesOfTheRecordWork(t *testing.T) {
	b := newInitBench(t)
	t.Chdir(t.TempDir())
	b.bind("pair", "a")
	reg, err := httpcas.New(httpcas.Config{URL: b.store + "pair"})
	b.Must(err)
	at := []string{"--arbiter", b.store + "pair", "--client-url", b.Site("a").ClientURL}
	for _, value := range []string{"hello", `{"format":"twok-record"`, " "} {
		isBlank := value == " "
		_, v, err := reg.Read(b.WaitContext())
		b.Must(err)
		b.Must(reg.CompareAndSwap(b.WaitContext(), v, []byte(value)))
		if !isBlank { // it may be somebody else's file
			b.refuses(value, exitTaken, "pass --rebind --yes", "pair", "a", "--rebind")
		}
		command := regexp.MustCompile(`arbiter init( --[a-z]+)*`).FindString(failover.RecordGarbage.Remedy())
		_, errs, code := twok(t, append(strings.Fields(command), at...)...)
		if _, rec := b.read("pair"); code != 0 || rec.ID == "" || !strings.Contains(b.token("a"), rec.ID) {
			t.Errorf("%q: twok %s: exit %d: %s", value, command, code, errs)
		}
		if !isBlank {
			kept := regexp.MustCompile(`twok-record-replaced-\S+`).FindString(errs)
			if got, err := os.ReadFile(filepath.Clean(kept)); err != nil || string(got) != value {
				t.Errorf("%q is kept as %q: %v", value, got, err)
			}
		}
	}

	// The remedy of record-foreign runs beside the new pair, whose members are no sign of life.
	url, old := claimStore(t, claimable(time.Hour, time.Now()))
	errs := writtenWhileWatched(t, old)
	run(t.Context(), []string{"twok", "arbiter", "forget", "--arbiter", url, "--accept-data-loss", "--yes",
		"--endpoints", b.Site("a").ClientURL}, new(strings.Builder), &errs)
	if errs.f != nil {
		t.Errorf("forget did not begin to watch: %s", errs.String())
	}
}

// History and status tell a drain from a failover.
func TestHistoryNamesDrains(t *testing.T) {
	st := failover.Stamp{Nonce: "n", Now: time.Now().UnixMilli()}
	r := failover.NoteWhole(failover.Create("r", 7, st), 0xa, 0xb, 5, st)
	r = failover.DrainClaim(failover.Leave(r, 0xb, "", st), arbiter.Member{ID: 0xa, Name: "a"},
		arbiter.Position{Index: 6, Term: 2}, st)
	st.Now += 1000
	url, _ := claimStore(t, failover.NoteWhole(failover.Undrain(r, st), 0xa, 0xc, 9, st))
	status := "status --endpoints http://127.0.0.1:1 --agents 127.0.0.1:1 --timeout 500ms"
	for command, want := range map[string]string{
		"arbiter history":        `(?m)  drain$`,
		"arbiter history --json": `"by": ?"",(?s:.*)"drain": ?true`,
		"arbiter show":           `was alone for a drain`,
		status:                   `The last drain lasted 1s`,
		status + " --json":       `"failovers": ?\[\],\s*"drains": ?\[\s*\{`,
	} {
		out, errs, _ := twok(t, append(strings.Fields(command), "--arbiter", url)...)
		if !regexp.MustCompile(want).MatchString(out) {
			t.Errorf("twok %s: no %s in\n%s%s", command, want, out, errs)
		}
	}
}
