package status

import (
	"strings"
	"testing"
	"time"

	"twok/internal/pair/agentreport"
	f "twok/internal/pair/failover"
	"twok/testing/lab/stubpair"
)

func TestAFailedCheckIsNotBlamedOnTheLink(t *testing.T) {
	_, _, confirmed, _ := stubpair.Records(0)
	pair := stubpair.Pair{Rec: confirmed,
		A: stubpair.Site{Etcd: "alone", Role: f.Alone, Why: "alone"},
		B: stubpair.Site{Role: f.Lost, Why: f.Barred.String()}}
	out, _, _ := show(t, pair.Serve(t, "b"), false)
	if !strings.Contains(out, "A failed check keeps") || strings.Contains(out, "reach each other") {
		t.Error(out)
	}
}

func TestAnotherReasonIsNotBlamedOnTheLink(t *testing.T) {
	_, _, confirmed, _ := stubpair.Records(0)
	pair := stubpair.Pair{Rec: confirmed,
		A: stubpair.Site{Etcd: "alone", Role: f.Alone, Why: "alone"},
		B: stubpair.Site{Role: f.Lost, Why: "foreign-learner"}}
	out, _, _ := show(t, pair.Serve(t, "b"), false)
	if !strings.Contains(out, "see foreign-learner") || strings.Contains(out, "reach each other") {
		t.Error(out)
	}
}

func TestAMemberThatWaitsForTheSurvivorIsToldOfTheLink(t *testing.T) {
	_, _, confirmed, _ := stubpair.Records(0)
	for _, why := range []f.Reason{f.SurvivorSilent, f.DiskBlank, f.Overridden} {
		pair := stubpair.Pair{Rec: confirmed,
			A: stubpair.Site{Etcd: "alone", Role: f.Alone, Why: "alone"},
			B: stubpair.Site{Role: f.Lost, Why: why.String()}}
		if out, _, _ := show(t, pair.Serve(t, "b"), false); !strings.Contains(out, "reach each other") {
			t.Error(out)
		}
	}
}

func TestTheCheckThatBarsAMemberIsShownWhileItIsOut(t *testing.T) {
	locks := agentreport.Check{Name: "locks", State: "refused", Detail: "db: denied", Remedy: "own it"}
	other := agentreport.Check{Name: "other-member", State: "refused"}
	b := Member{Name: "b", Reason: f.Barred.String(), Remedy: "locks: own it",
		Checks: []agentreport.Check{other, locks}}
	got := findings(Pair{State: Alone, Members: []Member{b}})
	if len(got) != 1 || got[0].Check != locks {
		t.Errorf("%+v", got)
	}
	full := fillScreen("", Pair{State: Alone, Members: []Member{b}}, time.Now(), 0)
	if !strings.Contains(full, locks.Detail) {
		t.Errorf("on a full screen: %s", full)
	}
}

func TestASilentSurvivorKeepsItsCause(t *testing.T) {
	for remedy, want := range map[string]string{
		"connection refused: " + f.SurvivorSilent.Remedy(): "connection refused: this member cannot",
		"another release's words for twok arbiter claim":   "this member cannot",
	} {
		var m Member
		m.Reason, m.Remedy = f.SurvivorSilent.String(), remedy
		ev := evaluation{Pair: &Pair{Members: []Member{m}}}
		ev.adviseNoForce()
		if got := ev.Members[0].Remedy; !strings.HasPrefix(got, want) || strings.Contains(got, "claim") {
			t.Errorf("%q becomes %q", remedy, got)
		}
	}
}
