package scenario

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"twok/testing/chaos/fault"
	"twok/testing/lab"
)

// The gate has a fault of each kind that the table in testing/chaos/README.md lists, and each role, release
// line, mode and arbiter but the apiserver.
func TestGate(t *testing.T) {
	cells, err := Gate()
	if err != nil {
		t.Fatal(err)
	}
	var parts []string
	for _, c := range cells {
		parts = append(parts, c.Role, c.Minor, c.Arbiter, c.Mode)
		if c.Fault.Slow || c.Arbiter == "configmap" {
			t.Errorf("%s takes too long for the gate", c.Name())
		}
	}
	others := []string{"serve", "s3", "etcd", fault.Leader, fault.Follower, fault.Pair}
	for _, want := range slices.Concat(lab.Minors, modes, others) {
		if !slices.Contains(parts, want) {
			t.Errorf("no cell of the gate has %s", want)
		}
	}

	doc, err := os.ReadFile("../README.md")
	if err != nil {
		t.Fatal(err)
	}
	_, table, found := strings.Cut(string(doc), "| Kind | Names |\n|---|---|\n")
	if !found {
		t.Fatal("testing/chaos/README.md has no table of the kinds of fault")
	}
	table, _, _ = strings.Cut(table, "\n\n")
	quoted := regexp.MustCompile("`([^`]+)`")
	for row := range strings.Lines(table) {
		covered := slices.ContainsFunc(quoted.FindAllStringSubmatch(row, -1), func(m []string) bool {
			prefix, family := strings.CutSuffix(m[1], "…")
			return slices.ContainsFunc(cells, func(c Cell) bool {
				return c.Fault.Name == prefix || family && strings.HasPrefix(c.Fault.Name, prefix)
			})
		})
		if !covered {
			t.Errorf("the gate has no fault of this kind: %s", row)
		}
	}
}
