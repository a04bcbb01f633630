package lab

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"
)

// Machine is a [Systemd] with a system of its own, where a test may install packages, users and
// units. /etc, /usr and /var are overlays in memory, and /root, /home, /srv, /tmp and the checkout
// are empty. Of the system's units it has only the journal and D-Bus.
type Machine struct {
	*Systemd
	Name string
}

// machineScript takes the machine's name and the checkout. It ends at the first mount that fails, so
// nothing is written to the real system.
const machineScript = `mount --make-rprivate /
cd /
umount -R /sys/fs/cgroup
mount -t cgroup2 cgroup2 /sys/fs/cgroup
mount -t tmpfs -o mode=755 tmpfs /run
for dir in etc usr var; do
	mkdir -p /run/layers/$dir /run/layers/$dir.work
	mount -t overlay -o lowerdir=/$dir,upperdir=/run/layers/$dir,workdir=/run/layers/$dir.work overlay /$dir
done
mkdir /run/kept
(cd /usr/lib/systemd/system && cp dbus.service dbus.socket systemd-journald.socket /run/kept)
for dir in "$2" /root /home /srv /var/log /var/lib/apt/lists /etc/systemd /usr/lib/systemd/system \
	/usr/lib/systemd/system-generators; do
	if [ -d "$dir" ]; then mount -t tmpfs -o mode=755 tmpfs "$dir"; fi
done
chmod 700 /root
mount -t tmpfs tmpfs /tmp
mount -t tmpfs tmpfs /var/tmp
rm -f /etc/hostname /etc/hosts /var/lib/man-db/auto-update
echo "$1" >/proc/sys/kernel/hostname
echo 127.0.0.1 localhost >/etc/hosts
mkdir /etc/systemd/system
printf '[Journal]\nStorage=volatile\nReadKMsg=no\nAudit=\n' >/etc/systemd/journald.conf
cd /usr/lib/systemd/system
cp /run/kept/* .
for target in sysinit sockets network network-online; do echo '[Unit]' >$target.target; done
printf '[Unit]\nRequires=sysinit.target\nAfter=sysinit.target\n' >basic.target
printf '[Unit]\nDefaultDependencies=no\n' >shutdown.target
printf '[Unit]\nDefaultDependencies=no\n[Service]\nExecStart=/usr/lib/systemd/systemd-journald\nSockets=systemd-journald.socket\nStandardOutput=null\nType=notify\n' >systemd-journald.service
printf '[Unit]\nRequires=basic.target\nAfter=basic.target\nWants=systemd-journald.socket systemd-journald.service dbus.socket dbus.service\n' >multi-user.target
cd /
exec env -i container=lab SYSTEMD_UNIT_PATH=/etc/systemd/system:/run/systemd/system:/usr/lib/systemd/system \
	"$0" --system --unit=multi-user.target --log-target=console --show-status=0`

// StartMachine boots a machine in the network of a site. It ends with the test.
func StartMachine(t testing.TB, place *Place, site string) *Machine {
	t.Helper()
	if _, err := exec.LookPath("dbus-daemon"); err != nil {
		Missing(t, "install dbus")
	}
	root, err := Root()
	if err != nil {
		t.Fatal(err)
	}
	m := &Machine{Systemd: startSystemd(t, place, site, machineScript, site, root), Name: site}
	if got := m.Run("stat -f -c %T /etc /usr /var"); got != strings.Repeat("overlayfs\n", 3) {
		t.Fatalf("the system of %s is not its own: %s", site, got)
	}
	t.Cleanup(func() {
		if t.Failed() {
			log, _ := m.Try(`journalctl | grep -av '"caller":' | tail -n 150 | cut -c 1-400
				journalctl | grep -a '"caller":' | tail -n 20 | cut -c 1-400`) // etcd writes far more
			t.Logf("the journal of %s:\n%s", site, log)
		}
	})
	return m
}

func (m *Machine) shell(commands string) *exec.Cmd {
	cmd := exec.Command("nsenter", "-t", strconv.Itoa(m.pid), "-p", "-m", "-C", "-n", "-u", "-i",
		"timeout", fmt.Sprint(WaitTimeout.Seconds()), "bash", "-euc", "cd; "+commands)
	cmd.Env = []string{"HOME=/root", "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin"}
	return cmd
}

// Try runs commands in root's shell, and returns all that they print and their exit code.
func (m *Machine) Try(commands string) (string, int) {
	m.Helper()
	cmd := m.shell(commands)
	out, err := cmd.CombinedOutput()
	if err != nil && !errors.As(err, new(*exec.ExitError)) {
		m.Fatalf("%s: %s: %v", m.Name, commands, err)
	}
	return string(out), cmd.ProcessState.ExitCode()
}

// Run is Try for commands that must succeed.
func (m *Machine) Run(commands string) string {
	m.Helper()
	out, code := m.Try(commands)
	if code != 0 {
		m.Fatalf("%s: %s: exit %d:\n%s", m.Name, commands, code, out)
	}
	return out
}

// Reboot stops all services in the order of a shutdown, runs commands, and starts the enabled ones
// in the order of a boot. systemd itself and the files stay.
func (m *Machine) Reboot(meanwhile string) {
	m.Helper()
	m.Run("systemctl start --job-mode=replace-irreversibly shutdown.target\n" +
		"while systemctl list-jobs --no-legend | grep -q .; do sleep 0.1; done\n" +
		meanwhile + "\nsystemctl start multi-user.target")
}

// Put writes a file of the machine, and the directories above it.
func (m *Machine) Put(path string, data []byte, mode os.FileMode) {
	m.Helper()
	cmd := m.shell(fmt.Sprintf("install -D -m %o /dev/stdin %q", mode, path))
	cmd.Stdin = bytes.NewReader(data)
	if out, err := cmd.CombinedOutput(); err != nil {
		m.Fatalf("%s: write %s: %v: %s", m.Name, path, err, out)
	}
}
