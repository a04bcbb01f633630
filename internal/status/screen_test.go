package status

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"twok/arbiter"
	"twok/internal/pair/agentreport"
	"twok/internal/pair/failover"
	"twok/internal/pair/preflight"
)

// A long history and any number of warnings fit one screen, and no warning goes unnamed.
func TestStatusFitsOneScreen(t *testing.T) {
	stamp := failover.Stamp{Nonce: "n", Now: time.Now().Add(-time.Hour).UnixMilli()}
	rec := failover.NoteWhole(failover.Create("r", 7, stamp), 0xa, 0xb, 5, stamp)
	for i := range arbiter.HistoryLen {
		g := uint64(i + 2)
		rec.History[i] = arbiter.HistoryEntry{First: g, Last: g, Survivor: 0xa, Name: "a",
			At: rec.WholeAt}
	}
	armed := true
	for warnings := range 9 {
		p := Pair{State: Together, Protected: true,
			Now:     "The pair accepts writes, and a leads.",
			Outlook: "If the network partitions now, a takes over. If its site is lost, b does.",
			Arbiter: Arbiter{URL: "https://arbiter.example:7379/my-pair", Record: &rec}}
		var checks []agentreport.Check
		for i := range warnings {
			checks = append(checks, agentreport.Check{Name: fmt.Sprint("check-", i), State: "warning",
				Detail: "https://127.0.0.1:2379: 29 days left, until 2027-01-25T10:00:00Z",
				Remedy: "renew the certificate; a new key pair is read without a restart"})
		}
		for _, name := range []string{"a", "b"} {
			p.Members = append(p.Members, Member{Name: name, Armed: &armed, Checks: checks})
		}
		var out strings.Builder
		if err := writeTable(&out, p, map[string]time.Time{}, time.Now(), screenRows); err != nil {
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

// The agent stops etcd at the losing site, which says nothing about its certificates.
func TestSilentPortWarnsUnlessAMemberIsOut(t *testing.T) {
	silent := agentreport.Check{Name: "client-certificate", State: "warning", Remedy: preflight.SilentPortRemedy}
	ending := agentreport.Check{Name: "peer-certificate", State: "warning", Remedy: "renew the certificate"}
	p := Pair{Members: []Member{{Name: "a", Checks: []agentreport.Check{silent, ending}}}}
	for _, state := range []State{Together, Alarm, NoLeader, SurvivorDown, Unclear} {
		p.State = state
		if got := findings(p); len(got) != 2 {
			t.Errorf("%s: %+v", state, got)
		}
	}
	p.State = Alone
	if got := findings(p); len(got) != 1 || got[0].Check != ending {
		t.Errorf("with one member out: %+v", got)
	}
}

func TestStaleSnapshotIsNeverCut(t *testing.T) {
	p := Pair{State: Together, Members: []Member{{Name: "a", Checks: []agentreport.Check{
		{Name: "timing", State: "refused", Detail: "too short"},
		{Name: "snapshots", State: "warning", Detail: "outdated voters"},
	}}}}
	got := fillScreen("", p, time.Now(), 0)
	if !strings.Contains(got, "outdated voters") || strings.Contains(got, "too short") {
		t.Errorf("on a full screen:\n%s", got)
	}
}

func TestDrainNamesTheMemberThatStayed(t *testing.T) {
	var rec arbiter.Record
	rec.History[0] = arbiter.HistoryEntry{First: 2, Last: 2, Survivor: 0xa, Name: "a", By: "twok drain"}
	if text := claimsText(&rec, time.Now(), screenRows); !strings.Contains(text, "drain that left a alone") {
		t.Error(text)
	}
}
