package walsurgery

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"iter"
	"slices"

	"golang.org/x/sys/unix"
)

// etcd takes a frame that is longer than its file, or a zero length, for the end of the log,
// wherever it is in the last segment, and cuts off the rest. One flipped bit in a length, or one
// lost sector, thereby removes acknowledged entries without an error. What follows the end tells
// the two cases apart: a torn write can only leave frames that were never synced, which is one Save
// of etcd, entries and then a hard state; before further entries etcd waits for the sync.
// (wal.Save, raft.MustSync; --unsafe-no-fsync is refused, A0, A2.)

// checkBeyond looks at the last segment behind the end of the log. It returns ErrCorrupt if what is
// there was once synced, so that the end is damage. Meant for a log that nobody writes to.
func (s *scan) checkBeyond() error {
	seg := s.segs[len(s.segs)-1]
	end, err := dataEnd(seg, s.off)
	if err != nil {
		return fmt.Errorf("read WAL %s past its end: %w", s.dir, err)
	}
	if end == s.off {
		return nil
	}
	rest := remains{seg: seg, end: end + frameHeader} // the padding of the last frame
	var synced syncOrder
	for at := s.off; at+frameHeader <= rest.end && rest.err == nil; {
		next := at + frameHeader
		for f := range rest.chain(at) {
			if synced.next(f.typ) {
				return fmt.Errorf("read WAL %s: %w", s.dir, corrupt(
					"%s: the log ends at %d, but after it, at %d, are records that were written after a sync",
					seg.name, s.off, f.off))
			}
			next = f.end
		}
		at = next
	}
	if rest.err != nil {
		return fmt.Errorf("read WAL %s past its end: %w", s.dir, rest.err)
	}
	return nil
}

// syncOrder finds out from the order of record types whether a sync lay between.
type syncOrder struct{ entry, stateAfter, snapshot bool }

// next says whether a record of this type can only have been written after an
// earlier one had been synced.
func (o *syncOrder) next(typ int64) bool {
	switch {
	case o.snapshot: // SaveSnapshot syncs
		return true
	case typ == recSnapshot:
		o.snapshot = true
	case typ == recEntry && o.stateAfter:
		return true
	case typ == recEntry:
		o.entry = true
	case typ == recState:
		o.stateAfter = o.entry
	}
	return false
}

// remains is what lies behind the end of a log. It can be most of a segment, so it is read through
// a window.
type remains struct {
	seg segment
	end int64
	off int64 // of buf
	buf []byte
	err error // of the first read that failed
}

// at returns n bytes, at most readAhead, which are valid until the next call. Behind the end of the
// file they are zero.
func (r *remains) at(off, n int64) []byte {
	if off < r.off || off+n > r.off+int64(len(r.buf)) {
		r.off, r.buf = off, slices.Grow(r.buf[:0], readAhead)[:readAhead]
		got, err := r.seg.f.ReadAt(r.buf, off)
		clear(r.buf[got:])
		if r.err == nil && !errors.Is(err, io.EOF) {
			r.err = err
		}
	}
	return r.buf[off-r.off:][:n]
}

// looseFrame is a frame behind the end of a log.
type looseFrame struct {
	recordHead
	off, end int64
	data     byteRange
}

// chain gives the frames from off on that belong together: each record's CRC continues the one
// before. One frame alone proves nothing, and is not given.
func (r *remains) chain(off int64) iter.Seq[looseFrame] {
	return func(yield func(looseFrame) bool) {
		prev, ok := r.frame(off)
		for ok {
			f, ok := r.frame(prev.end)
			if !ok || f.crc != r.crc(prev.crc, f.data) || prev.off == off && !yield(prev) || !yield(f) {
				return
			}
			prev = f
		}
	}
}

func (r *remains) crc(crc uint32, data byteRange) uint32 {
	for off := data.from; off < data.to; off += readAhead {
		crc = crc32.Update(crc, castagnoli, r.at(off, min(readAhead, data.to-off)))
	}
	return crc
}

// frame decodes what stands at off if it is exactly what etcd's encoder would write; the CRC is not
// checked.
func (r *remains) frame(off int64) (looseFrame, bool) {
	b := r.at(off, frameHeader+maxRecordHead)
	l := binary.LittleEndian.Uint64(b)
	recLen := int64(l &^ (uint64(0xff) << 56))
	pad := (8 - recLen%8) % 8
	recEnd := off + frameHeader + recLen
	if recLen < 4 || recEnd+pad > r.end ||
		pad > 0 && l>>56 != 0x80|uint64(pad) || pad == 0 && l>>56 != 0 {
		return looseFrame{}, false
	}
	h, ok := parseRecordHead(b[frameHeader:], recLen)
	if !ok || h.typ < recMetadata || h.typ > recSnapshot || h.typ == recCRC ||
		!bytes.Equal(r.at(recEnd, pad), zeros[:pad]) {
		return looseFrame{}, false
	}
	return looseFrame{h, off, recEnd + pad, byteRange{off + frameHeader + h.size, recEnd}}, true
}

var zeros [4096]byte

// dataEnd is the end of the last byte of seg that is not zero, and at least off. It skips holes and
// preallocated space where the file system tells where they are.
func dataEnd(seg segment, off int64) (int64, error) {
	end := off
	buf := make([]byte, 1<<16)
	for _, r := range dataRanges(seg, off) {
		for pos := r.from; pos < r.to; {
			n, err := seg.f.ReadAt(buf[:min(int64(len(buf)), r.to-pos)], pos)
			if err != nil && !errors.Is(err, io.EOF) {
				return 0, err
			}
			if n == 0 {
				return end, nil
			}
			used := n
			for used >= len(zeros) && bytes.Equal(buf[used-len(zeros):used], zeros[:]) {
				used -= len(zeros) // preallocated space that somebody has read counts as data
			}
			used = len(bytes.TrimRight(buf[:used], "\x00"))
			if used > 0 {
				end = pos + int64(used)
			}
			pos += int64(n)
		}
	}
	return end, nil
}

type byteRange struct{ from, to int64 }

// dataRanges are the parts of seg from off on that are no holes. It asks for all of them before
// anything is read, because what the kernel reads ahead in preallocated space counts as data from
// then on. A file system that cannot tell gives one range.
func dataRanges(seg segment, off int64) (out []byteRange) {
	for fd, pos := int(seg.f.Fd()), off; pos < seg.size; {
		from, err := unix.Seek(fd, pos, unix.SEEK_DATA)
		if errors.Is(err, unix.ENXIO) {
			return out // there are no data behind pos
		}
		to := seg.size
		if err == nil {
			if hole, err := unix.Seek(fd, from, unix.SEEK_HOLE); err == nil {
				to = min(to, hole)
			}
		}
		from = max(from, pos)
		out = append(out, byteRange{from, to})
		pos = max(to, from+1)
	}
	return out
}
