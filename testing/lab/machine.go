package lab

import (
	"errors"
	"fmt"
	"io"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"
)

// Machine is a [Systemd] with a system of its own, where a test may install packages, users and
// units. /etc, /usr and /var are overlays in memory, and /root, /home, /srv, /tmp and the checkout
// are empty. Of the system's units it has only the journal and D-Bus.
type Machine struct {
	*Systemd
	*Shell

	place    *Place
	hardware Hardware
}

// Hardware is what a machine has beyond the least. The zero value has none of it.
type Hardware struct {
	// Disk is a directory for the machine's files, which then outlast [Machine.PowerOff].
	Disk string
	// Shared is a directory that the machine has as /run/shared.
	Shared string
	// Volume is one that it has as /run/volume, and may write.
	Volume string
	// Containers gives it the real system's cgroup controllers, of either version, and whatever else
	// a kubelet or Docker needs.
	Containers bool
}

// machineScript takes the machine's name, the checkout, the disk, the shared directory, the names
// of the hierarchies of cgroup v1, the volume, and a word if it runs containers. It ends at the
// first mount that fails, so nothing is written to the real system.
const machineScript = `mount --make-rprivate /
cd /
umount -R /sys/fs/cgroup
if [ -n "$5" ]; then
	mount -t tmpfs -o mode=755 tmpfs /sys/fs/cgroup
	for name in $5; do
		mkdir /sys/fs/cgroup/$name
		mount -t cgroup -o "$(echo $name | sed s/^systemd/none,name=systemd/)" cgroup /sys/fs/cgroup/$name
	done
	mkdir /sys/fs/cgroup/unified
	mount -t cgroup2 cgroup2 /sys/fs/cgroup/unified
else
	mount -t cgroup2 cgroup2 /sys/fs/cgroup
fi
mount -t tmpfs -o mode=755 tmpfs /run
mkdir /run/layers /run/shared
if [ -n "$3" ]; then mount --bind "$3" /run/layers; fi
if [ -n "$4" ]; then mount --bind -o ro "$4" /run/shared; fi
if [ -n "$6" ]; then mkdir /run/volume; mount --bind "$6" /run/volume; fi
for dir in etc usr var; do
	mkdir -p /run/layers/$dir /run/layers/$dir.work
	mount -t overlay -o lowerdir=/$dir,upperdir=/run/layers/$dir,workdir=/run/layers/$dir.work overlay /$dir
done
mkdir /run/kept
(cd /usr/lib/systemd/system && cp dbus.service dbus.socket systemd-journald.socket /run/kept)
data="${3:+/var/lib/etcd} ${7:+/var/lib/containerd /var/lib/docker /var/lib/kubelet}"
for dir in $data; do mkdir -p $dir; done
for dir in "$2" /root /home /srv /var/log /var/lib/apt/lists /etc/systemd /usr/lib/systemd/system \
	/usr/lib/systemd/system-generators $data; do
	if [ -d "$dir" ]; then
		mkdir -p "/run/layers/own$dir"
		mount --bind "/run/layers/own$dir" "$dir"
	fi
done
chmod 700 /root
mount -t tmpfs tmpfs /tmp
mount -t tmpfs tmpfs /var/tmp
if [ -n "$7" ]; then # a kubelet sets these for the whole system, and here it sets copies
	for name in vm/overcommit_memory vm/panic_on_oom kernel/panic kernel/panic_on_oops \
		kernel/keys/root_maxkeys kernel/keys/root_maxbytes; do
		cat /proc/sys/$name >/run/kept.${name##*/}
		mount --bind /run/kept.${name##*/} /proc/sys/$name
	done
	mount --make-rshared /
fi
echo "$1" >/proc/sys/kernel/hostname
if ! [ -d /etc/systemd/system ]; then # the first boot
	rm -f /etc/hostname /etc/hosts /var/lib/man-db/auto-update
	echo 127.0.0.1 localhost >/etc/hosts
	if [ -n "$3" ]; then tr -d - </proc/sys/kernel/random/uuid >/etc/machine-id; fi
	mkdir /etc/systemd/system
fi
printf '[Journal]\nStorage=volatile\nReadKMsg=no\nAudit=\n' >/etc/systemd/journald.conf
cd /usr/lib/systemd/system
cp /run/kept/* .
for target in sysinit sockets network network-online; do echo '[Unit]' >$target.target; done
printf '[Unit]\nRequires=sysinit.target\nAfter=sysinit.target\n' >basic.target
printf '[Unit]\nDefaultDependencies=no\n' >shutdown.target
printf '[Unit]\nDefaultDependencies=no\n[Service]\nExecStart=/usr/lib/systemd/systemd-journald\nSockets=systemd-journald.socket\nStandardOutput=null\nType=notify\n' >systemd-journald.service
printf '[Unit]\nRequires=basic.target\nAfter=basic.target\nWants=systemd-journald.socket systemd-journald.service dbus.socket dbus.service\n' >multi-user.target
cd /
units=/run/systemd/transient # the scopes and slices of containers have to outlast a daemon-reload
units=$units:/etc/systemd/system:/run/systemd/system:/usr/lib/systemd/system
exec env -i container=lab SYSTEMD_UNIT_PATH=$units \
	"$0" --system --unit=multi-user.target --log-target=console --show-status=0`

