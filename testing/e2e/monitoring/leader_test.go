package monitoring

import (
	"os"
	"os/exec"
	"testing"

	"twok/testing/lab"
)

// Each alert of `twok leader` fires on its own data, after its time.
func TestLeaderAlerts(t *testing.T) {
	lab.Long(t)
	tool, err := lab.Promtool(t.Context(), os.Stderr)
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), tool, "test", "rules", "testdata/leader.yaml")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}
