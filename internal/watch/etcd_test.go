package watch

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"twok/internal/pair/agentreport"
	"twok/internal/pair/clientport"
	pairtoken "twok/internal/pair/token"
	"twok/testing/lab"
)

func TestWhatIsByPlan(t *testing.T) {
	for _, c := range []struct {
		report agentreport.Report
		want   bool
	}{
		{agentreport.Report{Reason: "alone"}, false},
		{agentreport.Report{Reason: "none"}, false},
		{agentreport.Report{Reason: "arbiter-unavailable"}, false},
		{agentreport.Report{Reason: "arbiter-unavailable", Drain: true}, true},
		{agentreport.Report{Reason: "alone", Paused: true}, true},
		{agentreport.Report{Reason: "handed-over", Drain: true}, true},
		{agentreport.Report{Reason: "alone-unclaimed"}, true},
	} {
		if got := isByPlan(c.report); got != c.want {
			t.Errorf("%+v: %t", c.report, got)
		}
	}
}

// A member that rejoins during a hold votes, and may not take over. The pair runs on other machines
// than the watcher, which still sees its pause.
func TestStoreOnARealPair(t *testing.T) {
	p := lab.StartPair(t, "3.7")
	s := Store{func(context.Context) (clientport.Config, bool, error) {
		return clientport.Config{URLs: []string{p.Site("b").ClientURL, p.Site("a").ClientURL}}, false, nil
	}}
	await := func(voters int, maintenance bool) {
		t.Helper()
		lab.Eventually(t, fmt.Sprint(voters, " voters, maintenance ", maintenance), func(ctx context.Context) error {
			e, err := s.State(ctx)
			if err == nil && (len(e.Voters) != voters || e.Maintenance != maintenance) {
				err = fmt.Errorf("%+v", e)
			}
			return err
		})
	}
	await(2, false)
	p.Must(p.Site("b").Kill())
	await(1, false)
	release, err := s.Hold(t.Context(), "a fence", time.Hour)
	p.Must(err)
	p.Must(p.Site("b").Start())
	await(2, false)
	lab.Until(t, "the survivor's agent meets the hold", func() bool {
		log, err := os.ReadFile(p.Site("a").AgentLog)
		return err == nil && strings.Contains(string(log), pairtoken.ErrHeld.Error())
	})
	if health, err := p.Site("b").Health(t.Context()); err != nil || health.Armed {
		t.Errorf("during the hold: %+v, %v", health, err)
	}
	p.Must(release())
	p.WaitForWhole()

	pause := exec.CommandContext(t.Context(), lab.Twok(t), "pause", "--arbiter", p.Arbiter)
	if out, err := pause.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	await(2, true)
}
