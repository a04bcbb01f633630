package etcdunit

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	etcdprocess "twok/internal/etcd/process"
	"twok/internal/install/systemd"
	"twok/internal/textfile"
)

// Change gives one of etcd's settings a value. An empty one is etcd's default.
type Change struct {
	Flag  string `json:"flag"`
	Value string `json:"value"`
	File  string `json:"file"` // where it is written; Unit.Edit sets it
	Name  string `json:"-"`    // by which that file has it; likewise
}

// Edit is the new text of some of a unit's files.
type Edit struct {
	Changes []Change

	unit   *Unit
	texts  map[string]string
	paths  []string         // of the texts that are new, in the order of the changes
	before systemd.Snapshot // of those files, when Apply began
}

const dropInText = `# Written by twok. You may edit this file.
[Unit]
# etcd listens on an address that the machine must have first.
Wants=network-online.target
After=network-online.target

[Service]
# A new member is ready only when it has its copy of the database.
TimeoutStartSec=infinity
`

// Edit finds a place for each change.
func (u *Unit) Edit(changes []Change) (*Edit, error) {
	e := &Edit{unit: u, texts: maps.Clone(u.texts)}
	if len(changes) > 0 && e.texts[u.dropIn()] == "" {
		e.put(u.dropIn(), dropInText)
	}
	for _, c := range changes {
		path, text := e.place(c)
		switch {
		case path == "":
			return nil, fmt.Errorf("--%s was not found in the files of %s", c.Flag, u.Name)
		case isPackaged(path):
			return nil, fmt.Errorf("--%s is set in %s, which an upgrade would overwrite", c.Flag, path)
		}
		c.File = path
		c.Name = c.Flag
		if u.Given.File == "" && !u.Given.IsFlag(c.Flag) {
			c.Name = etcdprocess.Variable(c.Flag)
		}
		e.Changes = append(e.Changes, c)
		e.put(path, text)
	}
	return e, nil
}

// NoteAdded tells later commands that no person has asked for these listeners.
func (e *Edit) NoteAdded(urls []string) {
	for _, url := range urls {
		e.put(e.unit.dropIn(), withLine(e.texts[e.unit.dropIn()], addedMark+url))
	}
}

func isPackaged(path string) bool {
	return slices.ContainsFunc([]string{"/usr/lib/", "/lib/", "/usr/share/", "/run/", "/nix/"},
		func(dir string) bool { return strings.HasPrefix(path, dir) })
}

func (e *Edit) put(path, text string) {
	e.texts[path] = text
	if !slices.Contains(e.paths, path) {
		e.paths = append(e.paths, path)
	}
}

// place returns the file that decides a setting, with its new text.
func (e *Edit) place(c Change) (path, text string) {
	u, variable := e.unit, etcdprocess.Variable(c.Flag)
	if u.Given.File != "" {
		path = u.Next.Path(u.Given.File)
		return path, withKey(e.texts[path], c.Flag, c.Value)
	}
	// The last file wins, and an environment file wins over Environment=.
	for _, path := range slices.Backward(slices.Concat(u.unitFiles, u.envFiles)) {
		old := e.texts[path]
		switch {
		case u.Given.IsFlag(c.Flag):
			text = withFlag(old, c.Flag, c.Value)
		case slices.Contains(u.envFiles, path):
			text = withVariable(old, variable, c.Value)
		case isPackaged(path):
			continue
		default:
			text = withEnvironment(old, variable, c.Value)
		}
		if text != old {
			return path, text
		}
	}
	if u.Given.IsFlag(c.Flag) {
		return "", ""
	}
	for _, path := range slices.Backward(u.envFiles) {
		if old, exists := e.texts[path]; exists && !isPackaged(path) {
			return path, withLine(old, assignment(variable, c.Value))
		}
	}
	path = u.dropIn()
	return path, withLine(e.texts[path], "Environment="+systemd.Words(variable+"="+c.Value))
}

// Apply writes the files, and restarts nothing. After an error they are as they were.
func (e *Edit) Apply(ctx context.Context, log io.Writer) (err error) {
	e.before, err = systemd.Save(e.paths)
	if err != nil || len(e.paths) == 0 {
		return err
	}
	ctx = context.WithoutCancel(ctx) // etcd may not start with a part of the changes
	err = e.write(log)
	if err == nil {
		err = e.verify(ctx)
	}
	if err != nil {
		return errors.Join(err, e.Undo(ctx, log))
	}
	return nil
}

func (e *Edit) write(log io.Writer) error {
	for _, path := range e.paths {
		old, exists := e.unit.texts[path]
		var err error
		if exists {
			err = create(path+".before-twok", old, 0o600)
		} else {
			err = create(path, "", 0o644)
		}
		if err == nil {
			err = textfile.Rewrite(path, []byte(e.texts[path]))
		}
		if err != nil {
			return err
		}
		fmt.Fprintln(log, "wrote", path)
	}
	return nil
}

// create leaves a file alone that exists.
func create(path, text string, mode fs.FileMode) error {
	if _, err := os.Lstat(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := systemd.MakeDir(filepath.Dir(path), 0o755, systemd.Root); err != nil {
		return err
	}
	return textfile.Replace(path, []byte(text), func(f *os.File) error { return f.Chmod(mode) })
}

func (e *Edit) verify(ctx context.Context) error {
	if err := systemd.Reload(ctx); err != nil {
		return err
	}
	now, err := Read(ctx, e.unit.Name)
	if err == nil && maps.Equal(With(now.Given.Values, nil), With(e.unit.Given.Values, e.Changes)) {
		return nil
	}
	return errors.Join(fmt.Errorf("twok cannot edit the settings of %s as they are written",
		e.unit.Name), err)
}

// With returns the settings after the changes, without the empty ones.
func With(values map[string]string, changes []Change) map[string]string {
	all := map[string]string{}
	maps.Copy(all, values)
	for _, c := range changes {
		all[c.Flag] = c.Value
	}
	maps.DeleteFunc(all, func(_, value string) bool { return value == "" })
	return all
}

// Undo takes Apply back.
func (e *Edit) Undo(ctx context.Context, log io.Writer) error {
	_, err := e.before.Restore(ctx, log)
	return err
}
