package lab

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
)

// Lighttpd returns the path of a script that execs lighttpd with its WebDAV and TLS modules, from
// the packages of this machine's Debian release. They are unpacked into the tool cache, so nothing
// is installed and root is not needed.
func Lighttpd(ctx context.Context, log io.Writer) (string, error) {
	return debian{
		name: "lighttpd", packages: []string{"lighttpd", "lighttpd-mod-openssl", "lighttpd-mod-webdav"},
		args: `-m "$root/usr/lib/lighttpd"`,
	}.get(ctx, log)
}

// DebianEtcdctl returns the path of a script that execs Debian's etcdctl, as Nginx does. It is older
// than any etcd that twok supports, and is what `apt install etcd-client` gives an administrator.
func DebianEtcdctl(ctx context.Context, log io.Writer) (string, error) {
	return debian{name: "etcdctl", packages: []string{"etcd-client"}, path: "usr/bin/etcdctl",
		versionFlag: "version"}.get(ctx, log)
}

// Nginx returns the path of a script that execs nginx, as Lighttpd does.
func Nginx(ctx context.Context, log io.Writer) (string, error) {
	return debian{name: "nginx", packages: []string{"nginx"}}.get(ctx, log)
}

// HAProxy returns the path of a script that execs HAProxy, as Lighttpd does.
func HAProxy(ctx context.Context, log io.Writer) (string, error) {
	return debian{name: "haproxy", packages: []string{"haproxy"}}.get(ctx, log)
}

// Prometheus returns the path of a script that execs Prometheus, as Lighttpd does.
func Prometheus(ctx context.Context, log io.Writer) (string, error) {
	return debian{name: "prometheus", packages: []string{"prometheus"}, path: "usr/bin/prometheus", versionFlag: "--version"}.get(ctx, log)
}

// Promtool returns the path of the promtool that comes with Prometheus.
func Promtool(ctx context.Context, log io.Writer) (string, error) {
	bin, err := Prometheus(ctx, log)
	return filepath.Join(filepath.Dir(bin), "root", "usr", "bin", "promtool"), err
}

// Containerd returns the path of a script that execs containerd, as Lighttpd does. The directory
// "root" beside it also has ctr, its shims, runc, CNI's plugins, and catatonit for pause
// containers.
func Containerd(ctx context.Context, log io.Writer) (string, error) {
	return debian{
		name: "containerd", packages: []string{"containerd", "runc", "containernetworking-plugins", "catatonit"},
		path: "usr/bin/containerd",
	}.get(ctx, log)
}

// Docker returns the path of a script that execs dockerd, as Lighttpd does. The directory "root"
// beside it also has the client, the units and what they run.
func Docker(ctx context.Context, log io.Writer) (string, error) {
	packages := []string{"docker.io", "containerd", "runc", "tini", "iptables"}
	return debian{name: "dockerd", packages: packages}.get(ctx, log)
}

// Keepalived returns the path of a script that execs keepalived, as Lighttpd does. The directory
// "root" beside it also has nft, ipmitool, OpenIPMI's simulator of a BMC, and the fence agents. Of
// those, the ones for IPMI run with the system's Python.
func Keepalived(ctx context.Context, log io.Writer) (string, error) {
	return debian{name: "keepalived", packages: []string{"keepalived", "nftables", "ipmitool", "openipmi",
		"fence-agents", "python3-pexpect", "python3-ptyprocess", "python3-pycurl"}}.get(ctx, log)
}

