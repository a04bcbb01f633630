package lossnote

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"twok/arbiter"
	"twok/internal/pair/member"
	"twok/walsurgery"
)

const (
	prefix       = "twok-lost-writes-"
	acknowledged = ".acknowledged"
	asidePrefix  = "member.set-aside-"
	text         = "This member led alone, and was overridden without a forced claim. " +
		"See twok status.\n"
)

var openName = regexp.MustCompile("^" + prefix + "([0-9a-f]{16})$")

// Note is one that nobody has acknowledged.
type Note struct {
	Member string // the ID that the member had
	Aside  string // the directory with its data; empty: they are not set aside yet, or are gone
}

// Write stores the note of a member, unless it has had one.
func Write(dataDir string, id uint64) error {
	path := filepath.Join(dataDir, prefix+arbiter.FormatID(id))
	for _, name := range []string{path, path + acknowledged} {
		if _, err := os.Stat(name); !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return member.WriteDurably(path, []byte(text))
}

// List returns the notes that are not acknowledged.
func List(dataDir string) (notes []Note, err error) {
	entries, err := os.ReadDir(dataDir)
	for _, e := range entries {
		if parts := openName.FindStringSubmatch(e.Name()); parts != nil {
			notes = append(notes, Note{Member: parts[1], Aside: asideOf(dataDir, entries, parts[1])})
		}
	}
	return notes, err
}

// asideOf leaves out a directory that cannot be read, because no write could be listed from it.
func asideOf(dataDir string, entries []fs.DirEntry, id string) string {
	for _, e := range entries {
		if !strings.HasPrefix(e.Name(), asidePrefix) {
			continue
		}
		path := filepath.Join(dataDir, e.Name())
		owner, err := walsurgery.ReadMetadata(filepath.Join(path, "wal"))
		if err == nil && arbiter.FormatID(owner.MemberID) == id {
			return path
		}
	}
	return ""
}

// Acknowledge ends the notes of a data directory, and returns them. For a directory that was set
// aside it ends only the note on those data.
func Acknowledge(dir string) (ended []Note, err error) {
	dir, err = filepath.Abs(dir)
	if err != nil {
		return nil, err
	}
	dataDir := dir
	if name := filepath.Base(dir); name == "member" || strings.HasPrefix(name, asidePrefix) {
		dataDir = filepath.Dir(dir)
	}
	notes, err := List(dataDir)
	for _, n := range notes {
		if dir != dataDir && n.Aside != dir {
			continue
		}
		path := filepath.Join(dataDir, prefix+n.Member)
		if err := os.Rename(path, path+acknowledged); err != nil {
			return ended, fmt.Errorf("acknowledge the lost writes: %w", err)
		}
		ended = append(ended, n)
	}
	if len(ended) == 0 && len(notes) > 0 {
		return nil, fmt.Errorf("the open report is not about the data in %s", dir)
	}
	return ended, err
}
