package walsurgery

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"google.golang.org/protobuf/proto"

	"go.etcd.io/etcd/server/v3/storage/wal/walpb"
	"go.etcd.io/raft/v3/raftpb"
)

// Whatever a running etcd writes, a Tail and a refreshed Log show what a new reading shows.
func TestFollowARunningEtcd(t *testing.T) {
	smallSegments(t, 4096)
	data := make([]byte, 100)
	l := newEtcdLog(t)
	defer l.Close()
	l.write(t, 1, 40, data)
	seen, err := Inspect(nil, l.dir)
	must(t, err)
	defer seen.Close()
	tail := seen.Tail()
	snapshot := func(index uint64) {
		must(t, l.SaveSnapshot(&walpb.Snapshot{Index: &index, Term: proto.Uint64(l.term), ConfState: &raftpb.ConfState{Voters: []uint64{1}}}))
	}
	for _, c := range []struct {
		name  string
		since func()
	}{
		{"nothing", func() {}},
		{"entries", func() { l.write(t, l.last+1, 3, data) }},
		{"a vote", func() {
			l.term++
			must(t, l.Save(&raftpb.HardState{Term: proto.Uint64(l.term), Vote: proto.Uint64(7), Commit: proto.Uint64(40)}, nil))
		}},
		{"fewer entries in place of others", func() { l.write(t, l.last-1, 1, data) }},
		{"segments", func() {
			for range 5 {
				l.write(t, l.last+1, 30, data)
			}
		}},
		{"its own snapshot", func() { snapshot(l.last - 50) }},
		{"a leader's snapshot", func() {
			l.last += 1000
			snapshot(l.last)
			l.term++
			must(t, l.Save(&raftpb.HardState{Term: proto.Uint64(l.term), Commit: proto.Uint64(l.last)}, nil))
		}},
	} {
		c.since()
		fresh, err := Inspect(nil, l.dir)
		must(t, err)
		want := fresh.Summary()
		must(t, fresh.Close())
		state, last, err := tail.Read()
		if err != nil || state != want.HardState || last != want.Last {
			t.Errorf("%s: the tail has %+v and %v, %v; want %+v and %v", c.name, state, last, err, want.HardState, want.Last)
		}
		must(t, tail.Sync())
		must(t, seen.Refresh())
		if got := seen.Summary(); got.HardState != want.HardState || got.Last != want.Last {
			t.Errorf("%s: the refreshed log is %+v, want %+v", c.name, got, want)
		}
	}
}

// A Tail waits for the rest of half a record. Refresh refuses it, because a claim is decided on that.
func TestFollowHalfARecord(t *testing.T) {
	l := newEtcdLog(t)
	l.write(t, 1, 3, nil)
	seen, err := Inspect(nil, l.dir)
	must(t, err)
	defer seen.Close()
	tail := seen.Tail()
	l.write(t, 4, 1, []byte("an entry that is cut in two"))
	must(t, l.Close())
	segment := filepath.Join(l.dir, tail.seg.name)
	whole, err := os.ReadFile(segment)
	must(t, err)
	half := make([]byte, len(whole))
	copy(half, whole[:tail.off+24])
	must(t, os.WriteFile(segment, half, 0o600))

	if _, last, err := tail.Read(); err != nil || last.Index != 3 {
		t.Errorf("with half a record the tail is at %v: %v", last, err)
	}
	if err := seen.Refresh(); !errors.Is(err, ErrCorrupt) {
		t.Errorf("with half a record Refresh returns %v", err)
	}
	must(t, os.WriteFile(segment, whole, 0o600))
	if _, last, err := tail.Read(); err != nil || last.Index != 4 {
		t.Errorf("with the whole record the tail is at %v: %v", last, err)
	}
}
