package main

import (
	"strings"
	"testing"

	f "twok/internal/pair/failover"
	"twok/testing/lab/stubpair"
)

// Only a member that could rejoin hands over (P24). Here its agent is barred, or does not run.
func TestHandOverAsksTheAgent(t *testing.T) {
	whole, _, _, _ := stubpair.Records(0)
	for says, a := range map[string]stubpair.Site{
		"not armed: preflight": {Etcd: "leads", Role: f.Leading, Why: f.Barred.String()},
		"no agent runs":        {Etcd: "leads"},
	} {
		at := stubpair.Pair{A: a, B: stubpair.Site{Etcd: "follows", Role: f.Following}, Rec: whole}.Serve(t, "a")
		t.Setenv("TWOK_HEALTH_LISTEN", at.HealthListen)
		args := []string{"hand-over", "--wait", "300ms", "--data-dir", t.TempDir(),
			"--endpoints", at.Endpoints[0], "--arbiter", at.Arbiter}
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
