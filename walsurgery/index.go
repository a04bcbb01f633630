package walsurgery

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"iter"
	"slices"
	"sort"
)

// spanBytes ends a span. The index of a log takes one span, 80 bytes, for so many bytes of entries.
const spanBytes = 128 << 10

// span is entries of one term and kind that were saved one after the other in one segment, with no
// snapshot record between them. It says where they are. Their data are read on demand.
type span struct {
	index, term uint64 // index is of the first entry that counts
	count       int    // entries that count; later ones of the span were overwritten
	skip        int    // entries before index, which a received snapshot has replaced
	kind        EntryKind

	seg           int
	off, end      int64  // of its frames, with the hard states between the entries
	before, after uint32 // running CRC at off and at end
	bytes         int    // of its encoded entries
}

func (p span) last() uint64 { return p.index + uint64(p.count) - 1 }

// entryIndex is the entries of a log, without a gap.
type entryIndex struct {
	spans []span
	open  bool // the last span ends with the last entry that was read, and may take the next one
}

func (x *entryIndex) empty() bool { return len(x.spans) == 0 }

// first and last need an index that is not empty.
func (x *entryIndex) first() Position { return Position{x.spans[0].index, x.spans[0].term} }

func (x *entryIndex) last() Position {
	p := x.spans[len(x.spans)-1]
	return Position{p.last(), p.term}
}

// find is the number of the first span that reaches index, or of spans if none does.
func (x *entryIndex) find(index uint64) int {
	return sort.Search(len(x.spans), func(i int) bool { return x.spans[i].last() >= index })
}

// term returns the term of the entry at index, if there is one.
func (x *entryIndex) term(index uint64) (uint64, bool) {
	if i := x.find(index); i < len(x.spans) && x.spans[i].index <= index {
		return x.spans[i].term, true
	}
	return 0, false
}

// add takes e, a span of one entry, in the place of the entries from its index on. The caller has
// cleared the index if e follows a gap.
func (x *entryIndex) add(e span) {
	if !x.empty() && e.index <= x.last().Index {
		i := x.find(e.index)
		if p := &x.spans[i]; p.index < e.index {
			p.count = int(e.index - p.index)
			i++
		}
		x.spans = x.spans[:i]
		x.open = false
	}
	if x.open {
		p := &x.spans[len(x.spans)-1]
		if p.term == e.term && p.kind == e.kind && p.seg == e.seg && p.bytes < spanBytes {
			p.count++
			p.bytes += e.bytes
			p.end = e.end
			p.after = e.after
			return
		}
	}
	x.spans = append(x.spans, e)
	x.open = true
}

// dropThrough takes out the entries up to index.
func (x *entryIndex) dropThrough(index uint64) {
	if x.empty() || x.last().Index <= index {
		*x = entryIndex{}
		return
	}
	x.spans = x.spans[x.find(index+1):]
	if p := &x.spans[0]; p.index <= index {
		n := int(index + 1 - p.index)
		p.index = index + 1
		p.count -= n
		p.skip += n
	}
}

// spanReader reads spans again. It keeps its buffers from one span to the next.
type spanReader struct {
	segs    []segment
	frames  frameReader
	data    []byte
	entries [][]byte
}

// read returns the encoded entries of p that count, after it has verified the whole span by the CRC
// on both sides of it. The result is valid until the next call.
func (r *spanReader) read(p span) ([][]byte, error) {
	seg, br := r.segs[p.seg], r.frames.br
	if br == nil {
		br = bufio.NewReaderSize(nil, readAhead)
	}
	br.Reset(io.NewSectionReader(seg.f, p.off, p.end-p.off))
	r.frames = frameReader{br: br, name: seg.name, size: p.end, off: p.off, crc: p.before,
		buf: r.frames.buf}
	r.data = slices.Grow(r.data[:0], p.bytes)
	r.entries = r.entries[:0]
	f, err := r.frames.next()
	for ; err == nil; f, err = r.frames.next() {
		if f.typ == recEntry {
			r.data = append(r.data, f.data...)
			r.entries = append(r.entries, r.data[len(r.data)-len(f.data):])
		}
	}
	switch {
	case !errors.Is(err, io.EOF) && !errors.Is(err, ErrCorrupt):
		return nil, fmt.Errorf("read entries %d to %d again: %w", p.index, p.last(), err)
	case r.frames.off != p.end, r.frames.crc != p.after, len(r.data) != p.bytes,
		len(r.entries) < p.skip+p.count:
		return nil, corrupt("read entries %d to %d again: %s changed in the meantime",
			p.index, p.last(), seg.name)
	}
	return r.entries[p.skip:][:p.count], nil
}

// entries reads the entries from index on, of the kinds that are wanted.
func (s *scan) entries(index uint64, wanted func(EntryKind) bool) iter.Seq[Entry] {
	return func(yield func(Entry) bool) {
		r := spanReader{segs: s.segs}
		for _, p := range s.ents.spans[s.ents.find(index):] {
			if !wanted(p.kind) {
				continue
			}
			encoded, err := r.read(p)
			for i := int(max(index, p.index) - p.index); i < p.count; i++ {
				e := Entry{Index: p.index + uint64(i), Term: p.term, Kind: KindOther, Err: err}
				if err == nil {
					e.decode(p.kind, encoded[i])
				}
				if !yield(e) {
					return
				}
			}
		}
	}
}
