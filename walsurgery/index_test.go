package walsurgery

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/etcd/server/v3/storage/wal/walpb"
	"go.etcd.io/raft/v3/raftpb"
)

// Entries that are overwritten in the middle of a span, at its edges and across several of them read
// as etcd reads them, from every index on.
func TestOverwrittenSpans(t *testing.T) {
	smallSegments(t, 1<<20)
	for seed := range uint64(8) {
		rnd := rand.New(rand.NewPCG(seed, 0))
		w := newEtcdLog(t)
		for range 30 {
			from := w.last + 1 - rnd.Uint64N(min(w.last, 12)+1)
			w.term += rnd.Uint64N(2)
			w.write(t, from, 1+rnd.IntN(20), bytes.Repeat([]byte{byte(rnd.Int())}, rnd.IntN(spanBytes/3)))
		}
		must(t, w.Close())
		l, err := Open(nil, w.dir)
		must(t, err)
		must(t, l.Close())
		l, err = Inspect(nil, w.dir)
		must(t, err)
		must(t, sameAsEtcd(l, readAsEtcd(w.dir)))
		all := slices.Collect(l.Entries())
		for _, want := range all {
			for got := range l.From(want.Index) {
				if !sameEntry(got, want) {
					t.Fatalf("seed %d: from %d on comes %d@%d: %v", seed, want.Index, got.Index, got.Term, got.Err)
				}
				break
			}
		}
		must(t, l.Close())
	}
}

// Other entries with valid CRCs in the place of those that were read are noticed before one of them
// is given out.
func TestSpanThatWasReplaced(t *testing.T) {
	smallSegments(t, 1<<20)
	write := func(last string) string {
		w := newEtcdLog(t)
		w.write(t, 1, 2, []byte("same"))
		w.write(t, 3, 1, []byte(last))
		must(t, w.Close())
		return filepath.Join(w.dir, "0000000000000000-0000000000000000.wal")
	}
	segment := write("this")
	l, err := Inspect(nil, filepath.Dir(segment))
	must(t, err)
	defer l.Close()
	other, err := os.ReadFile(write("that"))
	must(t, err)
	must(t, os.WriteFile(segment, other, 0o600))
	got := slices.Collect(l.From(3))
	if len(got) != 1 || got[0].Kind != KindOther || !errors.Is(got[0].Err, ErrCorrupt) {
		t.Errorf("%+v", got)
	}
}

// etcdVerifies and etcdsEnd together refuse what etcd's ReadAll refuses, and find the same end, also
// from snapshots that are none and in logs that are damaged.
func TestEtcdsReaderInParts(t *testing.T) {
	smallSegments(t, 2048)
	accepted, refused := 0, 0
	for seed := range uint64(60) {
		rnd := rand.New(rand.NewPCG(2, seed))
		dir := randomWAL(t, rnd)
		s, err := scanDir(dir)
		must(t, err)
		s.close()
		if seed%3 == 0 {
			name := filepath.Join(dir, s.segs[s.cur].name)
			b, err := os.ReadFile(name)
			must(t, err)
			must(t, os.WriteFile(name, mutate(rnd, b, int(s.off)), 0o600))
		}
		for _, r := range append(s.snaps, snapRecord{Position: Position{Index: 1, Term: 99}}) {
			want, wantErr := readAll(dir, r.Position)
			hs, err1 := etcdVerifies(nonFatal(nil), dir, r.Position)
			_, last, err2 := etcdsEnd(dir, s.segs, r.Position)
			switch err := errors.Join(err1, err2); {
			case (err == nil) != (wantErr == nil):
				t.Errorf("seed %d, from %s: %v; ReadAll: %v", seed, r.Position, err, wantErr)
			case err != nil:
				refused++
			case hs != want.hs || last != want.last:
				t.Errorf("seed %d, from %s: %s with %+v; ReadAll: %s with %+v", seed, r.Position, last, hs, want.last, want.hs)
			default:
				accepted++
			}
		}
	}
	if accepted < 60 || refused < 60 {
		t.Errorf("the logs are one-sided: %d accepted, %d refused", accepted, refused)
	}
}

func readAll(dir string, snap Position) (out theirs, err error) {
	defer guard("read", dir, &err)
	w, err := wal.OpenForRead(nonFatal(nil), dir, &walpb.Snapshot{Index: proto.Uint64(snap.Index), Term: proto.Uint64(snap.Term)})
	if err != nil {
		return out, err
	}
	var hs *raftpb.HardState
	_, hs, out.ents, err = w.ReadAll()
	out.hs, out.last = HardState{hs.GetTerm(), hs.GetVote(), hs.GetCommit()}, snap
	if n := len(out.ents); n > 0 {
		out.last = Position{out.ents[n-1].GetIndex(), out.ents[n-1].GetTerm()}
	}
	return out, err
}

// A frame above largeFrame is read if it is whole. If its record does not confirm its length it is
// torn or damaged by the same rule as a small one.
func TestLargeFrames(t *testing.T) {
	data := bytes.Repeat([]byte("v"), largeFrame+3)
	for _, c := range []struct {
		name  string
		spoil func(b []byte)
		last  bool
		want  error
	}{
		{"whole", func([]byte) {}, true, nil},
		{"another head", func(b []byte) { b[frameHeader] ^= 0xff }, true, ErrCorrupt},
		{"a sector is lost, too", func(b []byte) { b[frameHeader] ^= 0xff; clear(b[9*sector:][:sector]) }, true, errTorn},
		{"and a segment follows", func(b []byte) { b[frameHeader] ^= 0xff; clear(b[9*sector:][:sector]) }, false, ErrCorrupt},
	} {
		b, _ := appendRecord(nil, 0, recEntry, data)
		c.spoil(b)
		r := newFrameReader(bytes.NewReader(b), "segment", int64(sector+len(b)), sector, 0, c.last)
		if f, err := r.next(); !errors.Is(err, c.want) || err == nil && !bytes.Equal(f.data, data) {
			t.Errorf("%s: %v, want %v", c.name, err, c.want)
		}
	}
}
