package kubeadm

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"twok/internal/daemon"
	"twok/internal/install"
	"twok/internal/textfile"
	"twok/internal/ui"
)

const (
	stateDir    = "/var/lib/twok-kubeadm"
	stateFile   = stateDir + "/state.json"
	stateFormat = 1
)

// state is what Install has changed on this node, so that Remove takes back that and no more.
// docs/formats.md describes the file.
type state struct {
	Format int `json:"format"`
	// Services are those that had no unit before.
	Services []string `json:"services"`
	// Kubeconfigs has, by path, where each file led before.
	Kubeconfigs map[string]server `json:"kubeconfigs"`
	Endpoints   endpointsPhase    `json:"endpoints,omitempty"`
	// Applications lets the watcher act on lost nodes. An upgrade of the package alone does not.
	Applications bool `json:"applications,omitempty"`

	exists bool // there was a file
}

// endpointsPhase is how far a control-plane node is with --endpoints.
type endpointsPhase string

const (
	endpointsOff        endpointsPhase = ""
	endpointsPublishing endpointsPhase = "publishing" // the apiserver waits for its turn
	endpointsOn         endpointsPhase = "on"
	endpointsFailed     endpointsPhase = "failed" // the flag was taken back
)

func (s *state) owns(svc install.Service) bool { return slices.Contains(s.Services, svc.Name) }

func readState() (*state, error) {
	s := &state{Format: stateFormat}
	text, err := textfile.ReadBytes(stateFile)
	if err == nil {
		s.exists = true
		err = json.Unmarshal(text, s)
	}
	if s.Kubeconfigs == nil {
		s.Kubeconfigs = map[string]server{}
	}
	switch {
	case s.Format > stateFormat:
		return nil, ui.Hint(fmt.Errorf("%s has the format %d", stateFile, s.Format),
			"use the newer twok that has written it")
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		return nil, ui.Hint(fmt.Errorf("%s: %w", stateFile, err),
			"restore that file; without it, `twok kubeadm remove` does not know what to take back")
	}
	return s, nil
}

func (s *state) save() error {
	text, err := json.MarshalIndent(s, "", "  ")
	if err != nil {
		return err
	}
	if err := os.MkdirAll(stateDir, 0o700); err != nil {
		return err
	}
	return textfile.Replace(stateFile, append(text, '\n'), func(*os.File) error { return nil })
}

// lockDir is locked in place of a file of our own, so that a refused command leaves nothing behind.
const lockDir = "/etc/kubernetes"

// tryLock returns no function if another command or the watcher has the lock.
func tryLock() (unlock func(), err error) {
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

func lock(ctx context.Context, log io.Writer) (unlock func(), err error) {
	const interval = 100 * time.Millisecond
	for waited := time.Duration(0); ; waited += interval {
		unlock, err := tryLock()
		if unlock != nil || err != nil {
			return unlock, err
		}
		if waited == 2*time.Second { // a round of the watcher is shorter
			fmt.Fprintln(log, "waiting for the watcher, or another twok kubeadm on this node")
		}
		if !daemon.Sleep(ctx, interval) {
			return nil, ctx.Err()
		}
	}
}

// rewrite replaces the content of a file, and keeps its mode and owner. A link stays a link.
func rewrite(path string, data []byte) error {
	path, err := filepath.EvalSymlinks(path)
	if err != nil {
		return err
	}
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	owner := info.Sys().(*syscall.Stat_t)
	// A kubelet takes each file among the manifests for a pod, unless its name begins with a dot.
	hidden := filepath.Join(filepath.Dir(path), "."+filepath.Base(path))
	err = textfile.Replace(hidden, data, func(f *os.File) error {
		// In this order, because the watcher may not change the mode of another user's file.
		return errors.Join(f.Chmod(info.Mode()), f.Chown(int(owner.Uid), int(owner.Gid)))
	})
	if err != nil {
		return err
	}
	return os.Rename(hidden, path)
}

func (s *state) forget(svc install.Service) error {
	s.Services = slices.DeleteFunc(s.Services, func(name string) bool { return name == svc.Name })
	return s.save()
}

// deleteIfEmpty is for an installation that was taken back.
func (s *state) deleteIfEmpty() error {
	if len(s.Services) > 0 || len(s.Kubeconfigs) > 0 || s.Endpoints != endpointsOff {
		return nil
	}
	return os.RemoveAll(stateDir)
}
