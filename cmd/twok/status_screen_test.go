package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"twok/arbiter"
	"twok/internal/pair/agentreport"
	"twok/internal/pair/failover"
	"twok/internal/status"
	"twok/internal/ui"
)

// A long history and any number of warnings fit one screen, and no warning goes unnamed.
func TestStatusFitsOneScreen(t *testing.T) {
	rec, _, _, _ := shownRecords(time.Hour)
	for i := range arbiter.HistoryLen {
		g := uint64(i + 2)
		rec.History[i] = arbiter.HistoryEntry{First: g, Last: g, Survivor: 0xa, Name: "a",
			At: rec.WholeAt}
	}
	armed := true
	for warnings := range 9 {
		p := status.Pair{State: status.Together, Protected: true,
			Now:     "The pair takes writes, and a leads.",
			Outlook: "If the network partitions now, a takes over. If its site is lost, b does.",
			Arbiter: status.Arbiter{URL: "https://arbiter.example:7379/my-pair", Record: &rec}}
		var checks []agentreport.Check
		for i := range warnings {
			checks = append(checks, agentreport.Check{Name: fmt.Sprint("check-", i), State: "warning",
				Detail: "https://127.0.0.1:2379: 29 days left, until 2027-01-25T10:00:00Z",
				Remedy: "renew the certificate; a new key pair is read without a restart"})
		}
		for _, name := range []string{"a", "b"} {
			p.Members = append(p.Members, status.Member{Name: name, Armed: &armed, Checks: checks})
		}
		var out strings.Builder
		if err := statusTable(&out, p, map[string]time.Time{}, time.Now(), screenRows); err != nil {
			t.Fatal(err)
		}
		text := out.String()
		unnamed := func(c agentreport.Check) bool { return strings.Count(text, c.Name) != 1 }
		if rows(text) >= 24 || slices.ContainsFunc(checks, unnamed) ||
			warnings > 0 && !strings.Contains(text, "WARNING at a and b, check-0: https:") ||
			warnings < 3 && !strings.Contains(text, "twok arbiter history shows") {
			t.Errorf("%d warnings, %d rows:\n%s", warnings, rows(text), text)
		}
	}
}

// Agents read the record once a minute, so they may say "armed" although the arbiter refuses.
func TestStatusPromisesNothingWithoutArbiter(t *testing.T) {
	store := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusServiceUnavailable)
	}))
	defer store.Close()
	whole, _, _, _ := shownRecords(0)
	waits := shownSite{etcd: "no-leader", role: failover.Leaderless, why: "no-leader"}
	for name, p := range map[string]shownPair{
		"whole": {a: shownSite{etcd: "leads", role: failover.Leading},
			b: shownSite{etcd: "follows", role: failover.Following}, rec: whole},
		"one is armed": {a: shownSite{etcd: "leads", role: failover.Leading},
			b: shownSite{etcd: "follows", role: failover.Following, why: "disk-full"}, rec: whole},
		"no leader": {a: waits, b: waits, rec: whole},
	} {
		t.Run(name, func(t *testing.T) {
			out, _, code := twok(t, append(p.serve(t, "outside"), "--arbiter", store.URL+"/pair")...)
			outlook := strings.Split(out, "\n")[1]
			if code != ui.ExitError || !strings.HasSuffix(outlook, "is not known: that needs the arbiter, "+
				"which cannot be read from here.") {
				t.Errorf("exit code %d:\n%s", code, out)
			}
		})
	}
}
