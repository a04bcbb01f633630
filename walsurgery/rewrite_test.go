package walsurgery

import (
	"errors"
	"testing"
)

// BenchmarkRewriteID: a return waits for this. The log has 30,000 small entries.
func BenchmarkRewriteID(b *testing.B) {
	l := newEtcdLog(b)
	for range 10_000 {
		l.write(b, l.last+1, 3, make([]byte, 100))
	}
	must(b, l.Close())
	for id := uint64(1000); b.Loop(); id++ {
		aside, err := RewriteID(nil, l.dir, id)
		must(b, err)
		b.StopTimer()
		must(b, Discard(aside))
		b.StartTimer()
	}
}

// TestVerifyCopy: a copy with valid CRCs is refused if one byte of one entry differs, wherever that
// entry lies in what is read ahead.
func TestVerifyCopy(t *testing.T) {
	sizes := []int{1, readAhead / 2, readAhead / 2, 100, 3 * readAhead, 100}
	write := func(changed int) string {
		l := newEtcdLog(t)
		for i, n := range sizes {
			data := make([]byte, n)
			if i == changed {
				data[n-1] = 1
			}
			l.write(t, l.last+1, 1, data)
		}
		must(t, l.Close())
		return l.dir
	}
	src, err := scanDir(write(-1))
	must(t, err)
	defer src.close()
	must(t, verifyCopy(src, write(-1), src.meta))
	for i := range sizes {
		if err := verifyCopy(src, write(i), src.meta); !errors.Is(err, ErrCorrupt) {
			t.Errorf("entry number %d differs: %v", i, err)
		}
	}
}
