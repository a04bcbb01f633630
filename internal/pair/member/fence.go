package member

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"twok/internal/pair/failover"
	"twok/internal/ui"
	"twok/walsurgery"
)

// Before it starts Raft, etcd tests its WAL directory by writing the file .touch, and exits if that
// is a directory. A running etcd never looks there again. So such a directory keeps etcd from
// starting, with or without twok (P38). Renaming the data would let etcd start as a new member.
const (
	fenceName   = ".touch"
	fenceReadme = "README"
	fenceTitle  = "twok has fenced this etcd member: "
)

// fenceText is for a person who has only etcd's error, which reads like a damaged directory.
const fenceText = `

etcd exits with "cannot write to WAL directory" for as long as this directory exists.
THE DATA IS NOT DAMAGED. Keep the data directory: it may have the only copy of the newest writes.

This member could accept writes that the other member of its pair does not have. Start the twok
agent. It lets etcd start when that is safe, and "twok status" says what it waits for.

To run this etcd without twok, first make sure that the other member is down for good. Then:

    rm -r %s
`

// FencePath is the directory that keeps etcd from starting.
func FencePath(dataDir string) string {
	return filepath.Join(dataDir, "member", "wal", fenceName)
}

// Fenced returns the reason of the fence in a data directory, or None if there is no fence. One
// whose reason cannot be read still waits for the record.
func Fenced(dataDir string) failover.Reason {
	path := FencePath(dataDir)
	if info, err := os.Lstat(path); err != nil || !info.IsDir() {
		return failover.None
	}
	text, err := os.ReadFile(filepath.Join(path, fenceReadme))
	title, _, _ := strings.Cut(string(text), "\n")
	why := failover.ReasonNamed(strings.TrimPrefix(title, fenceTitle))
	if err != nil || !why.Known() || why == failover.None {
		return failover.StartWaits
	}
	return why
}

// Fence durably keeps etcd from starting on a data directory. Without a WAL directory it does
// nothing, because etcd would replace the fence with a new WAL.
func Fence(dataDir string, why failover.Reason) error {
	path := FencePath(dataDir)
	_ = unix.Unlink(path) // the file of an etcd that was killed in its test; Mkdir reports the rest
	err := os.Mkdir(path, 0o700)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err == nil || errors.Is(err, fs.ErrExist) {
		err = explainFence(path, why)
	}
	if err != nil {
		return fmt.Errorf("fence etcd's data: %w", err)
	}
	return nil
}

func explainFence(path string, why failover.Reason) error {
	dir, err := os.OpenFile(path, os.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW, 0)
	if err != nil {
		return err
	}
	err = errors.Join(GiveToOwner(dir), dir.Close(), walsurgery.SyncDir(filepath.Dir(path)))
	if err != nil {
		return err
	}
	text := fenceTitle + why.String() + fmt.Sprintf(fenceText, ui.ShellWord(path))
	return WriteDurably(filepath.Join(path, fenceReadme), []byte(text))
}

// Unfence lets etcd start on a data directory.
func Unfence(dataDir string) error { return UnfenceWAL(filepath.Dir(FencePath(dataDir))) }

// UnfenceWAL removes the fence from a WAL directory, which may be one that was replaced. It does
// not sync, because a fence that comes back after a power loss does no harm.
func UnfenceWAL(walDir string) error {
	path := filepath.Join(walDir, fenceName)
	if info, err := os.Lstat(path); err != nil || !info.IsDir() {
		return nil // a file is etcd's own
	}
	if err := os.RemoveAll(path); err != nil {
		return fmt.Errorf("remove the fence from etcd's data: %w", err)
	}
	return nil
}
