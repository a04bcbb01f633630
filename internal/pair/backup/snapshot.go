package backup

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash"
	"io"
	"os"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sys/unix"
	"golang.org/x/time/rate"

	"twok/internal/pair/member"
	"twok/walsurgery"
)

// Source is the member from which a snapshot is taken.
type Source struct {
	Origin
	DataDir string
	Client  *clientv3.Client
	Key     Key
}

// Save stores a snapshot.
//
// The snapshot passes through a file without a name in the data directory. etcd keeps a transaction
// open while it sends one, during which its database grows and cannot be defragmented. So a slow
// store must not decide how long that takes.
func (r Repository) Save(ctx context.Context, from Source, limit *rate.Limiter) (Item, error) {
	spool, err := newSpool(from.DataDir)
	if err != nil {
		return Item{}, fmt.Errorf("the snapshot needs a temporary file: %w", err)
	}
	defer spool.file.Close() // it has no name, so nothing is lost
	// A member that is cut off, or that lags behind, would save outdated data.
	if _, err := from.Client.Get(ctx, KeyIDKey, clientv3.WithCountOnly()); err != nil {
		return Item{}, fmt.Errorf("etcd does not serve linearizable reads: %w", err)
	}
	at, err := member.ReadCheckpoint(from.DataDir)
	if err != nil {
		return Item{}, err
	}
	it := Item{Folder: Snapshots, Time: time.Now().Truncate(time.Millisecond), Origin: from.Origin,
		End: Position{Index: at.Index, Term: at.Term}, Revision: at.Revision, KeyID: from.Key.ID()}
	err = new(Sealer).Seal(spool, from.Key, it, func(w io.Writer) error {
		return receive(ctx, from.Client, w)
	})
	if err != nil {
		return Item{}, fmt.Errorf("take a snapshot: %w", err)
	}
	it.Size = spool.size
	it.Stored = it.Size
	if err := r.Put(ctx, it, io.NewSectionReader(spool.file, 0, it.Size), limit); err != nil {
		return Item{}, fmt.Errorf("store the snapshot: %w", err)
	}
	return it, nil
}

// receive copies etcd's snapshot, whose last message is the hash of the others.
func receive(ctx context.Context, c *clientv3.Client, to io.Writer) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := pb.NewMaintenanceClient(c.ActiveConnection()).Snapshot(ctx, &pb.SnapshotRequest{})
	if err != nil {
		return err
	}
	hashed := NewHashCheck()
	for {
		message, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return hashed.Err()
		}
		if err == nil {
			_, err = io.MultiWriter(hashed, to).Write(message.Blob)
		}
		if err != nil {
			return err
		}
	}
}

// HashCheck compares a snapshot, which is written to it, with the hash at its end.
type HashCheck struct {
	sum  hash.Hash
	held []byte // the last bytes, which may be the hash
}

// NewHashCheck returns one that has seen nothing.
func NewHashCheck() *HashCheck { return &HashCheck{sum: sha256.New()} }

func (h *HashCheck) Write(b []byte) (int, error) {
	h.held = append(h.held, b...)
	if n := len(h.held) - sha256.Size; n > 0 {
		h.sum.Write(h.held[:n])
		h.held = append(h.held[:0], h.held[n:]...)
	}
	return len(b), nil
}

// Err is nil after a whole snapshot.
func (h *HashCheck) Err() error {
	if !bytes.Equal(h.held, h.sum.Sum(nil)) {
		return fmt.Errorf("the snapshot does not match its hash: %w", ErrDamaged)
	}
	return nil
}

// spool is a file on etcd's disk, which must neither fill that disk nor delay etcd's syncs.
type spool struct {
	file          *os.File
	dir           string
	reserve       uint64 // what a claim needs
	size, flushed int64
}

// flushEvery bounds the unwritten pages that a sync of etcd may have to wait for.
const flushEvery = 4 << 20

func newSpool(dataDir string) (*spool, error) {
	_, forClaim, err := walsurgery.FreeSpace(member.WALPath(dataDir))
	if err != nil {
		return nil, err
	}
	// The WAL may grow by some segments meanwhile.
	s := &spool{dir: dataDir, reserve: forClaim + 256<<20}
	if err := walsurgery.SpaceFor(dataDir, s.reserve); err != nil {
		return nil, err
	}
	s.file, err = os.CreateTemp(dataDir, "twok-backup-*.tmp")
	if err != nil {
		return nil, err
	}
	if err := os.Remove(s.file.Name()); err != nil {
		return nil, errors.Join(err, s.file.Close())
	}
	return s, nil
}

func (s *spool) Write(b []byte) (int, error) {
	n, err := s.file.Write(b)
	s.size += int64(n)
	if err != nil || s.size-s.flushed < flushEvery {
		return n, err
	}
	// This waits for the previous part, and starts to write the new one.
	flags := unix.SYNC_FILE_RANGE_WAIT_BEFORE | unix.SYNC_FILE_RANGE_WRITE
	s.flushed = s.size
	return n, errors.Join(unix.SyncFileRange(int(s.file.Fd()), 0, 0, flags),
		walsurgery.SpaceFor(s.dir, s.reserve))
}
