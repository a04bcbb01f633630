package systemd

import (
	"strings"
	"testing"

	"twok/internal/textfile"
)

// A reader that begins again at each line would need days for one of these.
func TestLargestSettings(t *testing.T) {
	for name, c := range map[string]struct{ first, repeated, says string }{
		"an open quote":       {"A=1\nB=\"x\n", "C=1\n", "line 2 is missing its closing quote"},
		"an open apostrophe":  {"A='x\n", "C=1\n", "line 1 is missing its closing quote"},
		"continued lines":     {"A=", "x\\\n", "line 1 is missing"},
		"quotes side by side": {"A=", "''", ""},
		"spaces":              {"A=x", " ", ""},
	} {
		_, err := parseSettings("env", c.first+strings.Repeat(c.repeated, textfile.Limit/8), true)
		if (err == nil) != (c.says == "") || err != nil && !strings.Contains(err.Error(), c.says) {
			t.Errorf("%s: %v, want %q", name, err, c.says)
		}
	}
}
