package facts

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"
)

// tamperable returns the files and directories through which a user other than root can change one
// of these commands. It checks the path as given, and the path that its symbolic links resolve to.
func tamperable(commands ...string) (paths []string, err error) {
	for _, command := range commands {
		if command == "" {
			continue
		}
		target, err := filepath.EvalSymlinks(command)
		if err != nil {
			return nil, err
		}
		for _, path := range append(withParents(command), withParents(target)...) {
			info, err := os.Lstat(path)
			if err != nil {
				return nil, err
			}
			owner := info.Sys().(*syscall.Stat_t)
			if othersMayChange(info.Mode(), owner.Uid, owner.Gid) && !slices.Contains(paths, path) {
				paths = append(paths, path)
			}
		}
	}
	return paths, nil
}

func withParents(path string) []string {
	if parent := filepath.Dir(path); parent != path {
		return append([]string{path}, withParents(parent)...)
	}
	return []string{path}
}

func othersMayChange(mode fs.FileMode, uid, gid uint32) bool {
	switch {
	case uid != 0:
		return true
	case mode&fs.ModeSymlink != 0: // its permissions have no effect
		return false
	case mode.IsDir() && mode&fs.ModeSticky != 0: // only an entry's owner can replace it
		return false
	}
	return mode&0o002 != 0 || mode&0o020 != 0 && gid != 0
}
