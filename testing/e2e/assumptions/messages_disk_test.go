package assumptions

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"twok/testing/lab"
)

// On a full disk the messages still fit, because etcd allocates a segment of the WAL in advance.
// Whatever etcd does next, it leads alone with every write once there is space.
func TestMessagesOnAFullDisk(t *testing.T) {
	lab.Long(t)
	eachRelease(t, func(t *testing.T, release string) {
		if !lab.InMountNamespace(t) {
			return
		}
		s := &survivor{Pair: lab.NewPair(t, release, lab.WithoutAgents)}
		dir := s.Site("a").DataDir
		s.Must(os.MkdirAll(dir, 0o700))
		s.Must(syscall.Mount("tmpfs", dir, "tmpfs", 0, "size=160m,mode=700"))
		t.Cleanup(func() { s.Check(syscall.Unmount(dir, syscall.MNT_DETACH)) })
		s.run()
		s.partition()
		filler := filepath.Join(dir, "filler")
		if err := os.WriteFile(filler, make([]byte, 160<<20), 0o600); !errors.Is(err, syscall.ENOSPC) {
			t.Fatalf("the disk is not full: %v", err)
		}
		s.send(s.messages[:]...)
		s.Must(os.Remove(filler))
		s.restart()
		s.leadsAlone()
	})
}

// A file system that copies on write takes nothing when it is full. A limit on the size of files has
// that effect. A message that etcd cannot save is never taken for saved, and loses nothing.
func TestMessagesThatCannotBeSaved(t *testing.T) {
	eachRelease(t, func(t *testing.T, release string) {
		for sent := range 3 {
			s := startWithWrites(t, release)
			s.partition()
			s.send(s.messages[:sent]...)
			pid, err := s.Site("a").EtcdPID()
			s.Must(err)
			s.Must(unix.Prlimit(pid, unix.RLIMIT_FSIZE, &unix.Rlimit{}, nil))
			if saved, err := s.trySend(s.messages[sent]); err == nil {
				t.Fatalf("%v counts as saved: %+v", s.messages[sent].Kind, saved)
			}
			s.restart()
			s.HealLink()
			if sent < 2 {
				s.Must(s.WaitServing(s.WaitContext()))
				s.Audit()
			} else {
				s.leadsAlone()
			}
		}
	})
}
