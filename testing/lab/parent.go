package lab

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"
)

// Parent is a small process that runs etcd, like systemd with Restart=always or a kubelet. It
// restarts etcd 100 ms after every exit, and SIGTERM stops both. It is independent of this program
// and of the agent.
type Parent struct {
	s *Site
	x *Process
}

// The trap runs when wait is interrupted; etcd is a child of this shell, and nothing waits for a pipe.
const parentScript = `log=$0
trap 'kill -TERM $child; wait $child; exit 0' TERM
while :; do
	"$@" & child=$!
	echo $child >>"$log"
	wait $child
	sleep 0.1
done`

// StartParent starts the site's etcd under a parent of its own, in a cluster of mode External whose restarter is paused.
func StartParent(s *Site) (*Parent, error) {
	if s.Mode() != External {
		return nil, fmt.Errorf("a parent for the etcd of %s: the mode is %s", s.Name, s.Mode())
	}
	s.PauseRestarter()
	x, err := s.Processes().Start(s.Name, s.EtcdLog, nil, Restarting(parentLog(s), s.EtcdArgs()...)...)
	if err != nil {
		return nil, err
	}
	return &Parent{s, x}, nil
}

// Restarting returns the command line of such a parent for any command. The parent appends the PID
// of each child to log.
func Restarting(log string, argv ...string) []string {
	return append([]string{"sh", "-c", parentScript, log}, argv...)
}

func parentLog(s *Site) string { return filepath.Join(s.Dir, "parent.log") }

// Stop ends etcd and its parent by SIGTERM, as stopping a unit does, and waits for both.
func (p *Parent) Stop() { p.x.End(syscall.SIGTERM, 20*time.Second) }

// Starts returns the PIDs that the site's parents have started so far, oldest first.
func (p *Parent) Starts() ([]string, error) {
	b, err := os.ReadFile(parentLog(p.s))
	return strings.Fields(string(b)), err
}
