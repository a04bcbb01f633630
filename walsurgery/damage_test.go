package walsurgery

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"twok/testing/lab"
)

// One flipped bit in a length, one zeroed length, one lost sector in the middle of
// the last segment: etcd takes each for the end of the log and drops acknowledged
// entries. Here it is damage, for every operation, and nothing is changed.
func TestDamageIsNotATornTail(t *testing.T) {
	t.Parallel()
	lab.EachVersion(t, func(t *testing.T, version string) {
		t.Parallel()
		cr := crash(t, version)
		for name, damage := range map[string]func(b []byte, at int64){
			"flipped bit":   func(b []byte, at int64) { b[at+4] ^= 1 },
			"zeroed length": func(b []byte, at int64) { clear(b[at : at+8]) },
			"lost sector":   func(b []byte, at int64) { clear(b[at/512*512 : at/512*512+512]) },
			"lost page":     func(b []byte, at int64) { clear(b[at/4096*4096 : at/4096*4096+4096]) },
		} {
			dir := copied(t, cr.wal(cr.follower))
			s, err := scanDir(dir)
			if err != nil {
				t.Fatal(err)
			}
			s.close()
			e := s.ents.spans[s.ents.find(s.last().Index*3/4)]
			file := filepath.Join(dir, s.segs[e.seg].name)
			b, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			frame := e.off
			r := newFrameReader(bytes.NewReader(b[frame:]), file, e.end, frame, e.before, false)
			for index := uint64(0); index < s.last().Index*3/4; {
				frame = r.off
				f, err := r.next()
				must(t, err)
				if f.typ == recEntry {
					head, err := parseEntry(f.data)
					must(t, err)
					index = head.index
				}
			}
			damage(b, frame)
			must(t, os.WriteFile(file, b, 0o600))
			before := dirHash(t, dir)
			alone(func() {
				if _, err := Inspect(nil, dir); !errors.Is(err, ErrCorrupt) || !strings.Contains(err.Error(), "after it") {
					t.Errorf("%s: Inspect: %v", name, err)
				}
				if l, err := Open(nil, dir); !errors.Is(err, ErrCorrupt) {
					t.Errorf("%s: Open: %v", name, err)
					if err == nil {
						l.Close() // a second reader would wait for its lock
					}
				}
				if _, err := RewriteID(nil, dir, 0xbeef); !errors.Is(err, ErrCorrupt) {
					t.Errorf("%s: RewriteID: %v", name, err)
				}
			})
			if dirHash(t, dir) != before {
				t.Errorf("%s: the directory changed", name)
			}
			// What makes this necessary: etcd goes on without the last quarter.
			if got := readAsEtcd(dir); name == "zeroed length" && (got.err != nil || got.last.Index >= s.last().Index) {
				t.Errorf("%s: etcd reads to %v, %v: it has become strict", name, got.last, got.err)
			}
		}
	})
}

// Frames of the one save that was not synced yet may follow a torn one: the disk
// writes pages in any order.
func TestUnsyncedFramesBehindATornOne(t *testing.T) {
	smallSegments(t, 1<<20)
	build := func(types ...int) string {
		b, crc := appendRecord(nil, 0, recCRC, nil)
		add := func(typ int, data string) { b, crc = appendRecord(b, crc, int64(typ), []byte(data)) }
		add(recMetadata, testMeta)
		add(recSnapshot, "\x08\x00\x10\x00")
		add(recEntry, entry1)
		add(recState, state2)
		torn := len(b)
		add(recEntry, entry2+"\x22\x7f"+strings.Repeat("d", 0x7f))
		clear(b[torn : torn+8])
		for _, typ := range types {
			add(typ, map[int]string{recEntry: "\x08\x00\x10\x02\x18\x03", recState: state2, recSnapshot: snap1}[typ])
		}
		return fuzzDir(t, append(b, make([]byte, 4096)...))
	}
	for _, c := range []struct {
		types  []int
		synced bool
	}{
		{nil, false},
		{[]int{recEntry, recEntry, recEntry, recState}, false},
		{[]int{recState, recEntry, recEntry, recState}, false},
		{[]int{recEntry, recState, recState}, false},
		{[]int{recEntry, recState, recEntry}, true},
		{[]int{recEntry, recState, recState, recEntry, recState}, true},
		{[]int{recSnapshot, recState}, true},
		{[]int{recEntry, recSnapshot, recEntry}, true},
	} {
		l, err := Open(nil, build(c.types...))
		if c.synced != errors.Is(err, ErrCorrupt) || !c.synced && err != nil {
			t.Errorf("%v: %v", c.types, err)
		}
		if err == nil {
			if l.Summary().Last.Index != 1 {
				t.Errorf("%v: %s", c.types, l.Summary())
			}
			must(t, l.Close())
		}
	}
}

// youngSegment is a segment of 64 MB, as etcd makes it, that holds data and then nothing.
func youngSegment(t testing.TB, data []byte) segment {
	t.Helper()
	f, err := os.Create(filepath.Join(t.TempDir(), "segment"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { f.Close() })
	const size = 64 << 20
	if unix.Fallocate(int(f.Fd()), 0, 0, size) != nil { // this file system has holes only
		if err := f.Truncate(size); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := f.WriteAt(data, 0); err != nil {
		t.Fatal(err)
	}
	return segment{f: f, size: size}
}

// readData reads seg from off to its dataEnd.
func readData(seg segment, off int64) ([]byte, error) {
	end, err := dataEnd(seg, off)
	if err != nil {
		return nil, err
	}
	b := make([]byte, end-off)
	_, err = seg.f.ReadAt(b, off)
	return b, err
}

// What is read ends with the last byte that is not zero, wherever holes, preallocated space and
// written zeros are.
func TestReadData(t *testing.T) {
	seg := youngSegment(t, []byte("begin"))
	for _, at := range []int64{70_000, 3 << 20, 3<<20 + 4096, 9<<20 + 17} {
		if _, err := seg.f.WriteAt([]byte("data"), at); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := seg.f.WriteAt(make([]byte, 200_000), 9<<20+21); err != nil {
		t.Fatal(err)
	}
	for _, off := range []int64{0, 3, 5, 69_999, 70_002, 3<<20 + 2, 9<<20 + 17, 9<<20 + 21} {
		for range 2 { // the second time the kernel has some of the space in memory
			want := make([]byte, 9<<20+21-off)
			if _, err := seg.f.ReadAt(want, off); err != nil {
				t.Fatal(err)
			}
			if got, err := readData(seg, off); err != nil || !bytes.Equal(got, want) {
				t.Errorf("from %d on: %d bytes (%v), want %d", off, len(got), err, len(want))
			}
		}
	}
}

// BenchmarkReadData reads the end of a young log, which a claim does while nobody can write.
func BenchmarkReadData(b *testing.B) {
	for b.Loop() {
		b.StopTimer()
		seg := youngSegment(b, bytes.Repeat([]byte("entry"), 50_000))
		b.StartTimer()
		if _, err := readData(seg, 100_000); err != nil {
			b.Fatal(err)
		}
	}
}
