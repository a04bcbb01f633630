package walsurgery

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/etcd/server/v3/storage/wal/walpb"
	"go.etcd.io/raft/v3/raftpb"
)

// etcdLog is a log that etcd's code writes.
type etcdLog struct {
	*wal.WAL
	dir        string
	last, term uint64
}

func newEtcdLog(t testing.TB) *etcdLog {
	l := &etcdLog{dir: filepath.Join(fastDir(t), "wal"), term: 2}
	meta, err := proto.Marshal(&etcdserverpb.Metadata{NodeID: proto.Uint64(1), ClusterID: proto.Uint64(2)})
	must(t, err)
	l.WAL, err = wal.Create(nonFatal(nil), l.dir, meta)
	must(t, err)
	return l
}

// write saves n entries from this index on, in one piece.
func (l *etcdLog) write(t testing.TB, from uint64, n int, data []byte) {
	var ents []*raftpb.Entry
	for i := range uint64(n) {
		l.last = from + i
		ents = append(ents, &raftpb.Entry{Term: proto.Uint64(l.term), Index: proto.Uint64(l.last), Type: raftpb.EntryNormal.Enum(), Data: data})
	}
	must(t, l.Save(&raftpb.HardState{Term: proto.Uint64(l.term), Vote: proto.Uint64(1), Commit: proto.Uint64(from - 1)}, ents))
}

// A log that was read beside a running etcd is read on from there under the locks, and shows the same
// as one that is read anew: after more entries, new segments, or entries that replace others. It is
// read anew after a purge, and where other bytes stand under its name.
func TestReopen(t *testing.T) {
	smallSegments(t, 4096)
	data := make([]byte, 100)
	for _, c := range []struct {
		name  string
		on    bool // it is read on
		since func(l *etcdLog)
	}{
		{"nothing", true, func(*etcdLog) {}},
		{"entries", true, func(l *etcdLog) { l.write(t, l.last+1, 3, data) }},
		{"segments", true, func(l *etcdLog) {
			for range 5 {
				l.write(t, l.last+1, 30, data)
			}
		}},
		{"a new leader's entries", true, func(l *etcdLog) { l.term++; l.write(t, l.last, 4, data) }},
		{"a purge", false, func(l *etcdLog) {
			must(t, l.SaveSnapshot(&walpb.Snapshot{Index: proto.Uint64(l.last - 1), Term: proto.Uint64(l.term), ConfState: &raftpb.ConfState{Voters: []uint64{1}}}))
			l.write(t, l.last+1, 1, data)
			segs, err := segmentNames(l.dir)
			must(t, err)
			must(t, os.Remove(filepath.Join(l.dir, segs[0].name)))
		}},
		{"a copy", false, func(l *etcdLog) {
			must(t, os.Rename(l.dir, l.dir+".old"))
			copyDir(t, l.dir+".old", l.dir)
		}},
		{"other bytes in the same files", false, func(l *etcdLog) {
			other := newEtcdLog(t)
			for range 3 {
				other.write(t, other.last+1, 40, bytes.Repeat([]byte("o"), 100))
			}
			must(t, other.Close())
			for _, n := range namesIn(t, other.dir) {
				b, err := os.ReadFile(filepath.Join(other.dir, n))
				must(t, err)
				must(t, os.WriteFile(filepath.Join(l.dir, n), b, 0o600))
			}
		}},
	} {
		l := newEtcdLog(t)
		for range 3 {
			l.write(t, l.last+1, 40, data)
		}
		seen, err := Inspect(nil, l.dir)
		must(t, err)
		c.since(l)
		must(t, l.Close())
		got, err := Reopen(nil, l.dir, seen)
		must(t, err)
		want, err := Inspect(nil, l.dir)
		must(t, err)
		if on := got.s == seen.s; on != c.on {
			t.Errorf("%s: read on: %v", c.name, on)
		}
		if g, w := got.Summary(), want.Summary(); g.String() != w.String() || !slices.Equal(got.s.ents.spans, want.s.ents.spans) {
			t.Errorf("%s:\n%s, not\n%s", c.name, g, w)
		}
		p, err := got.Plan([]uint64{7})
		must(t, err)
		must(t, got.Apply(p))
		must(t, got.Close())
		must(t, want.Close())
		if their := readAsEtcd(l.dir); their.err != nil || their.last != p.End {
			t.Errorf("%s: etcd reads %v, %v", c.name, their.last, their.err)
		}
	}
}

// A crash can leave records behind the end whose first sector was not written. What the append does
// not cover of them is gone after it; else it would be read behind the append.
func TestAppendBeforeLeftovers(t *testing.T) {
	l := newEtcdLog(t)
	l.write(t, 1, 5, nil)
	must(t, l.Close())
	o, err := Open(nil, l.dir)
	must(t, err)
	f := o.lock[0]
	_, err = f.WriteAt(bytes.Repeat([]byte("x"), 5000), o.s.off+frameHeader)
	must(t, err)
	must(t, o.Close())
	applyTo(t, l.dir, []uint64{7})
	if their := readAsEtcd(l.dir); their.err != nil || their.last != (Position{6, 3}) {
		t.Errorf("etcd reads %v, %v", their.last, their.err)
	}
}

// BenchmarkOpen reads a log of 240 MB in four segments, all since its only snapshot: a claim does so
// while nobody can write, after another reading beside the running etcd.
func BenchmarkOpen(b *testing.B) {
	l := newEtcdLog(b)
	for range 1200 {
		l.write(b, l.last+1, 100, make([]byte, 2000))
	}
	must(b, l.Close())
	for _, before := range []bool{false, true} {
		b.Run(map[bool]string{false: "anew", true: "read before"}[before], func(b *testing.B) {
			for b.Loop() {
				var seen *Log
				if before {
					b.StopTimer()
					var err error
					seen, err = Inspect(nil, l.dir)
					must(b, err)
					b.StartTimer()
				}
				o, err := Reopen(nil, l.dir, seen)
				must(b, err)
				must(b, o.Close())
			}
		})
	}
}
