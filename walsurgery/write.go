package walsurgery

import (
	"hash/crc32"
	"io"
	"os"

	"google.golang.org/protobuf/proto"

	"go.etcd.io/etcd/client/pkg/v3/fileutil"
)

// writer appends records to a log as etcd does (wal.Save). etcd's own code is not used because it
// reads the whole log into memory before it appends, and clients cannot write during that time.
type writer struct {
	f   *os.File
	crc uint32
}

// writer returns a writer at the end of the log. It zeroes unsynced data that a crash left there.
func (l *Log) writer() (*writer, error) {
	f := l.lock[len(l.lock)-1].File
	if _, err := f.Seek(l.s.off, io.SeekStart); err != nil {
		return nil, err
	}
	return &writer{f: f, crc: l.s.crc}, fileutil.ZeroToEnd(f)
}

// save writes the messages in one piece, and syncs. It begins no new segment: etcd does so at its
// next save, where the last one has become too long.
func save[M proto.Message](w *writer, typ int64, messages ...M) error {
	var frames []byte
	for _, m := range messages {
		data, err := proto.Marshal(m)
		if err != nil {
			return err
		}
		w.crc = crc32.Update(w.crc, castagnoli, data)
		frames = appendFrame(frames, typ, w.crc, data, true)
	}
	if _, err := w.f.Write(frames); err != nil {
		return err
	}
	return fileutil.Fdatasync(w.f)
}
