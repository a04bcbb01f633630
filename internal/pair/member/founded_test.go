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
		newest    int64
		applied   uint64
		age       time.Duration
		want      bool
	}{
		{0, 0, 5, time.Hour, false},
		{300, 301, 400, time.Minute, false},
		{10, 11, 20, time.Hour, true},
		{300, 11, 20, time.Hour, true}, // transactions with many keys
		{newClusterRevisions + 1, 1500, 2000, time.Second, true},
		{newClusterRevisions + 1, 9000, 1, time.Hour, false}, // restored from a snapshot
		{newClusterRevisions + 1, 9000, newClusterRevisions + 1, time.Second, true},
	} {
		db := database{revisions: c.revisions, newest: c.newest, applied: c.applied}
		if got, err := db.inUse(dir, time.Now().Add(c.age)); got != c.want || err != nil {
			t.Errorf("%d revisions in %v: in use %t, %v", c.revisions, c.age, got, err)
		}
	}
}
