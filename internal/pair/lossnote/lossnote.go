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
	text         = "This member has writes that the other one lacks, and no forced claim gave " +
		"them up. See twok status.\n"
)

var openName = regexp.MustCompile("^" + prefix + "([0-9a-f]{16})$")

// Note is one that nobody has acknowledged.
type Note struct {
	Member string // the ID that the member had
	Aside  string // the directory with its data; empty: they are not set aside yet, or are gone
}

// Write stores the note of a member, unless its present data have had one.
func Write(dataDir string, id uint64) error {
	path := filepath.Join(dataDir, prefix+arbiter.FormatID(id))
	if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	switch former, err := os.Stat(path + acknowledged); {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		return err
	default:
		// Each cluster that is founded at one URL has the same member ID.
		created, err := member.CreatedAt(dataDir)
		if errors.Is(err, fs.ErrNotExist) || err == nil && !created.After(former.ModTime()) {
			return nil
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

// asideOf returns the newest directory with the data of a member. It leaves out one that cannot be
// read, because no write could be listed from it.
func asideOf(dataDir string, entries []fs.DirEntry, id string) (newest string) {
	timeOf := func(path string) string { return path[strings.LastIndex(path, "-")+1:] }
	for _, e := range entries {
		if !strings.HasPrefix(e.Name(), asidePrefix) {
			continue
		}
		path := filepath.Join(dataDir, e.Name())
		owner, err := walsurgery.ReadMetadata(filepath.Join(path, "wal"))
		if err == nil && arbiter.FormatID(owner.MemberID) == id && timeOf(path) >= timeOf(newest) {
			newest = path
		}
	}
	return newest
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
