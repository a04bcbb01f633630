package force

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"twok/internal/pair/statefile"
	"twok/testing/lab"
)

// The other member's localhost leads to this one, which would then count as a sign of its life.
func TestOthersAreNotOnLoopback(t *testing.T) {
	n := lab.NewNode(t, lab.Versions()[0])
	n.Start()
	n.Serving()
	state := `{"site":{"other":[{"clientURLs":["http://localhost:2379","https://192.0.2.2:2379"]}]}}`
	path := filepath.Join(n.DataDir, statefile.Name)
	if err := os.WriteFile(path, []byte(state), 0o600); err != nil {
		t.Fatal(err)
	}
	local, err := ReadLocal(n.DataDir, func(string) (string, uint64, error) { return "a", 0, nil })
	if err != nil || !slices.Equal(local.Others, []string{"https://192.0.2.2:2379"}) {
		t.Errorf("%q, %v", local.Others, err)
	}
}
