package lab

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
)

// ReleasedPackage returns the .deb of a commit, for this machine's processor.
func ReleasedPackage(ctx context.Context, commit string) (string, error) {
	return buildRelease(ctx, commit, "twok-"+commit+".deb",
		"go run ./build/dist --arch "+runtime.GOARCH+` >/dev/null && mv dist/*.deb "$out"`)
}

// ReleasedProgram returns the twok of a commit.
func ReleasedProgram(ctx context.Context, commit string) (string, error) {
	return buildRelease(ctx, commit, "twok-"+commit,
		`go build -buildvcs=false -trimpath -o "$out" ./cmd/twok`)
}

// buildRelease returns a file of the cache of tools, which a script makes once from a commit.
func buildRelease(ctx context.Context, commit, name, script string) (string, error) {
	root, rootErr := Root()
	cache, cacheErr := CacheDir("released")
	if err := errors.Join(rootErr, cacheErr); err != nil {
		return "", err
	}
	path := filepath.Join(cache, name)
	unlock, err := Lock(ctx, path+".lock", func() {})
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
