package report

import (
	"strings"
	"testing"
)

// A past that etcd has ended is neither green nor red, and any other failure in it is red. The
// report has its steps in both cases.
func TestEndedInPast(t *testing.T) {
	for verdict, x := range map[string]Result{
		"BROKEN ASSUMPTION (A3)": {Broken: "A3", How: "etcd went wrong by itself"},
		"FAILED":                 {Error: "in the past: b is not armed"},
	} {
		x.Name = "past-cut"
		x.Ran = true
		x.EndedInPast = true
		x.Past = []string{"add the voter b", "restart a"}
		run := Run{Planned: []string{x.Name}, Results: []Result{x}}
		run.Sum()
		var b strings.Builder
		if err := run.Text(&b); err != nil {
			t.Fatal(err)
		}
		printed := strings.Contains(b.String(), "past: restart a\n  "+x.How+x.Error)
		if x.Verdict() != verdict || x.OK() || run.OK() != (x.Error == "") || !printed {
			t.Errorf("want %s:\n%s", verdict, b.String())
		}
	}
}
