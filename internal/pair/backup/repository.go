package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"golang.org/x/sync/errgroup"
	"golang.org/x/time/rate"

	"twok/internal/pair/backup/objects"
)

var (
	// ErrNoKey means that an object was written with a key that is not at hand.
	ErrNoKey = errors.New("the backup key is missing")
	// ErrDamaged means that the store has other bytes than were written.
	ErrDamaged = errors.New("it is damaged")
)

// Repository is a store, and the keys to its objects.
type Repository struct {
	Store objects.Store
	Keys  Keys
}

// List returns what twok has written into the folders, in the order of Item.Compare.
func (r Repository) List(ctx context.Context, folders ...Folder) (items []Item, err error) {
	for _, folder := range folders {
		listed, err := r.Store.List(ctx, string(folder))
		if err != nil {
			return nil, fmt.Errorf("list the backups: %w", err)
		}
		for _, object := range listed {
			if it, ok := parseName(object.Name); ok {
				it.Stored = object.Size
				items = append(items, it)
			}
		}
	}
	slices.SortFunc(items, Item.Compare)
	return items, nil
}

// Check returns what a listing shows to be wrong with an item: ErrNoKey or ErrDamaged.
func (r Repository) Check(it Item) error {
	if _, has := r.Keys.Find(it.KeyID); !has {
		return fmt.Errorf("%s needs key %s: %w", it.Label(), it.KeyID, ErrNoKey)
	}
	if !it.IsWhole() {
		return fmt.Errorf("%s has %d bytes instead of %d: %w", it.Label(), it.Stored,
			it.Size, ErrDamaged)
	}
	return nil
}

// Fetch writes the plain text of an item. After an error, what it has written must be discarded.
func (r Repository) Fetch(ctx context.Context, it Item, to io.Writer) error {
	if err := r.Check(it); err != nil {
		return err
	}
	key, _ := r.Keys.Find(it.KeyID)
	object, err := r.Store.Get(ctx, it.Name())
	if err == nil {
		from, sink := &watchedReader{Reader: object}, &watchedWriter{Writer: to}
		err = unseal(sink, from, key, it)
		if err != nil {
			err = cmp.Or(from.err, sink.err, fmt.Errorf("%w: %w", ErrDamaged, err))
		}
		err = errors.Join(err, object.Close())
	}
	if err != nil {
		return fmt.Errorf("read %s: %w", it.Label(), err)
	}
	return nil
}

// watchedReader and watchedWriter tell a failure of the link or of the disk from a damaged object.
type watchedReader struct {
	io.Reader
	err error
}

func (r *watchedReader) Read(b []byte) (int, error) {
	n, err := r.Reader.Read(b)
	if err != io.EOF {
		r.err = err
	}
	return n, err
}

type watchedWriter struct {
	io.Writer
	err error
}

func (w *watchedWriter) Write(b []byte) (n int, _ error) {
	n, w.err = w.Writer.Write(b)
	return n, w.err
}

// Put stores what a Sealer has written, at most as fast as limit allows.
func (r Repository) Put(ctx context.Context, it Item, sealed io.Reader, limit *rate.Limiter) error {
	return r.Store.Put(ctx, it.Name(), paced{ctx, sealed, limit}, it.Size)
}

// parallelCalls hides the round trips of many small objects.
const parallelCalls = 8

// Delete removes items.
func (r Repository) Delete(ctx context.Context, items []Item) error {
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(parallelCalls)
	for _, it := range items {
		g.Go(func() error { return r.Store.Delete(ctx, it.Name()) })
	}
	return g.Wait()
}

// burst is small, so that a slow link's queue stays short for the record's calls and for Raft.
const burst = 64 << 10

// Limit allows so many bytes a second. Zero allows any rate.
func Limit(bytesPerSecond uint64) *rate.Limiter {
	if bytesPerSecond == 0 {
		return rate.NewLimiter(rate.Inf, burst)
	}
	return rate.NewLimiter(rate.Limit(bytesPerSecond), burst)
}

type paced struct {
	ctx   context.Context
	from  io.Reader
	limit *rate.Limiter
}

func (p paced) Read(b []byte) (int, error) {
	n, err := p.from.Read(b[:min(len(b), burst)])
	if waitErr := p.limit.WaitN(p.ctx, n); waitErr != nil {
		return 0, waitErr
	}
	return n, err
}
