package lab

import (
	"bufio"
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
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// Minors are the etcd release lines that twok is built and tested for.
var Minors = []string{"3.5", "3.6", "3.7"}

// Oldest are the newest release that twok refuses, followed by the oldest supported release of each
// line. They are pinned in testing/tools, like the newest ones.
var Oldest = []string{"3.5.19", "3.5.20", "3.6.0", "3.7.0"}

// errNoSource means that a tool has to be built, but twok's source, which pins it, was not found.
var errNoSource = errors.New("the source of twok was not found")

// Binaries are the programs of one etcd release.
type Binaries struct {
	Etcd    string // absolute path
	Version string // "3.6.16"
}

// Etcd returns the etcd of the release pinned for minor ("3.6", or one of [Oldest]) in
// testing/tools/etcd-MINOR, as [Tool.Get] does.
func Etcd(ctx context.Context, minor string, log io.Writer) (Binaries, error) {
	if !slices.Contains(Minors, minor) && !slices.Contains(Oldest, minor) {
		return Binaries{}, fmt.Errorf("etcd %q: no such release is pinned; choose one of %s", minor, strings.Join(Minors, ", "))
	}
	path, version, err := Tool{
		Name: "etcd", Module: "etcd-" + minor, Pins: "go.etcd.io/etcd/server/v3", Package: "go.etcd.io/etcd/server/v3", VersionArgs: "--version",
	}.Get(ctx, log)
	return Binaries{Etcd: path, Version: version}, err
}

// Root is the directory with twok's source: TWOK_ROOT, else the working
// directory or the nearest one above it whose go.mod says "module twok". The
// error is errNoSource.
func Root() (string, error) {
	if root := os.Getenv("TWOK_ROOT"); root != "" {
		if !isRoot(root) {
			return "", fmt.Errorf("%w: TWOK_ROOT=%s has no go.mod of module twok; set it to the checkout", errNoSource, root)
		}
		return filepath.Abs(root)
	}
	wd, err := os.Getwd()
	if err != nil {
		return "", fmt.Errorf("%w: %w; set TWOK_ROOT to the checkout", errNoSource, err)
	}
	for dir := wd; ; dir = filepath.Dir(dir) {
		if isRoot(dir) {
			return dir, nil
		}
		if dir == filepath.Dir(dir) {
			return "", fmt.Errorf("%w in %s or above; run this in a checkout or set TWOK_ROOT to one", errNoSource, wd)
		}
	}
}

func isRoot(dir string) bool {
	data, err := os.ReadFile(filepath.Join(dir, "go.mod"))
	return err == nil && bytes.HasPrefix(data, []byte("module twok\n"))
}

// Tool is a program that is built from a module of testing/tools, which pins its release.
type Tool struct {
	Name        string // of the program
	Module      string // the directory in testing/tools
	Pins        string // the required module whose version is the tool's
	Package     string // that is built; "tool" for all tools of the module, of which Name is one
	Ldflags     string // for the linker; the version is appended
	VersionArgs string // the arguments that make the program print its version; empty: it cannot
}

// locate returns the tool's version, its directory in the cache, and the module that pins it.
func (t Tool) locate(ctx context.Context) (version, dir, src string, err error) {
	root, err := Root()
	if err != nil {
		return "", "", "", fmt.Errorf("build %s: %w", t.Name, err)
	}
	src = filepath.Join(root, "testing", "tools", t.Module)
	version, key, err := t.cacheKey(ctx, src)
	if err != nil {
		return "", "", "", fmt.Errorf("build %s from %s: %w", t.Name, src, err)
	}
	cache, err := CacheDir(t.Name)
	if err != nil {
		return "", "", "", fmt.Errorf("build %s: %w", t.Name, err)
	}
	return version, filepath.Join(cache, key), src, nil
}

// Get returns the program's absolute path and its version. If the cache does not have it, Get
// builds it with the local Go toolchain and logs that. The cache is TWOK_CACHE, or else "twok" in
// the user's cache directory. After an error the cache is unchanged.
func (t Tool) Get(ctx context.Context, log io.Writer) (path, version string, err error) {
	version, dir, src, err := t.locate(ctx)
	if err != nil {
		return "", "", err
	}
	path = filepath.Join(dir, t.Name)
	if isProgram(path) {
		return path, version, nil
	}
	if os.Getenv("TWOK_TEST_PROGRAM") != "" {
		return "", "", fmt.Errorf("%s %s is not built, and while tests run nothing is compiled: an etcd beside a compiler misses its elections; "+
			"add it to what testing/tools/maketest builds, or leave this test out with -short", t.Name, version)
	}
	err = install(ctx, dir, t.Name+" "+version, log, func() bool { return isProgram(path) }, func(tmp string) error {
		return t.build(ctx, src, dir, tmp, version, log)
	})
	if err != nil {
		return "", "", fmt.Errorf("build %s %s: %w", t.Name, version, err)
	}
	return path, version, nil
}

// install fills a temporary directory and renames it to dir. A lock makes sure that this happens
// once, however many processes ask.
func install(ctx context.Context, dir, what string, log io.Writer, complete func() bool, fill func(tmp string) error) error {
	unlock, err := Lock(ctx, dir+".lock", func() { fmt.Fprintf(log, "%s: another process builds it, waiting\n", what) })
	if err != nil {
		return err
	}
	defer unlock()
	if complete() {
		return nil
	}
	// Remove what a killed build left. We hold the lock, so no other build uses it.
	left, err := filepath.Glob(dir + ".tmp-*")
	if err != nil {
		return err
	}
	for _, d := range left {
		if err := os.RemoveAll(d); err != nil {
			return err
		}
	}
	tmp, err := os.MkdirTemp(filepath.Dir(dir), filepath.Base(dir)+".tmp-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(tmp)
	if err := os.Chmod(tmp, 0o755); err != nil {
		return err
	}
	if err := fill(tmp); err != nil {
		return err
	}
	if _, err := os.Stat(dir); err == nil {
		// dir is incomplete: a file was removed. Move it into tmp, to be deleted below.
		if err := os.Rename(dir, filepath.Join(tmp, "incomplete")); err != nil {
			return err
		}
	}
	if err := os.Rename(tmp, dir); err != nil {
		return err
	}
	return os.RemoveAll(filepath.Join(dir, "incomplete"))
}

// cacheKey returns "<version>-<hash>". The hash covers every input of the build.
func (t Tool) cacheKey(ctx context.Context, src string) (version, key string, err error) {
	h := sha256.New()
	for _, name := range []string{"go.mod", "go.sum"} {
		data, err := os.ReadFile(filepath.Join(src, name))
		if err != nil {
			return "", "", err
		}
		fmt.Fprintf(h, "%s %d\n", name, len(data))
		h.Write(data)
		if name == "go.mod" {
			version = requiredVersion(data, t.Pins)
		}
	}
	if version == "" {
		return "", "", fmt.Errorf("go.mod does not require %s", t.Pins)
	}
	out, err := goCommand(ctx, src, "env", "GOVERSION", "GOOS", "GOARCH").Output()
	if err != nil {
		return "", "", fmt.Errorf("ask go for its version (is Go on the PATH?): %w", err)
	}
	h.Write(out)
	return version, version + "-" + hex.EncodeToString(h.Sum(nil))[:12], nil
}

func requiredVersion(gomod []byte, module string) string {
	sc := bufio.NewScanner(bytes.NewReader(gomod))
	for sc.Scan() {
		f := strings.Fields(strings.TrimPrefix(strings.TrimSpace(sc.Text()), "require "))
		if len(f) >= 2 && f[0] == module {
			return strings.TrimPrefix(f[1], "v")
		}
	}
	return ""
}

func isProgram(path string) bool {
	fi, err := os.Stat(path)
	return err == nil && fi.Mode().IsRegular() && fi.Size() > 0 && fi.Mode()&0o111 != 0
}

// build fills tmp, which becomes dir.
func (t Tool) build(ctx context.Context, src, dir, tmp, version string, log io.Writer) error {
	start := time.Now()
	fmt.Fprintf(log, "building %s %s (once; kept in %s)\n", t.Name, version, dir)
	path := filepath.Join(tmp, t.Name)
	output := path
	if t.Package == "tool" {
		output = tmp
	}
	args := []string{"build", "-v", "-mod=readonly", "-trimpath", "-buildvcs=false", "-o", output}
	if t.Ldflags != "" {
		args = append(args, "-ldflags="+t.Ldflags+version)
	}
	cmd := goCommand(ctx, src, append(args, t.Package)...)
	said := &progress{what: t.Name, log: log, begin: start, lastLogged: start}
	cmd.Stderr = said
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("%s: %w\n%s", strings.Join(cmd.Args, " "), err, bytes.TrimSpace(said.other))
	}
	fmt.Fprintf(log, "built %s %s in %.0f s\n", t.Name, version, time.Since(start).Seconds())
	if t.VersionArgs == "" {
		return nil
	}
	out, err := exec.CommandContext(ctx, path, strings.Fields(t.VersionArgs)...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("run %s %s: %w: %s", t.Name, t.VersionArgs, err, bytes.TrimSpace(out))
	}
	if !bytes.Contains(out, []byte(version)) {
		return fmt.Errorf("%s %s does not say that it is %s: %s", t.Name, t.VersionArgs, version, bytes.TrimSpace(out))
	}
	return nil
}

// progress reads the output of "go build -v", which is one package a line, and logs the number of
// packages every twenty seconds. It keeps all other lines, because they are errors.
type progress struct {
	what              string
	log               io.Writer
	begin, lastLogged time.Time
	packages          int
	rest, other       []byte
}

func (p *progress) Write(b []byte) (int, error) {
	p.rest = append(p.rest, b...)
	for {
		line, rest, ok := bytes.Cut(p.rest, []byte("\n"))
		if !ok {
			break
		}
		p.rest = rest
		if bytes.ContainsAny(line, " \t") {
			p.other = append(append(p.other, line...), '\n')
			continue
		}
		p.packages++
	}
	if time.Since(p.lastLogged) > 20*time.Second {
		p.lastLogged = time.Now()
		fmt.Fprintf(p.log, "building %s: %d packages in %.0f s\n", p.what, p.packages, time.Since(p.begin).Seconds())
	}
	return len(b), nil
}

// goCommand returns a go command for the tool module in dir. With GOTOOLCHAIN=local a toolchain
// that is too old fails instead of downloading another.
func goCommand(ctx context.Context, dir string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "go", args...)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), "GOTOOLCHAIN=local", "GOWORK=off", "GOFLAGS=", "CGO_ENABLED=0", "PWD="+dir)
	return cmd
}

