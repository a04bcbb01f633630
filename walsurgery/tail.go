package walsurgery

import (
	"errors"
	"fmt"
	"io"
	"iter"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/proto"

	"go.etcd.io/etcd/server/v3/storage/wal/walpb"
	"go.etcd.io/raft/v3/raftpb"
)

// Tail follows what etcd writes behind a place in its log.
type Tail struct {
	walDir string
	seg    segment
	off    int64
	crc    uint32

	state HardState
	last  Position
	// newTerm is the highest term of a hard state that was read by this Tail itself.
	newTerm uint64
}

// Tail is the end of the log as it is now. It stays valid after Close.
func (l *Log) Tail() *Tail {
	return &Tail{walDir: l.dir, seg: l.s.segs[l.s.cur], off: l.s.off, crc: l.s.crc,
		state: l.s.hs, last: l.s.last()}
}

// Reached says whether etcd has saved a hard state of this term or a later one since. Half a record
// at the end is not read yet; ask again. An error: the log cannot be read.
func (t *Tail) Reached(term uint64) (bool, error) {
	_, _, err := t.Read()
	return err == nil && t.newTerm != 0 && t.newTerm >= term, err
}

// Read reads on, and returns the newest hard state and the end of the log. Half a record at the end
// is not read yet; ask again. What it returns may not be on the disk yet: see Sync.
func (t *Tail) Read() (HardState, Position, error) { return t.read(nil) }

// Entries reads on, and gives each entry in the order in which etcd has saved it. So an entry may
// overwrite earlier ones. An error comes last, as an entry of KindOther. The next call goes on
// after the last entry that was given.
func (t *Tail) Entries() iter.Seq[Entry] {
	return func(yield func(Entry) bool) {
		_, _, err := t.read(yield)
		if err != nil && !errors.Is(err, errEnough) {
			yield(Entry{Kind: KindOther, Err: err})
		}
	}
}

// errEnough ends a read whose caller wants no more entries.
var errEnough = errors.New("enough entries")

// read calls yield, unless it is nil, with each entry.
func (t *Tail) read(yield func(Entry) bool) (HardState, Position, error) {
	for {
		// etcd completes a segment before it begins the next one. So the names are listed first.
		segs, err := segmentNames(t.walDir)
		if err != nil {
			return HardState{}, Position{}, err
		}
		complete, err := t.readSegment(yield)
		if err != nil {
			return HardState{}, Position{}, err
		}
		i := slices.IndexFunc(segs, func(s segment) bool { return s.seq == t.seg.seq+1 })
		if i < 0 {
			return t.state, t.last, nil
		}
		if !complete {
			return HardState{}, Position{}, corrupt("follow WAL: %s is damaged at %d", t.seg.name, t.off)
		}
		t.seg = segs[i]
		t.off = 0
	}
}

// Sync makes all that Read has returned durable. etcd syncs it too, but a reader sees it earlier.
func (t *Tail) Sync() error {
	f, err := os.Open(filepath.Join(t.walDir, t.seg.name)) // etcd has synced the segments before it
	if err == nil {
		err = errors.Join(unix.Fdatasync(int(f.Fd())), f.Close())
	}
	if err != nil {
		return fmt.Errorf("sync WAL segment %s: %w", t.seg.name, err)
	}
	return nil
}

// readSegment reads to the end of the present segment. It is not complete if etcd is writing there.
func (t *Tail) readSegment(yield func(Entry) bool) (complete bool, err error) {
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
		switch {
		case errors.Is(err, io.EOF):
			return true, nil
		case errors.Is(err, errTorn), errors.Is(err, ErrCorrupt):
			return false, nil
		case err != nil:
			return false, err
		}
		if err := t.record(fr); err != nil {
			return false, unexpected("follow WAL: a record of type %d does not decode: %v", fr.typ, err)
		}
		t.off = r.off
		t.crc = r.crc
		if fr.typ == recEntry && yield != nil && !yield(entryIn(fr)) {
			return false, errEnough
		}
	}
}

// entryIn decodes an entry that record has accepted.
func entryIn(fr frame) Entry {
	head, err := parseEntry(fr.data)
	e := Entry{Index: head.index, Term: head.term, Kind: KindOther, Err: err}
	if err == nil {
		e.decode(head.kind, fr.data)
	}
	return e
}

func (t *Tail) record(fr frame) error {
	switch fr.typ {
	case recState:
		var hs raftpb.HardState
		if err := proto.Unmarshal(fr.data, &hs); err != nil {
			return err
		}
		t.state = HardState{Term: hs.GetTerm(), Vote: hs.GetVote(), Commit: hs.GetCommit()}
		t.newTerm = max(t.newTerm, hs.GetTerm())
	case recEntry:
		e, err := parseEntry(fr.data)
		if err != nil {
			return err
		}
		t.last = Position{Index: e.index, Term: e.term} // it replaces all from its index on
	case recSnapshot:
		var snap walpb.Snapshot
		if err := proto.Unmarshal(fr.data, &snap); err != nil {
			return err
		}
		// One that etcd took itself lies within its log.
		if snap.GetIndex() > t.last.Index || snap.GetTerm() > t.last.Term {
			t.last = Position{Index: snap.GetIndex(), Term: snap.GetTerm()}
		}
	}
	return nil
}
