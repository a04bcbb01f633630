package member

import (
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestInUse(t *testing.T) {
	dir := t.TempDir()
	if err := os.MkdirAll(filepath.Join(dir, "member", "snap"), 0o700); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		revisions int
		age       time.Duration
		want      bool
	}{
		{0, time.Hour, false},
		{300, time.Minute, false},
		{10, time.Hour, true},
		{newClusterRevisions + 1, time.Second, true},
	} {
		db := database{revisions: c.revisions}
		if got, err := db.inUse(dir, time.Now().Add(c.age)); got != c.want || err != nil {
			t.Errorf("%d revisions in %v: in use %t, %v", c.revisions, c.age, got, err)
		}
	}
}
