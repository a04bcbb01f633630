package process

import (
	"bytes"
	"encoding/binary"
	"os"
	"path/filepath"

	"go.uber.org/zap"
	"golang.org/x/sys/unix"
)

// closeWatch shows an etcd that has opened its database and exited between two searches, as one
// does that panics at its start. The zero value shows none.
type closeWatch struct{ inotify *os.File }

// countExitsAnew is called when the agent holds no lock of the database, because the release of one
// would count too. The directory may be another one by now.
func (s *external) countExitsAnew() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.renewCloseWatch()
	s.process.Exits = 0
}

// renewCloseWatch forgets the closes until now; t.mu is held.
func (t *tracker) renewCloseWatch() {
	t.closes.end()
	var err error
	if t.closes, err = watchCloses(filepath.Dir(t.finder.db)); err != nil {
		t.log.Debug("an etcd that exits immediately may go unnoticed", zap.Error(err))
	}
}

func (s *external) endCloseWatch() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closes.end()
}

func watchCloses(dir string) (closeWatch, error) {
	fd, err := unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK)
	if err != nil {
		return closeWatch{}, os.NewSyscallError("inotify_init1", err)
	}
	if _, err := unix.InotifyAddWatch(fd, dir, unix.IN_CLOSE_WRITE|unix.IN_EXCL_UNLINK); err != nil {
		unix.Close(fd)
		return closeWatch{}, &os.PathError{Op: "watch", Path: dir, Err: err}
	}
	return closeWatch{os.NewFile(uintptr(fd), dir)}, nil
}

// happened says whether a writer has closed the database since the last call.
func (w *closeWatch) happened() (closed bool) {
	if w.inotify == nil {
		return false
	}
	raw, err := w.inotify.SyscallConn()
	if err != nil {
		return false
	}
	events := make([]byte, 4096)
	_ = raw.Control(func(fd uintptr) { // it fails only after end
		for {
			n, _ := unix.Read(int(fd), events)
			if n <= 0 {
				return
			}
			closed = closed || namesDatabase(events[:n])
		}
	})
	return closed
}

// namesDatabase walks over inotify's events: a header that ends with a length, and a padded name.
func namesDatabase(events []byte) bool {
	for len(events) >= unix.SizeofInotifyEvent {
		header, rest := events[:unix.SizeofInotifyEvent], events[unix.SizeofInotifyEvent:]
		length := min(int(binary.NativeEndian.Uint32(header[len(header)-4:])), len(rest))
		if string(bytes.TrimRight(rest[:length], "\x00")) == "db" {
			return true
		}
		events = rest[length:]
	}
	return false
}

func (w *closeWatch) end() {
	if w.inotify != nil {
		w.inotify.Close()
	}
	w.inotify = nil
}
