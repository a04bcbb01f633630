package walsurgery

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"google.golang.org/protobuf/proto"

	"go.etcd.io/raft/v3/raftpb"
)

// Tail follows what etcd writes behind a place in its log.
type Tail struct {
	walDir string
	seg    segment
	off    int64
	crc    uint32
}

// Tail is the end of the log as it is now. It stays valid after Close.
func (l *Log) Tail() *Tail {
	return &Tail{walDir: l.dir, seg: l.s.segs[l.s.cur], off: l.s.off, crc: l.s.crc}
}

// Reached says whether etcd has saved a hard state of this term or a later one since. Half a record
// at the end is not read yet; ask again. An error: the log cannot be read.
func (t *Tail) Reached(term uint64) (bool, error) {
	for {
		if ok, err := t.read(term); ok || err != nil {
			return ok, err
		}
		segs, err := segmentNames(t.walDir)
		if err != nil {
			return false, err
		}
		i := slices.IndexFunc(segs, func(s segment) bool { return s.seq == t.seg.seq+1 })
		if i < 0 {
			return false, nil
		}
		t.seg, t.off, t.crc = segs[i], 0, 0 // a segment begins with the current hard state
	}
}

func (t *Tail) read(term uint64) (bool, error) {
	f, err := os.Open(filepath.Join(t.walDir, t.seg.name))
	if err != nil {
		return false, fmt.Errorf("follow WAL: %w", err)
	}
	defer f.Close()
	st, err := f.Stat()
	if err != nil {
		return false, fmt.Errorf("follow WAL: %w", err)
	}
	r := newFrameReader(io.NewSectionReader(f, t.off, st.Size()-t.off),
		t.seg.name, st.Size(), t.off, t.crc, true)
	for {
		fr, err := r.next()
		if errors.Is(err, io.EOF) || errors.Is(err, errTorn) || errors.Is(err, ErrCorrupt) {
			return false, nil // etcd is writing it
		}
		if err != nil {
			return false, err
		}
		t.off, t.crc = r.off, r.crc
		if fr.typ != recState {
			continue
		}
		var hs raftpb.HardState
		if err := proto.Unmarshal(fr.data, &hs); err != nil {
			return false, unexpected("follow WAL: hard state does not decode: %v", err)
		}
		if hs.GetTerm() >= term {
			return true, nil
		}
	}
}
