package process

import (
	"os"
	"path/filepath"
)

// OtherDirectory returns the data directory of a supervised etcd's command, if that is known and is
// not dataDir. Otherwise it returns the empty string.
func OtherDirectory(etcd Etcd, dataDir string) (string, error) {
	command, ok := etcd.(Commander)
	if !ok {
		return "", nil
	}
	flags, err := command.Command()
	if err != nil || flags.DataDir == "" {
		// The program may be installed later, and a wrapper may set the directory itself. The running
		// etcd is checked as well.
		return "", nil
	}
	if SamePath(flags.DataDir, dataDir) {
		return "", nil
	}
	return flags.DataDir, nil
}

// SamePath says whether two paths lead to one file, or will when that file is made.
func SamePath(a, b string) bool {
	one, err := os.Stat(a)
	two, err2 := os.Stat(b)
	if err == nil && err2 == nil {
		return os.SameFile(one, two)
	}
	return resolved(a) == resolved(b)
}

// resolved is the absolute path without symbolic links, as far as it exists.
func resolved(path string) string {
	if abs, err := filepath.Abs(path); err == nil {
		path = abs
	}
	if real, err := filepath.EvalSymlinks(path); err == nil {
		return real
	}
	if parent := filepath.Dir(path); parent != path {
		return filepath.Join(resolved(parent), filepath.Base(path))
	}
	return path
}
