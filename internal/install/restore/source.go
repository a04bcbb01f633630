package restore

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"twok/arbiter"
	"twok/internal/pair/backup"
	"twok/internal/pair/backup/logcopy"
	"twok/internal/pair/backup/objects"
	"twok/internal/ui"
	"twok/walsurgery"
)

// Source says what to restore: a file, or else something in a store.
type Source struct {
	File       string
	Repository backup.Repository
	// Name is the ID of a snapshot or of a pair. Empty: the newest snapshot of this pair.
	Name    string
	WithLog bool // also apply the log that continues the snapshot
}

// Content is what a source has yielded.
type Content struct {
	File     string    `json:"file,omitempty"`
	Snapshot string    `json:"snapshot,omitempty"`
	Pair     string    `json:"pair,omitempty"`
	Segments int       `json:"log_segments"`
	Time     time.Time `json:"time"` // of the last segment or the snapshot, or the file's
	Revision int64     `json:"revision"`
	// Warning says why a newer part of the log was not applied.
	Warning string `json:"warning,omitempty"`
}

const listHint = "`twok backup list` shows the IDs of the snapshots and of the pairs"

// choose finds a snapshot among the items of a store. pair is empty if this pair is not known. The
// newest snapshot is chosen even if it is damaged, so that nobody gets older data unawares.
func choose(items []backup.Item, name, pair string) (backup.Item, error) {
	all := backup.Select(items, func(it backup.Item) bool { return it.Folder == backup.Snapshots })
	found := all
	switch {
	case name != "":
		found = backup.Named(all, name)
	case pair != "":
		found = backup.OfPair(all, pair)
	}
	var err error
	switch pairs := pairsOf(found); {
	case len(all) == 0:
		return backup.Item{}, ui.Hint(errors.New("the store has no snapshot"), "pass the former "+
			"agents' --backup; on twok's arbiter server, `ls /var/lib/twok-arbiter/backups` shows the "+
			"name at its end, to which `twok pair init` adds a random suffix")
	case len(found) == 0 && name != "":
		err = fmt.Errorf("there is no snapshot or pair %q", name)
	case len(found) == 0:
		err = fmt.Errorf("this pair, %s, has no snapshot: name one of another pair (%s), or that pair",
			pair, strings.Join(pairsOf(all), ", "))
	case len(pairs) > 1:
		err = fmt.Errorf("the store has snapshots of several pairs (%s): name a pair or a snapshot",
			strings.Join(pairs, ", "))
	default:
		return found[len(found)-1], nil
	}
	return backup.Item{}, ui.Hint(err, listHint)
}

func pairsOf(items []backup.Item) (pairs []string) {
	for _, it := range items {
		pairs = append(pairs, ui.Printable(it.Pair))
	}
	return slices.Compact(slices.Sorted(slices.Values(pairs)))
}

// chosen is a Source whose objects are known.
type chosen struct {
	Source
	plan  logcopy.Plan
	items []backup.Item // all of the store
	size  int64         // of the database at least
}

// resolve returns the errors that a listing shows. own is zero if this pair is not known.
func (s Source) resolve(ctx context.Context, own arbiter.Record) (c chosen, err error) {
	c.Source = s
	if s.File != "" {
		info, err := os.Stat(s.File)
		if err != nil {
			return c, err
		}
		c.size = info.Size()
		return c, nil
	}
	c.items, err = s.Repository.List(ctx, backup.Snapshots, backup.Log)
	if err != nil {
		return c, err
	}
	pair := ""
	if own.ID != "" && s.Name == "" {
		pair, err = backup.PairToRead(c.items, own)
		if err != nil {
			return c, ui.Hint(err, "name a pair or a snapshot; "+listHint)
		}
	}
	c.plan.Snapshot, err = choose(c.items, s.Name, pair)
	if err != nil {
		return c, err
	}
	if s.WithLog {
		c.plan = logcopy.ForSnapshot(c.items, c.plan.Snapshot)
	}
	for _, it := range c.plan.Items() {
		if err := s.Repository.Check(it); err != nil {
			return c, err
		}
		c.size += it.Size
	}
	return c, nil
}

