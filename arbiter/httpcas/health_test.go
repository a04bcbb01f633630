package httpcas

import (
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// faultyDisk calls fault before it creates a file.
type faultyDisk struct {
	disk
	fault func() error
}

func (d faultyDisk) create(name string) (diskFile, error) {
	if err := d.fault(); err != nil {
		return nil, err
	}
	return d.disk.create(name)
}

// A disk that has turned read-only still serves reads, so only a write shows it.
func TestHealthTriesTheDisk(t *testing.T) {
	dir := t.TempDir()
	s := newServer(t, dir)
	var readOnly atomic.Bool
	s.store.disk = faultyDisk{s.store.disk, func() error {
		if readOnly.Load() {
			return syscall.EROFS
		}
		return nil
	}}
	front := httptest.NewServer(s)
	defer front.Close()
	r, err := New(Config{URL: front.URL + "/a/pair"})
	if err != nil {
		t.Fatal(err)
	}
	for _, fails := range []bool{false, true, false} {
		readOnly.Store(fails)
		s.store.trial.mu.Lock()
		s.store.trial.began = time.Time{} // a second has passed
		s.store.trial.mu.Unlock()
		err := r.WriteError(t.Context())
		if (err != nil) != fails || fails && !strings.Contains(err.Error(), "read-only file system") {
			t.Errorf("read-only %t: %v", fails, err)
		}
	}
	if left, _, err := s.store.scan(); err != nil || len(left) > 0 {
		t.Errorf("left over: %q, %v", left, err)
	}
}

// However often it is asked, there is one trial at a time, and one in a second.
func TestHealthOfAFrozenDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		thaw := make(chan struct{})
		var trials atomic.Int32
		s := &store{disk: faultyDisk{newMemDisk(), func() error {
			trials.Add(1)
			<-thaw
			return nil
		}}}
		for range 3 {
			if err := s.whyUnhealthy(); err == nil || !strings.Contains(err.Error(), "not finished") {
				t.Errorf("frozen: %v", err)
			}
		}
		close(thaw)
		synctest.Wait()
		for range 3 {
			if err := s.whyUnhealthy(); err != nil {
				t.Errorf("thawed: %v", err)
			}
		}
		if trials.Load() != 2 {
			t.Errorf("%d trials", trials.Load())
		}
	})
}
