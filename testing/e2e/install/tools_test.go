package install

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"

	"twok/testing/lab"
)

// Releases for the downgrade: the last one, and one that has no hand-over and no packages.
const (
	lastRelease     = "73ea9f5"
	withoutHandOver = "8405b06"
)

// everything says that the whole table of routine actions runs, and not the gate's selection.
var everything = os.Getenv("TWOK_ROUTINE") == "full"

// buildTools fills the cache of tools with what the machines get.
func buildTools(ctx context.Context) error {
	_, etcdErr := lab.Etcd(ctx, "3.7", os.Stderr)
	_, ctlErr := lab.Etcdctl(ctx, "3.7", os.Stderr)
	_, utlErr := lab.Etcdutl(ctx, "3.7", os.Stderr)
	if err := errors.Join(etcdErr, ctlErr, utlErr); err != nil || !everything {
		return err
	}
	_, etcdErr = lab.Etcd(ctx, "3.6", os.Stderr)
	_, debErr := releasedPackage(ctx)
	_, programErr := releasedProgram(ctx)
	return errors.Join(etcdErr, debErr, programErr)
}

func releasedPackage(ctx context.Context) (string, error) {
	return buildRelease(ctx, lastRelease, "twok-"+lastRelease+".deb",
		"go run ./build/dist --arch "+runtime.GOARCH+` >/dev/null && mv dist/*.deb "$out"`)
}

func releasedProgram(ctx context.Context) (string, error) {
	return buildRelease(ctx, withoutHandOver, "twok-"+withoutHandOver,
		`go build -buildvcs=false -trimpath -o "$out" ./cmd/twok`)
}

// buildRelease returns a file of the cache of tools, which a script makes once from a commit.
func buildRelease(ctx context.Context, commit, name, script string) (string, error) {
	root, rootErr := lab.Root()
	cache, cacheErr := lab.CacheDir("released")
	if err := errors.Join(rootErr, cacheErr); err != nil {
		return "", err
	}
	path := filepath.Join(cache, name)
	unlock, err := lab.Lock(ctx, path+".lock", func() {})
	if err != nil {
		return "", err
	}
	defer unlock()
	if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
		return path, err
	}
	fmt.Fprintln(os.Stderr, "building", path)
	cmd := exec.CommandContext(ctx, "bash", "-euo", "pipefail", "-c", `source=$(mktemp -d)
		trap 'rm -rf "$source"' EXIT
		git archive "$1" | tar -x -C "$source"
		cd "$source"
		out=$2.tmp
		`+script+`
		mv "$out" "$2"`, "build", commit, path)
	cmd.Dir, cmd.Stderr = root, os.Stderr
	return path, cmd.Run()
}
