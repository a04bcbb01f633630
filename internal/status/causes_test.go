package status

import (
	"strings"
	"testing"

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
