package disk

import (
	"bufio"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"twok/testing/lab"
	"twok/testing/lab/network"
)

// victimVariable makes the test program the one that TestKilled kills. It has "FS DIR".
const victimVariable = "TWOK_DISK_VICTIM"

func TestMain(m *testing.M) {
	if fs, dir, ok := strings.Cut(os.Getenv(victimVariable), " "); ok {
		fmt.Println(beVictim(FS(fs), dir))
		os.Exit(1)
	}
	flag.Parse()
	os.Exit(network.RunTests(m, !testing.Short() && os.Geteuid() == 0,
		func(ctx context.Context) error { return Prepare(ctx, os.Stderr) }))
}

func eachFS(t *testing.T, f func(*testing.T, FS)) {
	lab.Long(t)
	if network.Outside() {
		lab.Missing(t, network.ErrNotAllowed.Error())
	}
	for _, fs := range FileSystems {
		t.Run(string(fs), func(t *testing.T) { f(t, fs) })
	}
}

// eachDisk gives f a disk with the file "synced".
func eachDisk(t *testing.T, f func(*testing.T, *Disk)) {
	eachFS(t, func(t *testing.T, fs FS) {
		d, err := New(t.Context(), fs, t.TempDir())
		must(t, err)
		t.Cleanup(func() { must(t, d.Close()) })
		must(t, store(d, "synced"))
		f(t, d)
	})
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// store writes a file that holds its name, and syncs it.
func store(d *Disk, name string) error {
	f, err := os.OpenFile(filepath.Join(d.Dir, name), os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = f.WriteString(name)
	return errors.Join(err, f.Sync(), f.Close())
}

func holds(d *Disk, name string) bool {
	data, err := os.ReadFile(filepath.Join(d.Dir, name))
	return err == nil && string(data) == name
}

// checkSound fails unless the disk has kept the synced file, and keeps a new one.
func checkSound(t *testing.T, d *Disk) {
	t.Helper()
	must(t, store(d, "later"))
	must(t, d.PowerLoss())
	if !holds(d, "synced") || !holds(d, "later") {
		t.Error("a synced file is lost")
	}
}

func TestPowerLoss(t *testing.T) {
	eachDisk(t, func(t *testing.T, d *Disk) {
		must(t, store(d, "overwritten"))
		must(t, store(d, "renamed"))
		f, err := os.OpenFile(filepath.Join(d.Dir, "overwritten"), os.O_WRONLY, 0)
		must(t, err)
		_, err = f.WriteString("OVER")
		must(t, errors.Join(err, f.Close()))
		must(t, os.Rename(filepath.Join(d.Dir, "renamed"), filepath.Join(d.Dir, "elsewhere")))
		must(t, os.WriteFile(filepath.Join(d.Dir, "new"), []byte("new"), 0o600))
		must(t, d.PowerLoss())
		for name, want := range map[string]bool{
			"synced": true, "overwritten": true, "renamed": true, "new": false,
		} {
			if holds(d, name) != want {
				t.Errorf("the file %q holds its name: %t", name, !want)
			}
		}
		checkSound(t, d)
	})
}

func waitForStuckWrite(d *Disk) error {
	ctx, cancel := context.WithTimeout(context.Background(), lab.WaitTimeout)
	defer cancel()
	return lab.Retry(ctx, "a write waits", func(context.Context) error {
		n, err := d.Waiting()
		if err == nil && n == 0 {
			err = errors.New("none does")
		}
		return err
	})
}

func TestFreeze(t *testing.T) {
	eachDisk(t, func(t *testing.T, d *Disk) {
		must(t, d.Freeze())
		stored := make(chan error, 1)
		go func() { stored <- store(d, "frozen") }()
		must(t, waitForStuckWrite(d))
		select {
		case err := <-stored:
			t.Fatalf("a sync on a frozen disk has returned: %v", err)
		case <-time.After(300 * time.Millisecond):
		}
		must(t, d.Thaw())
		must(t, <-stored)
		checkSound(t, d)
		if !holds(d, "frozen") {
			t.Error("the write that waited is lost")
		}
	})
}

func TestReadOnly(t *testing.T) {
	eachDisk(t, func(t *testing.T, d *Disk) {
		must(t, d.ReadOnly())
		if err := store(d, "refused"); !errors.Is(err, syscall.EROFS) || !holds(d, "synced") {
			t.Errorf("a write: %v; a read works: %t", err, holds(d, "synced"))
		}
		must(t, d.Repair())
		checkSound(t, d)
	})
}

func TestFailWrites(t *testing.T) {
	eachDisk(t, func(t *testing.T, d *Disk) {
		must(t, d.FailWrites())
		if err := store(d, "failed"); !errors.Is(err, syscall.EIO) {
			t.Errorf("a write: %v", err)
		}
		must(t, d.Repair())
		if holds(d, "failed") {
			t.Error("the write that failed is there")
		}
		checkSound(t, d)
	})
}

// beVictim freezes a disk, gets stuck on it, and prints where the kernel shows its image.
func beVictim(fs FS, dir string) error {
	d, err := New(context.Background(), fs, dir)
	if err != nil {
		return err
	}
	if err := d.Freeze(); err != nil {
		return err
	}
	go store(d, "stuck")
	if err := waitForStuckWrite(d); err != nil {
		return err
	}
	fmt.Println(d.device.sysfs("loop/backing_file"))
	time.Sleep(lab.WaitTimeout)
	return errors.Join(errors.New("nobody has killed this process"), d.Thaw())
}

// A program that is killed while its disk is frozen ends, and leaves no loop device.
func TestKilled(t *testing.T) {
	eachFS(t, func(t *testing.T, fs FS) {
		cmd := exec.Command("/proc/self/exe")
		cmd.Env = append(os.Environ(), fmt.Sprintf("%s=%s %s", victimVariable, fs, t.TempDir()))
		cmd.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS}
		out, err := cmd.StdoutPipe()
		must(t, err)
		must(t, cmd.Start())
		line, _ := bufio.NewReader(out).ReadString('\n')
		attached := func() bool {
			image, _ := os.ReadFile(strings.TrimSpace(line))
			return strings.Contains(string(image), fmt.Sprintf("twok-disk-%d ", cmd.Process.Pid))
		}
		if !attached() {
			t.Errorf("the program has no loop device, and says %q", line)
		}
		must(t, cmd.Process.Kill())
		cmd.Wait()
		lab.Until(t, "the loop device is detached", func() bool { return !attached() })
	})
}
