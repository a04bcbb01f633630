package main

import (
	"strings"
	"testing"

	f "twok/internal/pair/failover"
)

// Only a member that could rejoin hands over (P24). Here its agent is barred, or does not run.
func TestHandOverAsksTheAgent(t *testing.T) {
	whole, _, _, _ := shownRecords(0)
	for says, a := range map[string]shownSite{
		"not armed: preflight": {etcd: "leads", role: f.Leading, why: f.Barred.String()},
		"no agent runs":        {etcd: "leads"},
	} {
		status := shownPair{a, shownSite{etcd: "follows", role: f.Following}, false, whole}.serve(t, "a")
		t.Setenv("TWOK_HEALTH_LISTEN", status[4])
		args := append([]string{"hand-over", "--wait", "300ms", "--data-dir", t.TempDir()}, status[5:]...)
		if _, errs, code := twok(t, args...); code != exitUndrained || !strings.Contains(errs, says) {
			t.Errorf("exit %d, want a refusal with %q: %s", code, says, errs)
		}
	}
}

// The hooks of etcd's unit never fail it for want of an agent or of an etcd.
func TestHooksWithoutAgent(t *testing.T) {
	for _, hook := range []string{"announce-start", "await-rejoin", "hand-over"} {
		if out, errs, code := twok(t, hook, "--data-dir", t.TempDir()); code != 0 || out == "" {
			t.Errorf("%s: exit %d: %s%s", hook, code, out, errs)
		}
	}
}
