package walsurgery

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"go.uber.org/zap"
)

// TestSpareIsNotKept: a killed etcd leaves the 64 MB behind that it had reserved for its next
// segment. The replaced log keeps everything but that file.
func TestSpareIsNotKept(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "wal")
	if err := CreateEmpty(zap.NewNop(), dir, Metadata{MemberID: 1, ClusterID: 7}); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"0.tmp", "1.tmp", "notes.tmp"} {
		if err := os.WriteFile(filepath.Join(dir, name), make([]byte, 4096), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	aside, err := RewriteID(zap.NewNop(), dir, 2)
	if err != nil {
		t.Fatal(err)
	}
	got, err := filepath.Glob(aside + "/*")
	want := []string{aside + "/0000000000000000-0000000000000000.wal", aside + "/notes.tmp"}
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("the replaced log holds %q (%v), want %q", got, err, want)
	}
}
