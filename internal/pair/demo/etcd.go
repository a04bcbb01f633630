package demo

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// ErrNoEtcd means that the program is not there, or not of the release line that was asked for.
var ErrNoEtcd = errors.New("no etcd for the demo")

// Etcd is a program and what it says of its version.
type Etcd struct{ Path, Version string }

var etcdVersion = regexp.MustCompile(`etcd Version: (\S+)`)

// EtcdAt finds a program by its path or in PATH. It must be of the line ("3.6"), if one is given.
func EtcdAt(ctx context.Context, program, line string) (Etcd, error) {
	path, err := exec.LookPath(program)
	if err == nil {
		path, err = filepath.Abs(path) // the agents may run in another directory
	}
	if err != nil {
		return Etcd{}, fmt.Errorf("%w: %w", ErrNoEtcd, err)
	}
	cmd := exec.CommandContext(ctx, path, "--version")
	cmd.Env = environment(false)
	out, err := cmd.Output()
	if err != nil {
		return Etcd{}, fmt.Errorf("%w: %s --version: %w", ErrNoEtcd, path, cmp.Or(ctx.Err(), err))
	}
	m := etcdVersion.FindSubmatch(out)
	if m == nil {
		return Etcd{}, fmt.Errorf("%w: %s --version printed %.60q", ErrNoEtcd, path, out)
	}
	if line != "" && !strings.HasPrefix(string(m[1]), line+".") {
		return Etcd{}, fmt.Errorf("%w: %s is etcd %s, not %s", ErrNoEtcd, path, m[1], line)
	}
	return Etcd{path, string(m[1])}, nil
}

// FindEtcd finds an etcd of a release line: in PATH, else in the cache of tools that a checkout
// fills. Else, in a checkout, it builds the pinned one and says so on log.
func FindEtcd(ctx context.Context, line string, log io.Writer) (Etcd, error) {
	cache := os.Getenv("TWOK_CACHE")
	if user, err := os.UserCacheDir(); cache == "" && err == nil {
		cache = filepath.Join(user, "twok")
	}
	var built []string
	if cache != "" {
		built, _ = filepath.Glob(filepath.Join(cache, "etcd", line+".*", "etcd")) // or none
	}
	slices.SortFunc(built, func(a, b string) int { // the newest first: 3.6.16 before 3.6.9
		return cmp.Or(len(b)-len(a), strings.Compare(b, a))
	})
	for _, program := range append([]string{"etcd", "etcd-" + line}, built...) {
		if etcd, err := EtcdAt(ctx, program, line); err == nil {
			return etcd, nil
		}
	}
	cmd := exec.CommandContext(ctx, "go", "run", "./testing/tools/build", "etcd", line)
	cmd.Dir = checkout()
	cmd.Stderr = log
	if cmd.Dir == "" {
		return Etcd{}, fmt.Errorf("%w: PATH has no etcd %s, and this is not a twok checkout",
			ErrNoEtcd, line)
	}
	path, err := cmd.Output()
	if err != nil {
		return Etcd{}, fmt.Errorf("build etcd %s in %s: %w", line, cmd.Dir, cmp.Or(ctx.Err(), err))
	}
	return EtcdAt(ctx, string(bytes.TrimSpace(path)), line)
}

// checkout is twok's source: TWOK_ROOT, the working directory, or one above. Empty: there is none.
func checkout() string {
	dir, err := filepath.Abs(os.Getenv("TWOK_ROOT"))
	for ; err == nil && dir != "/"; dir = filepath.Dir(dir) {
		mod, err := os.ReadFile(filepath.Join(dir, "go.mod"))
		if err == nil && bytes.HasPrefix(mod, []byte("module twok\n")) {
			return dir
		}
	}
	return ""
}