// tools are programs that a machine may lack, with their paths in Debian's packages and the flags
// that print their versions.
var tools = map[string]debian{
	"nft":     {name: "nft", packages: []string{"nftables"}},
	"ip":      {name: "ip", packages: []string{"iproute2"}, path: "bin/ip", versionFlag: "-V"},
	"strace":  {name: "strace", packages: []string{"strace"}, path: "usr/bin/strace", versionFlag: "-V"},
	"rpm":     {name: "rpm", packages: []string{"rpm", "rpm-common"}, path: "usr/bin/rpm", args: `--rcfile "$root/usr/lib/rpm/rpmrc"`, versionFlag: "--version"},
	"zsh":     {name: "zsh", packages: []string{"zsh", "zsh-common"}, path: "bin/zsh", versionFlag: "--version"},
	"fish":    {name: "fish", packages: []string{"fish", "fish-common"}, path: "usr/bin/fish", versionFlag: "--version"},
	"buildah": {name: "buildah", packages: []string{"buildah"}, path: "usr/bin/buildah", versionFlag: "-v"},

	"mkfs.ext4": {
		name: "mkfs.ext4", packages: []string{"e2fsprogs"}, path: "sbin/mkfs.ext4", versionFlag: "-V",
	},
	"mkfs.xfs": {
		name: "mkfs.xfs", packages: []string{"xfsprogs"}, path: "sbin/mkfs.xfs", versionFlag: "-V",
	},
}

// OnPath makes sure that this process and its children find these programs, which are keys of
// tools. Those that the machine lacks are unpacked from Debian packages, like Lighttpd, and
// appended to PATH.
func OnPath(ctx context.Context, log io.Writer, names ...string) error {
	for _, name := range names {
		if _, err := exec.LookPath(name); err == nil {
			continue
		}
		d, ok := tools[name]
		if !ok {
			return fmt.Errorf("no Debian package is known for %s", name)
		}
		bin, err := d.get(ctx, log)
		if err != nil {
			return err
		}
		if err := os.Setenv("PATH", os.Getenv("PATH")+string(os.PathListSeparator)+filepath.Dir(bin)); err != nil {
			return err
		}
	}
	return nil
}

// debian is a program in Debian packages.
type debian struct {
	name        string
	packages    []string
	args        string // always passed; $root is the directory of the unpacked packages
	path        string // within the packages; default usr/sbin/NAME
	versionFlag string // prints the version; default -v
}

func (d debian) file() string {
	if d.path != "" {
		return d.path
	}
	return "usr/sbin/" + d.name
}

// script runs the program from the directory "root" beside it. exec keeps the process ID.
const script = `#!/bin/sh
root=${0%%/*}/root
%sexec "$root/%s" %s "$@"
`

func (d debian) get(ctx context.Context, log io.Writer) (string, error) {
	fail := func(err error) (string, error) {
		return "", fmt.Errorf("unpack %s from Debian packages: %w", d.name, err)
	}
	release, err := os.ReadFile("/etc/os-release")
	if err != nil {
		return fail(err)
	}
	// The archive keeps one version of a package for a release, so the release is the pin.
	h := sha256.New()
	fmt.Fprintf(h, "%s %q %s %s\n%s", runtime.GOARCH, d.packages, d.args, script, release)
	cache, err := CacheDir(d.name)
	if err != nil {
		return fail(err)
	}
	dir := filepath.Join(cache, hex.EncodeToString(h.Sum(nil))[:12])
	bin := filepath.Join(dir, d.name)
	complete := func() bool {
		for _, f := range []string{bin, filepath.Join(dir, "root", d.file())} {
			if fi, err := os.Stat(f); err != nil || !fi.Mode().IsRegular() || fi.Size() == 0 {
				return false
			}
		}
		return true
	}
	if complete() {
		return bin, nil
	}
	if err := install(ctx, dir, d.name, log, complete, func(tmp string) error { return d.fill(ctx, tmp, dir, log) }); err != nil {
		return fail(err)
	}
	return bin, nil
}

