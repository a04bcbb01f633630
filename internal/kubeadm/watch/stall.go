package watch

import (
	"context"
	"errors"
	"os"

	"go.uber.org/zap"

	"twok/internal/cri"
	"twok/internal/kubeadm/facts"
)

// responds is nodeloss.Config.Responds. A disk that is full or read-only responds too, and its node
// is left to the kubelet.
func (w *Watcher) responds(ctx context.Context) error {
	if err := syncFile(facts.StateDir); err != nil {
		w.log.Warn("a test write to the disk has failed", zap.Error(err))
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