// StartMachine boots a machine in the network of a site. It ends with the test.
func StartMachine(t testing.TB, place *Place, site string) *Machine {
	t.Helper()
	return Hardware{}.StartMachine(t, place, site)
}

// StartMachine is the function of that name, for a machine with this hardware.
func (h Hardware) StartMachine(t testing.TB, place *Place, site string) *Machine {
	t.Helper()
	if _, err := exec.LookPath("dbus-daemon"); err != nil {
		Missing(t, "install dbus")
	}
	m := &Machine{Systemd: &Systemd{TB: t}, place: place, hardware: h}
	m.Shell = &Shell{Name: site, t: t, execute: m.execute}
	t.Cleanup(m.end)
	m.PowerOn()
	t.Cleanup(func() {
		if t.Failed() && m.IsOn() {
			log, _ := m.Try(`journalctl | grep -av -e '"caller":' -e 'WARNING: .core' | tail -n 150 | cut -c 1-400
				journalctl | grep -a '"caller":' | tail -n 20 | cut -c 1-400`) // etcd writes far more
			t.Logf("the journal of %s:\n%s", site, log)
		}
	})
	return m
}

// PowerOn boots a machine that is off.
func (m *Machine) PowerOn() {
	m.Helper()
	root, err := Root()
	if err != nil {
		m.Fatal(err)
	}
	var hierarchies, names []string
	containers := ""
	if m.hardware.Containers {
		containers = "containers"
		if err := OfferControllers(); err != nil {
			m.Fatal(err)
		}
		hierarchies = hierarchiesV1()
		for _, dir := range hierarchies {
			names = append(names, filepath.Base(dir))
		}
	}
	m.start(m.place, m.Name, hierarchies, machineScript, m.Name, root, m.hardware.Disk,
		m.hardware.Shared, strings.Join(names, " "), m.hardware.Volume, containers)
	if got := m.Run("stat -f -c %T /etc /usr /var"); got != strings.Repeat("overlayfs\n", 3) {
		m.Fatalf("the system of %s is not its own: %s", m.Name, got)
	}
}

// PowerOff ends all of the machine's processes at once. The site's network stays, so its kernel
// refuses connections unless the test cuts the site off.
func (m *Machine) PowerOff() { m.end() }

// IsOn says whether the machine runs.
func (m *Machine) IsOn() bool { return m.kill != nil }

// ShutDown stops all services in the order of a shutdown, and then switches the machine off.
func (m *Machine) ShutDown() {
	m.Helper()
	m.Run(shutDown)
	m.PowerOff()
}

const shutDown = "systemctl start --job-mode=replace-irreversibly shutdown.target\n" +
	"while systemctl list-jobs --no-legend | grep -q .; do sleep 0.1; done\n"

func (m *Machine) execute(commands string, input io.Reader, limit time.Duration,
) ([]byte, int, error) {
	cmd := exec.Command("nsenter", "-t", strconv.Itoa(m.pid), "-p", "-m", "-C", "-n", "-u", "-i",
		"timeout", fmt.Sprint(limit.Seconds()), "bash", "-euc", "cd; "+commands)
	cmd.Env = []string{"HOME=/root", "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin"}
	cmd.Stdin = input
	out, err := cmd.CombinedOutput()
	if errors.As(err, new(*exec.ExitError)) {
		err = nil
	}
	return out, cmd.ProcessState.ExitCode(), err
}

// Reboot stops all services in the order of a shutdown, runs commands, and starts the enabled ones
// in the order of a boot. systemd itself and the files stay.
func (m *Machine) Reboot(meanwhile string) {
	m.Helper()
	m.Run(shutDown + meanwhile + "\nsystemctl start multi-user.target")
}
