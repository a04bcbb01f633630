package walsurgery

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"twok/testing/lab"
)

// Small real WALs are kept under testdata/wal-<version>: what a member that led a
// pair left after a few writes and a learner that came and went. They seed the
// fuzzers and the differential tests.

func seedDir(version string) string { return filepath.Join("testdata", "wal-"+version) }

// seed returns a copy of the stored WAL of a version.
func seed(t testing.TB, version string) string {
	t.Helper()
	dir := filepath.Join(fastDir(t), "wal")
	must(t, os.CopyFS(dir, os.DirFS(seedDir(version))))
	return dir
}

// TestMakeSeeds writes the stored WALs anew when TWOK_MAKE_SEEDS is set, and
// checks that the present ones read otherwise.
func TestMakeSeeds(t *testing.T) {
	for _, version := range lab.Minors {
		if os.Getenv("TWOK_MAKE_SEEDS") != "" {
			makeSeed(t, version)
		}
		l, err := Inspect(nil, seedDir(version))
		must(t, err)
		defer l.Close()
		s := l.Summary()
		if s.ConfChanges < 4 || s.Entries < 20 || s.Snapshot.Index == 0 || len(s.Voters) != 2 || s.Torn || s.Inconsistent != "" {
			t.Fatalf("%+v", s)
		}
	}
}

func makeSeed(t *testing.T, version string) {
	pair := newPair(t, version)
	for _, m := range pair {
		m.Start("--snapshot-count", "10")
	}
	c := pair[0].Serving()
	put := func(prefix string, n int) {
		for i := range n {
			_, err := c.Put(lab.Context(t), fmt.Sprint(prefix, i), "v")
			must(t, err)
		}
	}
	put("k", 12)
	lab.RemoveMember(t, c, lab.AddMember(t, c, "http://127.0.0.1:1", true))
	put("l", 5)
	pair[0].Kill()
	pair[1].Kill()
	s, err := scanDir(pair[0].wal())
	must(t, err)
	defer s.close()
	must(t, os.RemoveAll(seedDir(version)))
	must(t, os.MkdirAll(seedDir(version), 0o755))
	for _, seg := range s.segs { // one: drop most of the preallocated space
		b := make([]byte, s.off+512)
		_, err := seg.f.ReadAt(b, 0)
		must(t, err)
		must(t, os.WriteFile(filepath.Join(seedDir(version), seg.name), b, 0o644))
	}
}
