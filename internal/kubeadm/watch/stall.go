package watch

import (
	"context"
	"errors"
	"os"

	"go.uber.org/zap"
	"golang.org/x/sys/unix"

	"twok/internal/cri"
	"twok/internal/kubeadm/facts"
)

// runtimeFiles are of containerd and CRI-O, which may have a disk of their own, and which answer
// from memory while it hangs.
var runtimeFiles = []string{
	"/var/lib/containerd/io.containerd.metadata.v1.bolt/meta.db",
	"/var/lib/containers/storage/overlay-images/images.json",
}

// responds is nodeloss.Config.Responds. A disk that is full or read-only responds too, and its node
// is left to the kubelet.
func (w *Watcher) responds(ctx context.Context) error {
	if err := syncFile(facts.StateDir); err != nil {
		w.log.Warn("a test write to the disk failed", zap.Error(err))
	}
	for _, file := range runtimeFiles {
		if err := readUncached(file); err != nil && !errors.Is(err, os.ErrNotExist) {
			w.log.Warn("a test read from the disk failed", zap.Error(err))
		}
	}
	return cri.CheckHang(ctx)
}

// syncFile waits for the disk under a directory, and leaves no file.
func syncFile(dir string) error {
	f, err := os.CreateTemp(dir, "probe-")
	if err != nil {
		return err
	}
	removeErr := os.Remove(f.Name())
	_, writeErr := f.WriteString("\n")
	return errors.Join(removeErr, writeErr, f.Sync(), f.Close())
}

// readUncached waits for the disk under a file that the watcher may not write.
func readUncached(path string) error {
	f, err := os.OpenFile(path, os.O_RDONLY|unix.O_DIRECT, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	aligned, err := unix.Mmap(-1, 0, os.Getpagesize(), unix.PROT_READ|unix.PROT_WRITE,
		unix.MAP_PRIVATE|unix.MAP_ANON)
	if err != nil {
		return err
	}
	_, err = f.Read(aligned)
	return errors.Join(err, unix.Munmap(aligned))
}
