package walsurgery

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"go.uber.org/zap"
	"google.golang.org/protobuf/proto"

	"go.etcd.io/etcd/client/pkg/v3/fileutil"
	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/etcd/server/v3/storage/wal/walpb"
)

// sameAsEtcd lets etcd's code read the log from the snapshot where etcd would begin, and compares
// what the two readers found. That takes time, so a claim that has read the log before skips this
// check. Both readers agree on a log that etcd wrote.
//
// etcd's ReadAll keeps every entry in memory. So its checks are made in two parts that keep none:
// wal.Verify makes all but those of the entries, and etcdsEnd makes these.
func (s *scan) sameAsEtcd(lg *zap.Logger) error {
	sum := s.summary()
	var hs HardState
	verified := make(chan error, 1)
	go func() {
		var err error
		hs, err = etcdVerifies(lg, s.dir, sum.Snapshot)
		verified <- err
	}()
	meta, last, err := etcdsEnd(s.dir, s.segs, sum.Snapshot)
	err = cmp.Or(<-verified, err)
	if err == nil && (!bytes.Equal(meta, s.metaRaw) || hs != sum.HardState || last != sum.Last) {
		err = corrupt("etcd's reader ends at %s with %+v, ours at %s with %+v",
			last, hs, sum.Last, sum.HardState)
	}
	if err != nil {
		return fmt.Errorf("open WAL %s: %w", s.dir, err)
	}
	return nil
}

func refusedByEtcd(err error) error { return fmt.Errorf("etcd's reader: %w: %w", err, ErrCorrupt) }

// etcdVerifies returns the hard state that etcd's wal.Verify finds.
func etcdVerifies(lg *zap.Logger, dir string, snap Position) (_ HardState, err error) {
	defer guard("verify WAL", dir, &err)
	hs, err := wal.Verify(lg, dir,
		&walpb.Snapshot{Index: proto.Uint64(snap.Index), Term: proto.Uint64(snap.Term)})
	if err != nil {
		return HardState{}, refusedByEtcd(err)
	}
	return HardState{hs.GetTerm(), hs.GetVote(), hs.GetCommit()}, nil
}

// etcdsEnd decodes every entry with etcd's code, from the segment on in which etcd looks for snap.
// It returns the metadata, and where the entries after snap end. A gap in them is an error.
func etcdsEnd(dir string, segs []segment, snap Position) (meta []byte, last Position, err error) {
	defer guard("decode WAL", dir, &err)
	begin := 0
	for i, seg := range segs {
		if seg.index <= snap.Index {
			begin = i
		}
	}
	var files []fileutil.FileReader
	for _, seg := range segs[begin:] {
		f, err := os.Open(filepath.Join(dir, seg.name))
		if err != nil {
			return nil, last, refusedByEtcd(err)
		}
		defer f.Close()
		files = append(files, fileutil.NewFileReader(f))
	}
	last = snap
	var rec walpb.Record
	for d := wal.NewDecoder(files...); ; {
		switch err := d.Decode(&rec); {
		case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
			return meta, last, nil
		case err != nil:
			return nil, last, refusedByEtcd(err)
		}
		switch rec.GetType() {
		case wal.MetadataType:
			meta = rec.Data
		case wal.CrcType:
			d.UpdateCRC(rec.GetCrc())
		case wal.EntryType:
			e := wal.MustUnmarshalEntry(rec.Data)
			if e.GetIndex() <= snap.Index {
				continue
			}
			if e.GetIndex()-1 > last.Index {
				return nil, last, refusedByEtcd(fmt.Errorf("entry %d follows %s", e.GetIndex(), last))
			}
			last = Position{Index: e.GetIndex(), Term: e.GetTerm()}
		}
	}
}
