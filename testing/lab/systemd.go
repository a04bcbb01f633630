package lab

import (
	"bufio"
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// Systemd is a real systemd, the first process of namespaces of its own. It has the test's network
// and files, except /run.
type Systemd struct {
	// BootEndsAt names a unit whose start ends the wait for a boot that another unit holds up.
	BootEndsAt string

	testing.TB
	pid int
	// kill ends it with all its units at once. It is nil if that has been done.
	kill func()
}

const systemdScript = `mount --make-rprivate /
umount -R /sys/fs/cgroup
mount -t cgroup2 cgroup2 /sys/fs/cgroup
mount -t tmpfs tmpfs /run
mkdir /run/units
echo '[Unit]' >/run/units/lab.target
export container=lab SYSTEMD_UNIT_PATH=/run/units
exec "$0" --system --unit=lab.target --log-target=console --show-status=0`

// StartSystemd starts a systemd without any unit. It is killed with all its units when the test
// ends. If the machine cannot run it, see [Missing].
func StartSystemd(t testing.TB) *Systemd {
	t.Helper()
	s := &Systemd{TB: t}
	t.Cleanup(s.end)
	s.start(nil, "", nil, systemdScript)
	return s
}

func (s *Systemd) end() {
	if s.kill != nil {
		s.kill()
		s.kill = nil
	}
}

// joinGroups puts the shell into a group of cgroup v2, and into a new group of each hierarchy of v1
// that it is given. Its parent stays outside, because systemd could not move that process, and a
// group of v2 that has a process passes no controller on.
const joinGroups = `echo $$ >"$0/cgroup.procs"
while [ "$1" != -- ]; do
	mkdir "$1"
	for file in cpuset.cpus cpuset.mems; do # a new group may use none
		if [ -e "$1/$file" ]; then cat "$1/../$file" >"$1/$file"; fi
	done
	echo $$ >"$1/cgroup.procs"
	shift
done
shift
exec "$@"`

// start runs a script that execs systemd, in the network of a site. It gets a group of its own in
// cgroup v2, and in these hierarchies of v1.
func (s *Systemd) start(place *Place, site string, hierarchies []string, script string, args ...string) {
	t := s.TB
	t.Helper()
	const program = "/usr/lib/systemd/systemd"
	top := cgroup2(t)
	if _, err := os.Stat(program); err != nil || os.Getuid() != 0 || top == "" {
		Missing(t, "install systemd, mount cgroup v2, and run this test as root")
	}
	group, err := os.MkdirTemp(top, "twok-lab-")
	if err != nil {
		t.Fatal(err)
	}
	out, err := os.CreateTemp("", "twok-systemd-")
	if err != nil {
		t.Fatal(err)
	}
	log := out.Name()
	groups := []string{group}
	for _, h := range hierarchies {
		groups = append(groups, filepath.Join(h, filepath.Base(group)))
	}
	cmd := exec.Command("unshare", slices.Concat(
		[]string{"--pid", "--fork", "--kill-child", "--mount", "--mount-proc", "--uts", "--ipc"},
		[]string{"sh", "-ec", joinGroups}, groups,
		[]string{"--", "unshare", "--cgroup", "sh", "-ec", script, program}, args)...)
	cmd.Stdout, cmd.Stderr = out, out
	if err := place.in(site, cmd.Start); err != nil {
		t.Fatal(err)
	}
	s.pid = 0
	s.kill = func() {
		if err := cmd.Process.Kill(); err != nil { // this kills systemd, and so all of its units
			t.Error(err)
		}
		if err := cmd.Wait(); err == nil {
			t.Error("systemd ended by itself")
		}
		out.Close()
		for _, group := range groups {
			Until(t, "the control groups of systemd are removed", func() bool { return removeGroups(group) })
		}
		if b, err := os.ReadFile(log); err == nil && t.Failed() {
			t.Logf("systemd: %s", b)
		}
		if err := os.Remove(log); err != nil {
			t.Error(err)
		}
	}
	Until(t, "systemd starts", func() bool {
		b, err := os.ReadFile(fmt.Sprintf("/proc/%d/task/%[1]d/children", cmd.Process.Pid))
		if err == nil {
			s.pid, _ = strconv.Atoi(strings.TrimSpace(string(b)))
		}
		// Until the script has mounted its own /run, systemctl would reach the real system's systemd.
		name, err := os.ReadFile(fmt.Sprintf("/proc/%d/comm", s.pid))
		return err == nil && string(name) == "systemd\n" && s.hasBooted()
	})
}

// hasBooted also holds if a unit has failed, as one may on a machine that boots again.
func (s *Systemd) hasBooted() bool {
	if s.BootEndsAt != "" {
		return s.command("is-active", s.BootEndsAt).Run() == nil
	}
	state, _ := s.command("is-system-running").Output() // it fails unless the state is "running"
	return string(state) == "running\n" || string(state) == "degraded\n"
}

// cgroup2 returns the mount point of cgroup v2.
func cgroup2(t testing.TB) string {
	f, err := os.Open("/proc/mounts")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	for s := bufio.NewScanner(f); s.Scan(); {
		if w := strings.Fields(s.Text()); len(w) > 2 && w[2] == "cgroup2" {
			return w[1]
		}
	}
	return ""
}

// removeGroups removes a control group and those below it, if no process is in them any more.
func removeGroups(group string) bool {
	below, err := os.ReadDir(group)
	if err != nil {
		return os.IsNotExist(err)
	}
	for _, e := range below {
		if e.IsDir() && !removeGroups(filepath.Join(group, e.Name())) {
			return false
		}
	}
	return os.Remove(group) == nil
}

func (s *Systemd) command(args ...string) *exec.Cmd {
	return exec.Command("nsenter", append([]string{"-t", strconv.Itoa(s.pid), "-p", "-m", "-C", "systemctl"}, args...)...)
}

// Ctl runs systemctl and returns what it says.
func (s *Systemd) Ctl(args ...string) string {
	s.Helper()
	out, err := s.command(args...).CombinedOutput()
	if err != nil {
		s.Fatalf("systemctl %s: %v: %s", strings.Join(args, " "), err, out)
	}
	return string(bytes.TrimSpace(out))
}

// Service writes a unit that runs a command, with these further settings, and starts it.
func (s *Systemd) Service(name, log string, argv []string, settings ...string) {
	s.Helper()
	text := fmt.Sprintf("[Unit]\nDefaultDependencies=no\nStartLimitIntervalSec=0\n[Service]\nExecStart=%s\nStandardOutput=append:%s\nStandardError=inherit\n%s\n",
		strings.Join(argv, " "), log, strings.Join(settings, "\n"))
	if err := os.WriteFile(fmt.Sprintf("/proc/%d/root/run/units/%s.service", s.pid, name), []byte(text), 0o644); err != nil {
		s.Fatal(err)
	}
	s.Ctl("daemon-reload")
	s.Ctl("start", name)
}