// CacheDir makes and returns the cache's directory for name.
func CacheDir(name string) (string, error) {
	base := os.Getenv("TWOK_CACHE")
	if base == "" {
		user, err := os.UserCacheDir()
		if err != nil {
			return "", fmt.Errorf("find the user's cache directory: %w; set TWOK_CACHE to a writable directory", err)
		}
		base = filepath.Join(user, "twok")
	}
	base, err := filepath.Abs(base)
	if err != nil {
		return "", err
	}
	dir := filepath.Join(base, name)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return "", fmt.Errorf("make the cache directory: %w; set TWOK_CACHE to a writable directory", err)
	}
	return dir, nil
}

// Lock takes the exclusive flock of path, which it creates and leaves there.
func Lock(ctx context.Context, path string, waiting func()) (unlock func(), err error) {
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o644)
	if err != nil {
		return nil, fmt.Errorf("lock the cache: %w; set TWOK_CACHE to a writable directory", err)
	}
	for first := true; ; first = false {
		err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB)
		if err == nil {
			return func() { f.Close() }, nil
		}
		if !errors.Is(err, unix.EWOULDBLOCK) && !errors.Is(err, unix.EINTR) {
			f.Close()
			return nil, fmt.Errorf("lock %s: %w", path, err)
		}
		if first {
			waiting()
		}
		select {
		case <-ctx.Done():
			f.Close()
			return nil, fmt.Errorf("wait for %s: %w", path, ctx.Err())
		case <-time.After(100 * time.Millisecond):
		}
	}
}
