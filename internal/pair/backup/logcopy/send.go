package logcopy

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"slices"
	"time"

	"golang.org/x/time/rate"

	"twok/internal/pair/backup"
	"twok/internal/pair/member"
	pairtoken "twok/internal/pair/token"
	"twok/walsurgery"
)

// ErrNoBase means that the copy cannot begin before a snapshot is stored.
var ErrNoBase = errors.New("the log no longer reaches back to the pair token or to a backup")

// Sender copies the log of one member while it leads alone. It is for one goroutine.
type Sender struct {
	Repository backup.Repository
	Limit      *rate.Limiter

	// log is nil until the copy has found where to begin. It has the entries that were there then,
	// and tail has the later ones.
	log  *walsurgery.Log
	tail *walsurgery.Tail
	// read is the last entry that was taken from those. pending is the plain text of the segment that
	// ends there, until it is stored.
	read    backup.Position
	segment backup.Item
	pending []byte
	sealer  backup.Sealer
}

// Close releases the WAL's files. A later Send begins anew.
func (s *Sender) Close() error {
	log := s.log
	*s = Sender{Repository: s.Repository, Limit: s.Limit}
	if log == nil {
		return nil
	}
	return log.Close()
}

// Send stores all entries that the member's database has applied by now. After an error it can be
// called again.
func (s *Sender) Send(ctx context.Context, from backup.Source) error {
	to, err := member.ReadCheckpoint(from.DataDir)
	if err == nil && s.log == nil {
		err = s.begin(ctx, from, to)
	}
	for err == nil && (s.pending != nil || s.read.Index < to.Index) {
		if s.pending == nil {
			if err := s.readSegment(to); err != nil {
				// etcd has purged or overwritten entries, which only a new reading of the WAL shows.
				return errors.Join(err, s.Close())
			}
		}
		err = s.store(ctx, from)
	}
	return err
}

func (s *Sender) begin(ctx context.Context, from backup.Source, now member.Checkpoint) error {
	items, err := s.Repository.List(ctx, backup.Log, backup.Snapshots)
	if err != nil {
		return err
	}
	token, err := from.Client.Get(ctx, pairtoken.Key)
	if err != nil {
		return fmt.Errorf("read the pair token: %w", err)
	}
	var serving member.Serving
	if len(token.Kvs) > 0 {
		serving, err = member.ReadServing(from.DataDir, token.Kvs[0])
		if err != nil {
			return err
		}
	}
	log, err := walsurgery.Inspect(nil, member.WALPath(from.DataDir))
	if err != nil {
		return err
	}
	tokenIndex, err := serving.TokenIndex(log)
	if err != nil {
		return errors.Join(err, log.Close())
	}
	position := func(index uint64) (backup.Position, bool) { return positionIn(log, index) }
	start, found := startOf(backup.OfPair(items, from.Pair), tokenIndex, now.Term, position)
	if !found {
		return errors.Join(ErrNoBase, log.Close())
	}
	s.log = log
	s.tail = log.Tail()
	s.read = start
	return nil
}

// startOf chooses the entry after which the copy goes on: where an earlier one has ended, or else
// the token's entry, or else the newest snapshot. own looks into the member's log.
func startOf(items []backup.Item, tokenIndex, term uint64,
	own func(index uint64) (backup.Position, bool)) (start backup.Position, found bool) {
	isSinceForcedClaim := func(p backup.Position) bool { return p.Term>>32 == term>>32 }
	token, hasToken := own(tokenIndex)
	hasToken = hasToken && tokenIndex != 0 && isSinceForcedClaim(token)
	newest := func(folder backup.Folder) (backup.Position, bool) {
		for _, it := range slices.Backward(items) {
			if it.Folder != folder || !it.IsWhole() || !isSinceForcedClaim(it.End) {
				continue
			}
			if p, known := own(it.End.Index); known && p.Is(it.End) {
				p.Sum = max(p.Sum, it.End.Sum) // one of them may lack it
				return p, true
			}
		}
		return backup.Position{}, false
	}
	if end, found := newest(backup.Log); found && (!hasToken || end.Index >= token.Index) {
		return end, true
	}
	if hasToken {
		return token, true
	}
	return newest(backup.Snapshots)
}

// unread yields the entries after s.read.
func (s *Sender) unread() iter.Seq[walsurgery.Entry] {
	if s.read.Index < s.log.Summary().Last.Index {
		return s.log.From(s.read.Index + 1)
	}
	_ = s.log.Close() // it cannot fail, and lets etcd's purge free the space
	return s.tail.Entries()
}

// readSegment reads up to the checkpoint, or as far towards it as a segment may go.
func (s *Sender) readSegment(to member.Checkpoint) error {
	s.segment = backup.Item{Folder: backup.Log, After: s.read}
	last := entry{index: s.read.Index}
	for e := range s.unread() {
		if e.Err != nil {
			return e.Err
		}
		if e.Index != last.index+1 || e.Index == to.Index && e.Term != to.Term {
			return fmt.Errorf("entry %d of the WAL was overwritten", e.Index)
		}
		last = entryOf(e)
		s.pending = last.appendTo(s.pending)
		if e.Index == to.Index || len(s.pending) >= maxSegment {
			break
		}
	}
	if s.pending == nil {
		return fmt.Errorf("the WAL ends at entry %d, before the applied entry %d", last.index, to.Index)
	}
	s.read = last.position()
	s.segment.End = s.read
	s.segment.Time = time.Now()
	if s.read.Index == to.Index {
		s.segment.Revision = to.Revision
	}
	return nil
}

func (s *Sender) store(ctx context.Context, from backup.Source) error {
	// Each attempt has a name of its own, because the store may have taken one that has failed.
	s.segment.Time = s.segment.Time.Add(time.Millisecond)
	it := s.segment
	it.Origin = from.Origin
	it.KeyID = from.Key.ID()
	var sealed bytes.Buffer
	err := s.sealer.Seal(&sealed, from.Key, it, func(w io.Writer) error {
		_, err := w.Write(s.pending)
		return err
	})
	it.Size = int64(sealed.Len())
	if err == nil {
		err = s.Repository.Put(ctx, it, &sealed, s.Limit)
	}
	if err == nil {
		s.pending = nil
	}
	return err
}