// reserve is the space that is left for an etcd which runs on the same disk, and for the new WAL.
const reserve = 256 << 20

// fill makes an empty file in dir the database, without the hash that ends a snapshot.
func (c chosen) fill(ctx context.Context, f *os.File, dir string) (Content, error) {
	if err := walsurgery.SpaceFor(dir, uint64(c.size)+reserve); err != nil {
		return Content{}, err
	}
	if c.File != "" {
		return copySnapshot(c.File, f)
	}
	repo := c.Repository
	repo.Store = sparing{repo.Store, dir}
	got, err := logcopy.Recover(ctx, repo, c.plan, nil, f)
	if err != nil {
		return Content{}, err
	}
	content := Content{Snapshot: c.plan.Snapshot.ID(), Pair: c.plan.Snapshot.Pair,
		Segments: slices.Index(c.plan.Segments, got.End) + 1, Time: got.End.Time.UTC(),
		Revision: got.At.Revision}
	if got.Mismatch != nil {
		content.Warning = "only a part of the log is applied: " + got.Mismatch.Error()
	} else if c.WithLog {
		content.Warning = c.unjoinedLog(content.Revision)
	}
	return content, nil
}

// unjoinedLog describes newer writes that the store has, and that cannot be applied.
func (c chosen) unjoinedLog(revision int64) string {
	for _, it := range slices.Backward(backup.OfPair(c.items, c.plan.Snapshot.Pair)) {
		if it.Compare(c.plan.End()) > 0 && it.Revision > revision {
			return fmt.Sprintf("the store has a log up to revision %d, which cannot be applied, because "+
				"it lacks entries between the snapshot and there", it.Revision)
		}
	}
	return ""
}

// copySnapshot hashes the file while the kernel copies it.
func copySnapshot(path string, to *os.File) (Content, error) {
	from, err := os.Open(path)
	if err != nil {
		return Content{}, err
	}
	defer from.Close()
	info, err := from.Stat()
	if err != nil {
		return Content{}, err
	}
	if !info.Mode().IsRegular() || info.Size()%512 != sha256.Size { // as etcdutl tests it
		return Content{}, ui.Hint(fmt.Errorf("%s is truncated, or is not an etcd snapshot", path),
			"pass a file that `etcdctl snapshot save` has written; for one of twok's backups, pass its "+
				"place as --backup, and its ID")
	}
	var g errgroup.Group
	g.Go(func() error {
		if _, err := io.CopyN(to, from, info.Size()-sha256.Size); err != nil {
			return err
		}
		return to.Sync()
	})
	hashed := backup.NewHashCheck()
	_, err = io.CopyBuffer(hashed, io.NewSectionReader(from, 0, info.Size()), make([]byte, 256<<10))
	if err := errors.Join(err, g.Wait()); err != nil {
		return Content{}, err
	}
	if hashed.Err() != nil {
		return Content{}, fmt.Errorf("%s is damaged: it does not match its hash", path)
	}
	return Content{File: path, Time: info.ModTime().UTC()}, nil
}

// sparing ends a download before the disk is full. A listing shows only the compressed size.
type sparing struct {
	objects.Store
	dir string
}

func (s sparing) Get(ctx context.Context, name string) (io.ReadCloser, error) {
	object, err := s.Store.Get(ctx, name)
	return sparingReader{object, ctx, s.dir}, err
}

type sparingReader struct {
	io.ReadCloser
	ctx context.Context
	dir string
}

func (r sparingReader) Read(b []byte) (int, error) {
	if err := errors.Join(r.ctx.Err(), walsurgery.SpaceFor(r.dir, reserve)); err != nil {
		return 0, err
	}
	return r.ReadCloser.Read(b)
}
