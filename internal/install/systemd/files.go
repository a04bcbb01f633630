package systemd

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"twok/internal/textfile"
)

// Secrecy says who may read a file that a setting names.
type Secrecy int

const (
	Public   Secrecy = iota // a certificate: everybody
	Key                     // a private key, which is renewed where it is: the service
	Secret                  // a token or a password: the service
	RootOnly                // not even the service
)

// File is a file that a service's settings depend on.
type File struct {
	Path    string
	Data    []byte
	Secrecy Secrecy
	From    string // the original, if this is a copy
}

// access is the mode and the owner that the file gets, for a service that runs as user.
func (f File) access(user Account) (fs.FileMode, Account) {
	switch f.Secrecy {
	case Public:
		return 0o644, Root
	case RootOnly:
		return 0o600, Root
	}
	return 0o600, user
}

// StagingDir has files for as long as `twok pair join` runs. It is in memory, as they are secrets.
const StagingDir = "/run/twok-join"

// ProvideFile sees to it that the service can read the file that a variable names:
//
//   - A file beside the settings gets the right owner and mode.
//   - A token or password, and a file in a home or temporary directory, is copied to copyTo. So is
//     a key beside the settings that belongs to another service. An empty copyTo forbids a copy.
//   - Any other file stays as it is, because something may renew it there.
func (p *Plan) ProvideFile(variable string, secrecy Secrecy, copyTo string) error {
	path := p.Settings.Get(variable)
	if path == "" || p.has(path) {
		return nil
	}
	mustCopy := copyTo != "" && (secrecy == Secret || inHome(path) || inTemp(path) ||
		below(path, StagingDir))
	info, err := os.Lstat(path)
	if errors.Is(err, fs.ErrNotExist) && !mustCopy {
		return nil // the command's check says whether the file may appear later
	}
	if err != nil {
		return err
	}
	f := File{Path: path, Secrecy: secrecy}
	owner := info.Sys().(*syscall.Stat_t).Uid
	beside := filepath.Dir(path) == filepath.Dir(p.Settings.Path) && info.Mode().IsRegular()
	switch {
	case beside && (secrecy == Public || owner == 0 || owner == p.User.UID || path == copyTo):
	case mustCopy, beside && copyTo != "":
		f.Path = copyTo
		f.From = path
	default:
		p.Unit.AllowPaths(path)
		return nil
	}
	f.Data, err = textfile.ReadBytes(path)
	if err != nil {
		return err
	}
	p.Settings.Set(variable, f.Path)
	p.Files = append(p.Files, f)
	return nil
}

func (p *Plan) has(path string) bool {
	for _, f := range p.Files {
		if f.Path == path {
			return true
		}
	}
	return false
}

// write gives a path this content, mode and owner, and says whether anything had to change.
func write(path string, data []byte, mode fs.FileMode, owner Account) (changed bool, err error) {
	old, err := os.ReadFile(path)
	if info, serr := os.Lstat(path); err == nil && serr == nil && bytes.Equal(old, data) &&
		info.Mode() == mode && info.Sys().(*syscall.Stat_t).Uid == owner.UID {
		return false, nil
	}
	if err := MakeDir(filepath.Dir(path), 0o755, Root); err != nil {
		return false, err
	}
	err = textfile.Replace(path, data, func(f *os.File) error {
		return errors.Join(f.Chown(int(owner.UID), int(owner.GID)), f.Chmod(mode))
	})
	if err != nil {
		return false, fmt.Errorf("write %s: %w", path, err)
	}
	return true, nil
}

// MakeDir creates a directory for an owner, whatever the umask. One that exists is left alone.
func MakeDir(dir string, mode fs.FileMode, owner Account) error {
	if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := MakeDir(filepath.Dir(dir), 0o755, Root); err != nil {
		return err
	}
	if err := os.Mkdir(dir, mode); err != nil {
		return err
	}
	return errors.Join(os.Chmod(dir, mode), os.Chown(dir, int(owner.UID), int(owner.GID)))
}

// allowTraversal lets every user reach the files of a directory by their names.
func allowTraversal(dir string) error {
	info, err := os.Stat(dir)
	if err != nil {
		return err
	}
	return os.Chmod(dir, info.Mode()|0o011)
}
