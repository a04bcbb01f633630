package unprivileged

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"
)

// Tamperable returns the files and directories through which a user other than root can change one
// of these commands. It follows every symbolic link on the way to them.
func Tamperable(commands ...string) (paths []string, err error) {
	seen := map[string]bool{}
	queue := slices.DeleteFunc(slices.Clone(commands), func(c string) bool { return c == "" })
	for ; len(queue) > 0; queue = queue[1:] {
		for _, path := range withParents(queue[0]) {
			if seen[path] {
				break
			}
			seen[path] = true
			info, err := os.Lstat(path)
			if err != nil {
				return nil, err
			}
			owner := info.Sys().(*syscall.Stat_t)
			if othersMayChange(info.Mode(), owner.Uid, owner.Gid) {
				paths = append(paths, path)
			}
			if info.Mode()&fs.ModeSymlink == 0 {
				continue
			}
			target, err := linkTarget(path)
			if err != nil {
				return nil, err
			}
			queue = append(queue, target)
		}
	}
	return paths, nil
}

// linkTarget returns the absolute path that a link points to, which may be another link.
func linkTarget(link string) (string, error) {
	target, err := os.Readlink(link)
	if err != nil || filepath.IsAbs(target) {
		return target, err
	}
	dir, err := filepath.EvalSymlinks(filepath.Dir(link))
	return filepath.Join(dir, target), err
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
