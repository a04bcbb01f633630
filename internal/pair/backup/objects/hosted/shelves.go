package hosted

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/dustin/go-humanize"

	"twok/arbiter/httpcas"
	"twok/internal/pair/backup/objects"
)

const (
	// leastCharge is what an object or a pair's directory counts at least: a block of the disk.
	leastCharge = 4096
	// leastFree is kept for the records. It is less than on etcd's disk, so that a volume of 1 GB
	// can hold backups too.
	leastFree = 100e6
	// recountAfter bounds how often a refusal looks for files that somebody has removed by hand.
	recountAfter = time.Minute
)

// shelves has a directory for each key, and keeps them within the quota.
type shelves struct {
	root  string
	quota int64

	mu      sync.Mutex
	counted time.Time
	stored  map[string]int64 // by key; too much if an upload ended during a count, until the next
	pending map[string]int64 // by key: the uploads in flight (H3)
}

func (s *shelves) path(key string) string {
	return filepath.Join(s.root, strings.ReplaceAll(key, "/", "%2F"))
}

func (s *shelves) store(key string) objects.Store {
	return objects.DirKeeping(s.path(key), leastFree)
}

func (s *shelves) isUnused(key string) bool {
	_, err := os.Stat(s.path(key))
	return errors.Is(err, fs.ErrNotExist)
}

func (s *shelves) put(ctx context.Context, r httpcas.BackupRequest, body io.Reader) error {
	if r.ContentLength < 0 {
		return fmt.Errorf("%w: a PUT needs a Content-Length", fs.ErrInvalid)
	}
	if err := objects.CheckName(r.Rest); err != nil {
		return err
	}
	charge := max(r.ContentLength, leastCharge)
	if err := s.reserve(r, charge); err != nil {
		return err
	}
	err := s.store(r.Key).Put(ctx, r.Rest, body, r.ContentLength)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.pending[r.Key] -= charge
	if err == nil {
		s.stored[r.Key] += charge
	}
	return err
}

func (s *shelves) reserve(r httpcas.BackupRequest, charge int64) error {
	if s.quota == 0 {
		return fmt.Errorf("%w: the arbiter's quota is 0; raise --backup-quota on its machine, "+
			"or choose another place", objects.ErrFull)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stored == nil || charge > s.quota-s.used(r) && time.Since(s.counted) > recountAfter {
		if err := s.count(); err != nil {
			return err
		}
	}
	if charge > s.quota-s.used(r) {
		return fmt.Errorf("%w: this would exceed the pair's quota of %s; "+
			"raise --backup-quota on the arbiter's machine, or keep fewer backups",
			objects.ErrFull, humanize.Bytes(uint64(s.quota)))
	}
	if s.isUnused(r.Key) {
		err := cmp.Or(os.MkdirAll(s.path(r.Key), 0o700),
			objects.SyncDir(s.root), objects.SyncDir(filepath.Dir(s.root)))
		if err != nil {
			return objects.AsFull(err)
		}
		s.stored[r.Key] = leastCharge
	}
	s.pending[r.Key] += charge
	return nil
}

func (s *shelves) used(r httpcas.BackupRequest) (sum int64) {
	for _, charges := range []map[string]int64{s.stored, s.pending} {
		for key, charge := range charges {
			if r.SharesQuota(key) {
				sum += charge
			}
		}
	}
	return sum
}

// count reads what is stored from the disk. Under mu.
func (s *shelves) count() error {
	stored := map[string]int64{}
	err := fs.WalkDir(os.DirFS(s.root), ".", func(path string, e fs.DirEntry, err error) error {
		shelf, name, _ := strings.Cut(path, "/")
		key := strings.ReplaceAll(shelf, "%2F", "/")
		switch {
		case errors.Is(err, fs.ErrNotExist):
		case err != nil:
			return err
		case name == "":
			stored[key] = leastCharge
		case objects.CheckName(name) == nil:
			info, err := e.Info()
			if err != nil {
				return err
			}
			stored[key] += max(info.Size(), leastCharge)
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("count the backups in %s: %w", s.root, err)
	}
	s.stored = stored
	s.counted = time.Now()
	return nil
}

// delete holds mu, so that an object is subtracted only once.
func (s *shelves) delete(ctx context.Context, key, name string) error {
	if err := objects.CheckName(name); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	info, err := os.Stat(filepath.Join(s.path(key), name))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err := cmp.Or(err, s.store(key).Delete(ctx, name)); err != nil {
		return err
	}
	if s.stored != nil {
		s.stored[key] -= max(info.Size(), leastCharge)
	}
	return nil
}
