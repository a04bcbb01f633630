package walsurgery

import (
	"bytes"
	"encoding/binary"
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"testing"
	"time"
)

// heapLimit is far below the size of the large logs here, and below 32 bytes for each small entry.
const heapLimit = 14 << 20

// withinHeapLimit fails the test if the live heap grows beyond heapLimit while f runs. The test
// must not be parallel.
func withinHeapLimit(t *testing.T, what string, f func()) {
	t.Helper()
	defer debug.SetGCPercent(debug.SetGCPercent(10))
	live := func() int64 {
		s := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
		metrics.Read(s)
		return int64(s[0].Value.Uint64())
	}
	runtime.GC()
	runtime.GC() // pools are emptied in two steps
	before, peak, done := live(), make(chan int64, 1), make(chan struct{})
	go func() {
		for most := before; ; most = max(most, live()) {
			select {
			case <-done:
				peak <- max(most, live())
				return
			case <-time.After(time.Millisecond):
			}
		}
	}()
	func() {
		defer close(done)
		f()
	}()
	grown := <-peak - before
	t.Logf("%s: %.1f MB", what, float64(grown)/1e6)
	if grown > heapLimit {
		t.Errorf("%s took %d MB of heap, want at most %d", what, grown>>20, heapLimit>>20)
	}
}

// What a claim and a return do to a log needs little memory, whether its entries are large or many.
func TestMemoryIsBounded(t *testing.T) {
	smallSegments(t, 16<<20)
	for _, c := range []struct {
		name                  string
		saves, entries, bytes int
	}{{"large values", 50, 4, 256 << 10}, {"small entries", 500, 1000, 4}} {
		t.Run(c.name, func(t *testing.T) {
			w := newEtcdLog(t)
			for range c.saves {
				w.write(t, w.last+1, c.entries, bytes.Repeat([]byte("v"), c.bytes))
			}
			must(t, w.Close())
			withinHeapLimit(t, "a claim", func() {
				seen, err := Inspect(nil, w.dir)
				must(t, err)
				l, err := Reopen(nil, w.dir, seen)
				must(t, err)
				defer l.Close()
				n := uint64(0)
				for e := range l.Entries() {
					if n++; e.Err != nil || e.Index != n || len(e.Data) != c.bytes {
						t.Fatalf("entry %d is %d with %d bytes: %v", n, e.Index, len(e.Data), e.Err)
					}
				}
				if n != w.last {
					t.Fatalf("%d entries of %d", n, w.last)
				}
				p, err := l.Plan([]uint64{7})
				must(t, err)
				must(t, l.Apply(p))
			})
			withinHeapLimit(t, "a return", func() {
				l, err := Open(nil, w.dir)
				must(t, err)
				must(t, l.Close())
				_, err = RewriteID(nil, w.dir, 99)
				must(t, err)
			})
		})
	}
}

// A damaged length near the head of a full segment is found with as little memory. The member then
// returns from an empty log, and must not die on the way.
func TestMemoryIsBoundedOnDamage(t *testing.T) {
	smallSegments(t, 64<<20)
	w := newEtcdLog(t)
	for range 200 {
		w.write(t, w.last+1, 1, bytes.Repeat([]byte("v"), 256<<10))
	}
	must(t, w.Close())
	s, err := scanDir(w.dir)
	must(t, err)
	s.close()
	f, err := os.OpenFile(filepath.Join(w.dir, s.segs[0].name), os.O_WRONLY, 0)
	must(t, err)
	defer f.Close()
	for name, length := range map[string]uint64{"no length": 0, "a length of 40 MB": 40 << 20} {
		// rose is where the first hard state begins.
		_, err := f.WriteAt(binary.LittleEndian.AppendUint64(nil, length), s.rose.Offset)
		must(t, err)
		withinHeapLimit(t, name, func() {
			l, err := Open(nil, w.dir)
			if err == nil {
				l.Close()
			}
			if !errors.Is(err, ErrCorrupt) {
				t.Errorf("%s: %v", name, err)
			}
		})
	}
}
