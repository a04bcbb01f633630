package lab

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"
)

// Guest is a whole Debian with its own kernel, which QEMU emulates. Unlike a [Machine], it has
// cgroup v2 on every host, and really boots and shuts down. It is many times slower, and its
// clock falls behind.
//
// containerd, Docker and Podman are installed, but not enabled. The guest's only link is that of
// its site, so its shell is reached only from the test's network.
type Guest struct {
	*Shell
	address string
	qemu    *Process
}

// bridgeScript gives a site's link and address to the guest.
const bridgeScript = `ip address flush dev eth0
ip link add guest type bridge
ip tuntap add tap0 mode tap
for port in eth0 tap0; do ip link set $port master guest up; done
ip link set guest up
exec "$@"`

// Start boots a guest at a site of an IPv4 network. The guest and its writes end with the test.
func (image GuestImage) Start(t testing.TB, place *Place, site string) *Guest {
	t.Helper()
	g := &Guest{address: place.Host(site)}
	g.Shell = &Shell{Name: site, Timeout: 2 * WaitTimeout, t: t, execute: g.execute}
	dir := t.TempDir()
	console := filepath.Join(dir, "console")
	processes, err := NewProcesses(place)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if t.Failed() {
			g.showLogs(console)
		}
		if err := processes.Close(); err != nil {
			t.Error(err)
		}
	})
	modules := filepath.Join(filepath.Dir(image.qemu), "root/usr/lib/x86_64-linux-gnu/qemu")
	env := []string{"TMPDIR=" + dir, "QEMU_MODULE_DIR=" + modules}
	g.qemu, err = processes.Start(site, console, env, image.command(site, g.address)...)
	if err != nil {
		t.Fatal(err)
	}
	g.waitForBoot("")
	return g
}

// forEmulation are the kernel's flags that save the emulator most work. QEMU translates code anew
// for each random address, and fine timers wake Go's runtime thousands of times a second.
const forEmulation = "norandmaps highres=off tsc=reliable no_timer_check mitigations=off " +
	"init_on_alloc=0 audit=0 cryptomgr.notests"

func (image GuestImage) command(name, address string) []string {
	kernelFlags := fmt.Sprintf("root=/dev/vda rw console=ttyS0 quiet net.ifnames=0 "+
		"systemd.getty_auto=0 systemd.hostname=%s lab.address=%s lab.router=%s ",
		name, address, netip.MustParseAddr(address).Prev()) + forEmulation
	return []string{"sh", "-ec", bridgeScript, "sh", image.qemu,
		"-nodefaults", "-display", "none", "-serial", "stdio", "-accel", "tcg", "-m", "3G",
		// While the guest computes, its clock counts 4 ns for each instruction. With the real time,
		// the fixed timeouts of its programs would expire on a busy host.
		"-icount", "shift=2",
		"-kernel", image.dir + "/kernel", "-initrd", image.dir + "/initrd", "-append", kernelFlags,
		"-drive", "if=virtio,format=raw,snapshot=on,file=" + image.dir + "/disk",
		"-netdev", "tap,id=site,ifname=tap0,script=no,downscript=no",
		"-device", "virtio-net-pci,netdev=site,romfile="}
}

const bootID = "cat /proc/sys/kernel/random/boot_id"

// Reboot reboots the guest gracefully, and calls meanwhile as soon as it has asked for that.
func (g *Guest) Reboot(meanwhile func()) {
	g.t.Helper()
	before := g.Run(bootID)
	// The delay lets this shell answer before it is stopped.
	g.Run("systemd-run --on-active=2 --timer-property=AccuracySec=1 systemctl reboot")
	meanwhile()
	g.waitForBoot(before)
}

func (g *Guest) waitForBoot(formerID string) {
	g.t.Helper()
	ctx, cancel := context.WithTimeout(g.t.Context(), 3*WaitTimeout)
	defer cancel()
	err := Retry(ctx, "the guest boots", func(context.Context) error {
		if !g.qemu.Alive() {
			g.t.Fatal("QEMU has exited")
		}
		time.Sleep(time.Second)
		id, code, err := g.execute(bootID, nil, 10*time.Second)
		if err == nil && (code != 0 || string(id) == formerID) {
			return errors.New("it has not shut down")
		}
		return err
	})
	if err != nil {
		g.t.Fatal(err)
	}
}

func (g *Guest) showLogs(console string) {
	text, err := os.ReadFile(console)
	g.t.Logf("the console of %s (%v):\n%s", g.Name, err, text)
	const journal = `journalctl _PID=1 + SYSLOG_IDENTIFIER=twok + _COMM=twok -n 400 | cut -c 1-500
		journalctl -n 60 | cut -c 1-400`
	text, _, err = g.execute(journal, nil, time.Minute)
	g.t.Logf("the journal of %s (%v):\n%s", g.Name, err, text)
}

// execute sends the commands, a zero byte and the input. The guest answers with the output, a zero
// byte and the exit code.
func (g *Guest) execute(commands string, input io.Reader, limit time.Duration,
) ([]byte, int, error) {
	conn, err := net.DialTimeout("tcp", net.JoinHostPort(g.address, "2222"), limit)
	if err != nil {
		return nil, 0, err
	}
	defer conn.Close()
	if err := conn.SetDeadline(time.Now().Add(limit)); err != nil {
		return nil, 0, err
	}
	var request io.Reader = strings.NewReader(commands + "\x00")
	if input != nil {
		request = io.MultiReader(request, input)
	}
	if _, err := io.Copy(conn, request); err != nil {
		return nil, 0, err
	}
	if err := conn.(*net.TCPConn).CloseWrite(); err != nil {
		return nil, 0, err
	}
	answer, err := io.ReadAll(conn)
	end := bytes.LastIndexByte(answer, 0)
	if err != nil || end < 0 {
		return nil, 0, errors.Join(err, fmt.Errorf("no exit code follows %q", answer))
	}
	code, err := strconv.Atoi(string(answer[end+1:]))
	return answer[:end], code, err
}
