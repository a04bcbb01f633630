package protection

import (
	"strings"
	"testing"

	"twok/internal/pair/agentreport"
)

func TestGap(t *testing.T) {
	with := func(name, state string) []agentreport.Check {
		return []agentreport.Check{{Name: name, State: state, Detail: "why", Remedy: "cure"}}
	}
	armed := Member{"a", &agentreport.Report{Armed: true, Generation: 2}}
	for _, c := range []struct {
		b     *agentreport.Report
		cause Cause
		words string
	}{
		{&agentreport.Report{Armed: true, Generation: 2, Checks: with("clock", "warning")}, None, ""},
		{nil, NoReport, "the agent of b"},
		{&agentreport.Report{Armed: true, Generation: 1}, NoReport, "the agent of b"},
		{&agentreport.Report{Reason: "paused"}, NotArmed, "b is not armed (paused)"},
		{&agentreport.Report{Reason: "none", Role: "joining"}, NotArmed, "(joining)"},
		{&agentreport.Report{LostWrites: agentreport.LostWrites{Member: "1"}}, LostWrites, "writes of b"},
		{&agentreport.Report{Armed: true, Generation: 2, Checks: with("rejoin", "refused")}, FailedCheck, "rejoin of b"},
		{&agentreport.Report{Armed: true, Generation: 2, Checks: with("arbiter-circular", "warning")}, FailedCheck, "why"},
	} {
		b := Member{"b", c.b}
		if got := Gap(armed, b); got != Gap(b, armed) || got.Cause != c.cause || !strings.Contains(got.What, c.words) {
			t.Errorf("%+v: %+v", c.b, got)
		}
	}
}
