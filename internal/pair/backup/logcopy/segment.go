package logcopy

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"iter"

	"google.golang.org/protobuf/encoding/protowire"

	"twok/internal/pair/backup"
	"twok/walsurgery"
)

// maxSegment bounds the memory of both sides. The last entry of a segment may exceed it.
const maxSegment = 4 << 20

// entry is what the copy keeps of a Raft entry.
type entry struct {
	index, term uint64
	request     []byte
}

func entryOf(e walsurgery.Entry) entry { return entry{e.Index, e.Term, e.Data} }

func (e entry) position() backup.Position {
	return backup.Position{Index: e.index, Term: e.term, Sum: crc32.ChecksumIEEE(e.request) | 1}
}

func (e entry) appendTo(plain []byte) []byte {
	return protowire.AppendBytes(binary.AppendUvarint(plain, e.term), e.request)
}

// entriesOf reads the plain text of a segment. An error comes last.
func entriesOf(segment backup.Item, plain []byte) iter.Seq2[entry, error] {
	return func(yield func(entry, error) bool) {
		e := entry{index: segment.After.Index}
		for len(plain) > 0 {
			term, termLen := protowire.ConsumeVarint(plain)
			request, requestLen := protowire.ConsumeBytes(plain[max(termLen, 0):])
			if termLen < 0 || requestLen < 0 {
				break
			}
			plain = plain[termLen+requestLen:]
			e = entry{e.index + 1, term, request}
			if !yield(e, nil) {
				return
			}
		}
		if len(plain) > 0 || !e.position().Is(segment.End) {
			yield(entry{}, fmt.Errorf("%s does not end with entry %d: %w", segment.Label(),
				segment.End.Index, backup.ErrDamaged))
		}
	}
}

// positionIn is false if the log does not reach the index.
func positionIn(log *walsurgery.Log, index uint64) (backup.Position, bool) {
	for e := range log.From(index) {
		if e.Index == index && e.Err == nil {
			return entryOf(e).position(), true
		}
		break
	}
	term, known := log.Term(index) // of a Raft snapshot
	return backup.Position{Index: index, Term: term}, known
}

// has says whether a log has this very entry.
func has(log *walsurgery.Log, p backup.Position) bool {
	own, known := positionIn(log, p.Index)
	return known && own.Is(p)
}
