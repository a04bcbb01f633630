package member

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"time"

	"twok/internal/clock"
)

// Digest sums up every revision of every key that a database holds, up to one revision. That is all
// that etcd's own hash covers. Two are comparable at the same CompactRevision.
type Digest struct {
	CompactRevision int64  `json:"compact_revision"`
	Rows            int64  `json:"rows"`
	CRC             uint32 `json:"crc32c"`
}

// ErrCompacted means that a compaction came in between. A newer revision will do.
var ErrCompacted = errors.New("the database was compacted in the meantime")

const (
	// chunkBytes take well below a millisecond to read, so few chunks meet one of etcd's commits.
	chunkBytes = 256 << 10
	// chunkAttempts bounds how often one chunk is read.
	chunkAttempts = 1000
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// DigestAt reads the database of a running etcd, without a lock and without a call to etcd, so that
// no write waits. It first waits until the file has the revision, and no compaction is under way.
//
// Rows up to a revision change only by a compaction. So they are read in chunks, each as of the
// newest transaction, in the way of StoredMembers.
func DigestAt(ctx context.Context, dataDir string, revision int64) (Digest, error) {
	d, compacted, err := openAt(ctx, DBPath(dataDir), revision)
	if err != nil {
		return Digest{}, err
	}
	defer d.Close()
	sum := digester{Digest: Digest{CompactRevision: compacted}, upTo: revision}
	buffer := make([]byte, 0, readAheadBytes)
	for !sum.complete {
		if err := ctx.Err(); err != nil {
			return Digest{}, err
		}
		var next digester
		var now progress
		err := d.readConsistently(chunkAttempts, func() (err error) {
			next = sum
			now, err = readProgress(d.t)
			if err != nil {
				return err
			}
			d.t.r = &readAhead{file: d.f, ahead: buffer}
			return next.addChunk(d.t)
		})
		if err != nil {
			return Digest{}, err
		}
		if now.scheduled != compacted {
			return Digest{}, ErrCompacted
		}
		sum = next
	}
	return sum.Digest, nil
}

// openAt opens the file anew for each attempt, because a snapshot or a defragmentation replaces it.
func openAt(ctx context.Context, path string,
	revision int64) (d *DBFile, compacted int64, err error) {
	for {
		d, err = OpenDB(path)
		if err != nil {
			return nil, 0, err
		}
		var p progress
		err = d.readConsistently(chunkAttempts, func() (err error) {
			p, err = readProgress(d.t)
			return err
		})
		if err == nil && p.scheduled >= revision {
			err = ErrCompacted
		}
		if err == nil && p.newest >= revision && p.finished == p.scheduled {
			return d, p.finished, nil
		}
		if err = errors.Join(err, d.Close()); err != nil {
			return nil, 0, err
		}
		if !clock.Sleep(ctx, 20*time.Millisecond) {
			return nil, 0, fmt.Errorf("wait for revision %d and the end of a compaction in %s: %w",
				revision, path, ctx.Err())
		}
	}
}

// progress is how far a database has come, in revisions.
type progress struct {
	newest              int64
	scheduled, finished int64 // of the last compaction; zero: there was none
}

func readProgress(t *tree) (p progress, err error) {
	marks := map[string]*int64{"scheduledCompactRev": &p.scheduled, "finishedCompactRev": &p.finished}
	err = t.each(bucketMeta, false, func(e Element) (bool, error) {
		mark := marks[string(e.Key)]
		if mark == nil {
			return false, nil
		}
		value, err := e.Value()
		if err == nil {
			*mark, err = mainRevision(value)
		}
		return false, err
	})
	if err != nil {
		return p, err
	}
	err = t.each(bucketKey, true, func(e Element) (_ bool, err error) {
		p.newest, err = mainRevision(e.Key)
		return true, err
	})
	return p, err
}

func mainRevision(b []byte) (int64, error) {
	if len(b) < revisionLen {
		return 0, fmt.Errorf("%.40q is not a revision", b)
	}
	return int64(binary.BigEndian.Uint64(b)), nil
}

// digester is a digest under way.
type digester struct {
	Digest
	upTo     int64
	last     []byte // the key of the last row that was read
	complete bool
}

func (s *digester) addChunk(t *tree) error {
	root, err := t.bucket(bucketKey)
	if err != nil {
		return err
	}
	size := 0
	stopped, err := t.walkAfter(root, s.last, 1, func(e Element) (bool, error) {
		main, err := mainRevision(e.Key)
		s.complete = main > s.upTo
		if err != nil || s.complete {
			return true, err
		}
		value, err := e.Value()
		if err != nil {
			return true, err
		}
		// etcd's releases differ in whether a compaction keeps the tombstones of its own revision.
		if len(e.Key) != markedLen || main > s.CompactRevision {
			s.CRC = crc32.Update(crc32.Update(s.CRC, castagnoli, e.Key), castagnoli, value)
			s.Rows++
		}
		size += len(e.Key) + len(value)
		if size < chunkBytes {
			return false, nil
		}
		s.last = bytes.Clone(e.Key)
		return true, nil
	})
	s.complete = s.complete || !stopped
	return err
}
