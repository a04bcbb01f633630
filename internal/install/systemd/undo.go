package systemd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"
)

// Snapshot holds files as they were before a change.
type Snapshot struct {
	files   []savedFile
	missing []string
}

type savedFile struct {
	path  string
	data  []byte
	mode  fs.FileMode
	owner Account
}

// Save also notes which of the files do not exist.
func Save(paths []string) (s Snapshot, err error) {
	for _, path := range paths {
		info, statErr := os.Stat(path)
		if errors.Is(statErr, fs.ErrNotExist) {
			s.missing = append(s.missing, path)
			continue
		}
		data, err := os.ReadFile(path)
		if err := errors.Join(statErr, err); err != nil {
			return s, err
		}
		st := info.Sys().(*syscall.Stat_t)
		s.files = append(s.files, savedFile{path, data, info.Mode(), Account{UID: st.Uid, GID: st.Gid}})
	}
	return s, nil
}

// Restore puts back as many of the files as it can, and has systemd read them. It says whether one
// had changed.
func (s Snapshot) Restore(ctx context.Context, log io.Writer) (changed bool, err error) {
	for _, f := range s.files {
		if target, linkErr := filepath.EvalSymlinks(f.path); linkErr == nil { // else it was removed
			f.path = target
		}
		wrote, writeErr := write(f.path, f.data, f.mode, f.owner)
		if wrote {
			fmt.Fprintln(log, "restored", f.path)
		}
		changed = changed || wrote
		err = errors.Join(err, writeErr)
	}
	changed = changed || slices.ContainsFunc(s.missing, exists)
	return changed, errors.Join(err, removeFiles(log, s.missing), Reload(ctx))
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// Snapshot saves the files that Apply writes or finds obsolete, but not the units that it replaces.
func (p *Plan) Snapshot() (Snapshot, error) {
	var written []string
	for _, f := range p.files() {
		written = append(written, f.Path)
	}
	return Save(append(written, p.Obsolete...))
}

// Undo goes back to the files from before Apply. A service that had a unit runs with them, even if
// it was stopped, because its clients may need it. A new one is removed.
func (p *Plan) Undo(ctx context.Context, log io.Writer, before Snapshot) error {
	isNew := slices.Contains(before.missing, p.unitFile().Path)
	if isNew {
		if err := Disable(ctx, log, p.Name); err != nil {
			return err
		}
	}
	if changed, err := before.Restore(ctx, log); err != nil || !changed || isNew {
		return err
	}
	return Restart(ctx, log, p.Name)
}
