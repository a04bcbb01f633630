package member

import (
	"bytes"
	"io"
	"math/rand/v2"
	"testing"
)

// countedFile counts the reads of a file, and their bytes.
type countedFile struct {
	io.ReaderAt
	reads, bytes int
}

func (f *countedFile) ReadAt(b []byte, off int64) (int, error) {
	f.reads++
	f.bytes += len(b)
	return f.ReaderAt.ReadAt(b, off)
}

func TestReadAheadReadsAsTheFile(t *testing.T) {
	random := rand.NewChaCha8([32]byte{})
	data := make([]byte, 1000)
	if _, err := random.Read(data); err != nil {
		t.Fatal(err)
	}
	file := bytes.NewReader(data)
	r := readAhead{file: file, ahead: make([]byte, 0, 64)}
	dice := rand.New(random)
	for range 10_000 {
		off := r.next
		if off > file.Size() || dice.IntN(4) == 0 {
			off = dice.Int64N(file.Size())
		}
		want := make([]byte, 1+dice.IntN(80))
		got := make([]byte, len(want))
		wantN, wantErr := file.ReadAt(want, off)
		n, err := r.ReadAt(got, off)
		if n != wantN || err != wantErr || !bytes.Equal(got, want) {
			t.Fatalf("%d bytes at %d: %x, %v; want %x, %v", len(got), off, got[:n], err, want, wantErr)
		}
	}
}

func TestReadAheadOnlyInOrder(t *testing.T) {
	const page, pages = 16, 64
	for stride, wantReads := range map[int64]int{1: pages / 4, 5: pages} {
		file := countedFile{ReaderAt: bytes.NewReader(make([]byte, 5*page*pages))}
		r := readAhead{file: &file, ahead: make([]byte, 0, 4*page)}
		for i := range int64(pages) {
			if _, err := r.ReadAt(make([]byte, page), (i*stride+stride-1)*page); err != nil {
				t.Fatal(err)
			}
		}
		if file.reads != wantReads || file.bytes != page*pages {
			t.Errorf("with a stride of %d: %d reads of %d bytes", stride, file.reads, file.bytes)
		}
	}
}
