package process

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// isEtcd says whether a process that has etcd's files open is an etcd server, and no tool such as
// etcdutl or bbolt. A server of any name has opened its listeners before its database. The name
// counts too, because an etcd that shuts down closes them first.
func isEtcd(pid int) (bool, error) {
	exe, err := os.Readlink(exeOf(pid))
	if err != nil {
		return false, unlessGone(err)
	}
	if filepath.Base(strings.TrimSuffix(exe, " (deleted)")) == "etcd" {
		return true, nil
	}
	listens, err := listens(pid)
	return listens, unlessGone(err)
}

// listens says whether a process has a listening TCP socket.
func listens(pid int) (bool, error) {
	dir := fmt.Sprintf("/proc/%d/", pid)
	fds, err := os.ReadDir(dir + "fd")
	if err != nil {
		return false, err
	}
	sockets := map[string]bool{}
	for _, fd := range fds {
		link, _ := os.Readlink(dir + "fd/" + fd.Name()) // it may have been closed meanwhile
		if inode, ok := strings.CutPrefix(link, "socket:["); ok {
			sockets[strings.TrimSuffix(inode, "]")] = true
		}
	}
	if len(sockets) == 0 {
		return false, nil
	}
	for _, table := range []string{"net/tcp", "net/tcp6"} {
		text, err := os.ReadFile(dir + table)
		if err != nil {
			return false, err
		}
		for line := range strings.Lines(string(text)) {
			const state, inode, listening = 3, 9, "0A"
			if f := strings.Fields(line); len(f) > inode && f[state] == listening && sockets[f[inode]] {
				return true, nil
			}
		}
	}
	return false, nil
}
