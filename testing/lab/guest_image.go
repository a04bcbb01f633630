package lab

import (
	"context"
	"crypto/sha256"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
)

//go:embed guest_image.sh
var guestImageScript string

var (
	qemu = debian{name: "qemu", path: "usr/bin/qemu-system-x86_64", versionFlag: "--version",
		packages: []string{"qemu-system-x86", "qemu-system-common", "qemu-system-data", "seabios"},
		args:     `-L "$root/usr/share/qemu" -L "$root/usr/share/seabios"`}
	// debootstrap does not run before it is told its directory, so the program here is its wget.
	debootstrap = debian{name: "wget", path: "usr/bin/wget", versionFlag: "--version",
		packages: []string{"debootstrap", "debian-archive-keyring", "wget"}}
)

// GuestImage is what a [Guest] is started from.
type GuestImage struct {
	qemu string
	dir  string // has the files kernel, initrd and disk
}

// BuildGuestImage puts QEMU and a Debian 13 into the tool cache, unless they are there. It needs
// root. That release is the first whose Podman has Quadlet.
func BuildGuestImage(ctx context.Context, log io.Writer) (GuestImage, error) {
	if runtime.GOARCH != "amd64" {
		return GuestImage{}, errors.New("the guest runs this machine's programs, and needs amd64")
	}
	program, qemuErr := qemu.get(ctx, log)
	cache, cacheErr := CacheDir("guest")
	if err := errors.Join(qemuErr, cacheErr); err != nil {
		return GuestImage{}, err
	}
	dir := filepath.Join(cache, fmt.Sprintf("%.6x", sha256.Sum256([]byte(guestImageScript))))
	complete := func() bool {
		_, err := os.Stat(filepath.Join(dir, "disk"))
		return err == nil
	}
	err := install(ctx, dir, "the guest's image", log, complete, func(tmp string) error {
		fmt.Fprintf(log, "installing Debian for the guest (once; kept in %s)\n", dir)
		return fillGuestImage(ctx, tmp, log)
	})
	if err != nil {
		return GuestImage{}, fmt.Errorf("build the guest's image: %w", err)
	}
	return GuestImage{qemu: program, dir: dir}, nil
}

func fillGuestImage(ctx context.Context, dir string, log io.Writer) error {
	wget, err := debootstrap.get(ctx, log)
	if err := errors.Join(err, OnPath(ctx, log, "mkfs.ext4")); err != nil {
		return err
	}
	if err := os.WriteFile(dir+"/build.sh", []byte(guestImageScript), 0o644); err != nil {
		return err
	}
	tools := filepath.Dir(wget)
	_, err = command(ctx, dir, "env", "PATH="+os.Getenv("PATH")+":/usr/sbin:"+tools,
		"unshare", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc",
		"sh", "-eu", "build.sh", filepath.Join(tools, "root"))
	return err
}
