package main

import (
	"encoding/json"
	"strings"
	"testing"

	"twok/arbiter"
	"twok/internal/pair/failover"
	"twok/internal/status"
	"twok/internal/ui"
	"twok/testing/lab"
)

// The status of a real pair follows it through a cut, and says what it cannot see.
func TestStatus(t *testing.T) {
	p := lab.StartPair(t, lab.Versions()[0])
	a, b := p.Site("a"), p.Site("b")
	agents := strings.NewReplacer("http://", "", "/health", "").Replace(a.HealthURL + "," + b.HealthURL)
	runStatus := func(args ...string) (status.Pair, string, int) {
		t.Helper()
		args = append([]string{"status", "--json"}, args...)
		out, errs, code := twok(t, args...)
		var seen status.Pair
		if err := json.Unmarshal([]byte(out), &seen); err != nil {
			t.Fatalf("%v: %v in %q, %s", args, err, out, errs)
		}
		return seen, out, code
	}
	// One endpoint shows both members; who led survives a cut.
	until := func(what string, ok func(status.Pair, int) bool, args ...string) status.Pair {
		t.Helper()
		var s status.Pair
		lab.Until(t, what, func() bool {
			var code int
			s, _, code = runStatus(args...)
			return ok(s, code)
		})
		return s
	}
	all := []string{"--endpoints", a.ClientURL, "--agents", agents, "--arbiter", p.Arbiter}
	s := until("the pair is protected", func(s status.Pair, code int) bool { return code == 0 && s.Protected }, all...)
	leader := p.LeaderSite()
	if len(s.Members) != 2 || !strings.HasPrefix(s.Outlook, "If the network partitions now, "+leader+" takes over. If its site is lost, "+lab.Other(leader)+" does") {
		t.Errorf("whole, led by %s: %+v", leader, s)
	}
	// Without their health ports the agents' reports speak.
	until("both reports are read", func(s status.Pair, code int) bool {
		return code == 0 && s.Members[0].AgentSource == "report" && s.Members[1].AgentSource == "report"
	}, "--endpoints", a.ClientURL, "--agents", lab.FreeAddress(t), "--arbiter", p.Arbiter)
	// A pause holds at once, whatever the agents say until they read the record again.
	if _, errs, code := twok(t, "pause", "--arbiter", p.Arbiter); code != 0 {
		t.Fatalf("pause: exit %d, %s", code, errs)
	}
	if s, _, code := runStatus(all...); code != ui.ExitError || !strings.HasPrefix(s.Outlook, "The pair is paused.") {
		t.Errorf("paused: exit %d, %+v", code, s)
	}
	if _, errs, code := twok(t, "resume", "--arbiter", p.Arbiter); code != 0 {
		t.Fatalf("resume: exit %d, %s", code, errs)
	}
	p.CutLink()
	all[1] = a.ClientURL + "," + b.ClientURL
	s = until("one member leads alone", func(s status.Pair, code int) bool { return strings.Contains(s.Outlook, " leads alone.") }, all...)
	for _, m := range s.Members {
		if alone := strings.HasPrefix(s.Outlook, m.Name+" "); alone != (m.Role == failover.Alone.String()) {
			t.Errorf("alone: %+v", s)
		}
	}
	// The lost member has its name although the survivor's list lacks it, and scripts get the record.
	survivor, _, _ := strings.Cut(s.Outlook, " ")
	all[1] = p.Site(survivor).ClientURL
	s = until("both members are named", func(s status.Pair, _ int) bool {
		return len(s.Members) == 2 && s.Members[0].Name == "a" && s.Members[1].Name == "b"
	}, all...)
	if rec, err := arbiter.Decode(s.Arbiter.Stored); err != nil || rec.Generation != 2 || rec.Survivor.Name != survivor {
		t.Errorf("the record: %+v, %v", rec, err)
	}
	if _, errs, code := twok(t, "status", "--endpoints", "http://127.0.0.1:1", "--agents", "127.0.0.1:1"); code != status.ExitUnreached || !strings.Contains(errs, "or check --endpoints") {
		t.Errorf("nothing there: exit %d, %s", code, errs)
	}
}
