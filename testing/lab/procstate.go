package lab

import (
	"bytes"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// ProcState is the state of a process as /proc shows it.
type ProcState string

// The states. Frozen is stopped by a signal.
const (
	Down    ProcState = "down"
	Frozen  ProcState = "frozen"
	Running ProcState = "running"
)

// ProcStates returns the states of the site's etcd and agent. It is safe to call while the site is
// being changed.
func ProcStates(s *Site) (etcd, agent ProcState, err error) {
	etcd, agent = Down, Down
	pids, err := s.Processes().Marked(s.Name)
	for _, pid := range pids {
		dir := filepath.Join("/proc", strconv.Itoa(pid))
		exe, err := os.Readlink(filepath.Join(dir, "exe"))
		line, lerr := os.ReadFile(filepath.Join(dir, "cmdline"))
		stat, serr := os.ReadFile(filepath.Join(dir, "stat"))
		if err != nil || lerr != nil || serr != nil {
			continue // it has ended
		}
		state := Running
		if _, rest, ok := strings.Cut(string(stat), ") "); ok && rest[0] == 'T' {
			state = Frozen
		}
		switch args := bytes.Split(line, []byte{0}); {
		case filepath.Base(exe) == "etcd":
			etcd = state
		case len(args) > 1 && string(args[1]) == "agent":
			agent = state
		}
	}
	return etcd, agent, err
}
