package main

import (
	"slices"
	"strings"
	"testing"
)

// The scripts run in real shells in testing/e2e/machines.
func TestCompletions(t *testing.T) {
	for line, want := range map[string][]string{
		"dr":                    {"drain"},
		"arbiter s":             {"serve", "show"},
		"help arbiter s":        {"serve", "show"},
		"completion ":           {"bash", "zsh", "fish"},
		"agent --claim":         {"--claim-after"},
		"drain a --json --arbi": {"--arbiter"},
		"version --":            {"--json", "--help"},
		"agent --data-dir ":     nil,
		"agent -- etcd --":      nil,
		"wal inspect ":          nil,
		"nonsense ":             nil,
	} {
		code, out, errs := cliSession(t, strings.Split("completion words "+line, " ")...)
		var got []string
		for l := range strings.Lines(out) {
			word, _, _ := strings.Cut(l, "\t")
			got = append(got, word)
		}
		if code != 0 || !slices.Equal(got, want) {
			t.Errorf("%q: exit %d: %q%s, want %q", line, code, got, errs, want)
		}
	}
}
