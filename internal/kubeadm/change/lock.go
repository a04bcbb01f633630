package change

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"twok/internal/clock"
)

// lockDir is locked in place of a file of our own, so that a refused command leaves nothing behind.
const lockDir = "/etc/kubernetes"

// TryLock returns no function if another command or the watcher has the lock.
func TryLock() (unlock func(), err error) {
	dir, err := os.Open(lockDir)
	if errors.Is(err, fs.ErrNotExist) {
		return func() {}, nil // there is no node that two of them could change
	}
	if err != nil {
		return nil, err
	}
	err = unix.Flock(int(dir.Fd()), unix.LOCK_EX|unix.LOCK_NB)
	if err == nil {
		return func() { dir.Close() }, nil
	}
	dir.Close()
	if errors.Is(err, unix.EWOULDBLOCK) {
		return nil, nil
	}
	return nil, fmt.Errorf("lock %s: %w", lockDir, err)
}

// Lock waits until neither another command nor the watcher acts on this node.
func Lock(ctx context.Context, log io.Writer) (unlock func(), err error) {
	const interval = 100 * time.Millisecond
	for waited := time.Duration(0); ; waited += interval {
		unlock, err := TryLock()
		if unlock != nil || err != nil {
			return unlock, err
		}
		if waited == 2*time.Second { // a round of the watcher is shorter
			fmt.Fprintln(log, "waiting for the watcher or another twok kubeadm command on this node")
		}
		if !clock.Sleep(ctx, interval) {
			return nil, ctx.Err()
		}
	}
}
