package systemd

import (
	"strings"
	"testing"
)

func TestUnitWithManyContinuedLines(t *testing.T) {
	const words = 100_000
	u := ParseUnit("# no \\\n[Service]\nExecStart=x \\\n" + strings.Repeat("  a \\\n", words) + "  z\nUser=u\n")
	if want := "x " + strings.Repeat("a ", words) + "z"; u.Get("ExecStart") != want || u.Get("User") != "u" {
		t.Errorf("ExecStart has %d bytes, want %d; User is %q", len(u.Get("ExecStart")), len(want), u.Get("User"))
	}
}
