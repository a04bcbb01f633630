package raftconf

import (
	"testing"

	"twok/internal/pair/failover"
)

// Member a was the only voter up to index 20, and has no snapshot.
func TestExposure(t *testing.T) {
	for name, c := range map[string]struct {
		edit    func(*Files, *Etcd)
		entries uint64 // zero: it is not exposed
	}{
		"no cause for a snapshot":    {func(*Files, *Etcd) {}, 0},
		"an older version":           {func(f *Files, _ *Etcd) { f.Log.OlderVersion = 20 }, 9901},
		"one after the promotion":    {func(f *Files, _ *Etcd) { f.Log.OlderVersion = 21 }, 0},
		"3.5 runs, and 3.6 is next":  {func(f *Files, e *Etcd) { f.Log.OlderVersion, e.Version = 4, etcd35 }, 99901},
		"3.5 stays":                  {func(f *Files, e *Etcd) { f.Log.OlderVersion, e.NextVersion = 4, etcd35 }, 0},
		"3.7 is next":                {func(f *Files, e *Etcd) { f.Log.OlderVersion, e.NextVersion = 4, etcd37 }, 0},
		"the count is reached alone": {func(_ *Files, e *Etcd) { e.SnapshotCount = 19 }, 1},
		"and as a pair":              {func(_ *Files, e *Etcd) { e.SnapshotCount = 20 }, 0},
		"the other member was alone": {func(f *Files, _ *Etcd) { f.Log.OlderVersion, f.Self = 4, b }, 0},
		"it is still alone": {func(f *Files, _ *Etcd) {
			f.Log.OlderVersion, f.Log.Changes, f.Stored = 90, f.Log.Changes[:1], listOf(a)
		}, 9901},
		"a snapshot while alone": {func(f *Files, _ *Etcd) {
			f.snapshot(10, before, voters(a), listOf(a))
			f.Log.OlderVersion = 11
		}, 9911},
		"a snapshot of the pair": {func(f *Files, _ *Etcd) {
			f.snapshot(25, before, voters(a, b), listOf(a, b))
			f.Log.OlderVersion = 26
		}, 0},
	} {
		f, e := grown(), Etcd{Running: true, Started: start, Version: etcd36, NextVersion: etcd36}
		c.edit(&f, &e)
		want := failover.RaftExposed
		if c.entries == 0 {
			want = failover.RaftAgrees
		}
		if got := Check(f, e); got.State != want || got.EntriesToSnapshot != c.entries {
			t.Errorf("%s: %+v", name, got)
		}
		if want == failover.RaftExposed && f.Agrees(e) {
			t.Errorf("%s: the WAL is not read", name)
		}
	}
}
