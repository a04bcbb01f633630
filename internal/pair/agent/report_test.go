package agent

import (
	"testing"
	"time"

	"twok/internal/daemon"
)

func TestReportAction(t *testing.T) {
	status := func(mode daemon.Mode, role, survivor, trouble string) Status {
		return Status{Mode: string(mode), Role: role, MemberID: "a", Survivor: survivor,
			Etcd: EtcdStatus{Error: trouble}}
	}
	for _, c := range []struct {
		st   Status
		want reportAction
	}{
		{status(daemon.Enforce, "leading", "", ""), reportPublished},
		{status(daemon.Enforce, "following", "b", ""), reportPublished},
		{status(daemon.Enforce, "alone", "a", ""), reportPublished},
		{status(daemon.Enforce, "alone", "b", ""), reportExpires}, // overridden, or a cluster of its own
		{status(daemon.Enforce, "leaderless", "", ""), reportExpires},
		{status(daemon.Enforce, "catching-up", "b", ""), reportExpires},
		{status(daemon.Enforce, "leading", "", "alarm:NOSPACE"), reportWithdrawn},
		{status(daemon.Observe, "leading", "", ""), reportExpires},
		{status(daemon.Off, "leading", "", ""), reportExpires},
	} {
		if got := reportActionFor(c.st); got != c.want {
			t.Errorf("%+v: %d, want %d", c.st, got, c.want)
		}
	}
}

func TestStuckAgentReportsNotArmed(t *testing.T) {
	var a Agent
	a.status.Store(&Status{Armed: true, Role: "leading"})
	lastTurn := time.Now().Add(-time.Hour)
	a.lastIteration.Store(&lastTurn)
	if r := a.Status().Report(); r.Armed || r.Reason != "agent-stuck" {
		t.Errorf("%+v", r)
	}
}