// fill unpacks into tmp, which becomes dir.
func (d debian) fill(ctx context.Context, tmp, dir string, log io.Writer) error {
	fmt.Fprintf(log, "unpacking Debian's %s (once; kept in %s)\n", d.name, dir)
	debs := filepath.Join(tmp, "debs")
	if err := os.Mkdir(debs, 0o755); err != nil {
		return err
	}
	err := d.download(ctx, debs, nil)
	if err != nil && ctx.Err() == nil {
		// The machine's package lists are missing or stale. Private lists need no root.
		apt := filepath.Join(tmp, "apt")
		if err := os.MkdirAll(filepath.Join(apt, "lists", "partial"), 0o755); err != nil {
			return err
		}
		own := []string{"-o", "Dir::State::Lists=" + filepath.Join(apt, "lists"), "-o", "Dir::Cache=" + apt}
		fmt.Fprintln(log, "the package lists of this machine are missing or stale; downloading private ones")
		if _, uerr := command(ctx, debs, append([]string{"apt-get", "-q"}, append(own, "update")...)...); uerr != nil {
			return errors.Join(err, uerr)
		}
		if err = d.download(ctx, debs, own); err == nil {
			err = os.RemoveAll(apt)
		}
	}
	if err != nil {
		return err
	}
	files, err := filepath.Glob(filepath.Join(debs, "*.deb"))
	if err != nil {
		return err
	}
	root := filepath.Join(tmp, "root")
	for _, f := range files {
		if _, err := command(ctx, debs, "dpkg", "-x", f, root); err != nil {
			return err
		}
	}
	if err := os.RemoveAll(debs); err != nil {
		return err
	}
	libs := []string{}
	for _, pattern := range []string{"usr/lib/*-linux-*", "lib/*-linux-*"} {
		found, err := filepath.Glob(filepath.Join(root, pattern))
		if err != nil {
			return err
		}
		for _, f := range found {
			libs = append(libs, `"$root/`+strings.TrimPrefix(f, root+"/")+`"`)
		}
	}
	env := ""
	if len(libs) > 0 {
		env = "export LD_LIBRARY_PATH=" + strings.Join(libs, ":") + "\n"
	}
	bin := filepath.Join(tmp, d.name)
	if err := os.WriteFile(bin, fmt.Appendf(nil, script, env, d.file(), d.args), 0o755); err != nil {
		return err
	}
	versionFlag := d.versionFlag
	if versionFlag == "" {
		versionFlag = "-v"
	}
	out, err := command(ctx, tmp, bin, versionFlag)
	if err == nil {
		line, _, _ := strings.Cut(strings.TrimSpace(string(out)), "\n")
		fmt.Fprintln(log, line)
	}
	return err
}

// download fetches into debs the packages, and the libraries that they need and this machine lacks.
func (d debian) download(ctx context.Context, debs string, opts []string) error {
	get := slices.Clone(d.packages)
	for i := 0; i < len(get); i++ {
		out, err := command(ctx, debs, append(append([]string{"apt-cache"}, opts...), "depends", get[i])...)
		if err != nil {
			return err
		}
		for line := range strings.Lines(string(out)) {
			dep, ok := strings.CutPrefix(strings.TrimSpace(line), "Depends: ")
			if !ok || !strings.HasPrefix(dep, "lib") || strings.HasPrefix(dep, "libjs-") || slices.Contains(get, dep) {
				continue // libjs: for web pages
			}
			status, err := exec.CommandContext(ctx, "dpkg-query", "-W", "-f", "${db:Status-Status}", dep).Output()
			if err != nil || string(status) != "installed" { // an error: dpkg knows no such package
				get = append(get, dep)
			}
		}
	}
	_, err := command(ctx, debs, append(append([]string{"apt-get", "-q"}, opts...), append([]string{"download"}, get...)...)...)
	return err
}

// command runs a program in dir and returns its output. An error includes the output.
func command(ctx context.Context, dir string, argv ...string) ([]byte, error) {
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), "LC_ALL=C")
	out, err := cmd.CombinedOutput()
	if errors.Is(err, exec.ErrNotFound) {
		return nil, fmt.Errorf("%w; a Debian or a system derived from it is needed", err)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w\n%s", strings.Join(cmd.Args, " "), err, bytes.TrimSpace(out))
	}
	return out, nil
}
