package compat

import (
	"bytes"
	"errors"
	"flag"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"twok/testing/lab"
)

var record = flag.String("record", "", "write testdata for this released `commit`")

func must[T any](v T, err error) func(testing.TB) T {
	return func(t testing.TB) T {
		t.Helper()
		check(t, err)
		return v
	}
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func write(t testing.TB, path string, data []byte) {
	t.Helper()
	check(t, os.MkdirAll(filepath.Dir(path), 0o755))
	check(t, os.WriteFile(path, data, 0o644))
}

// find is a glob that must match.
func find(t testing.TB, pattern ...string) []string {
	t.Helper()
	found := must(filepath.Glob(filepath.Join(pattern...)))(t)
	if len(found) == 0 {
		t.Fatalf("there is no %s", filepath.Join(pattern...))
	}
	return found
}

// released is the commit whose API, commands and outputs must keep working: 0.5.0.
const released = "7f37167"

var releasedDir = filepath.Join("testdata", released)

// eachRelease runs f in a subtest for each released commit, with its directory in testdata.
// What an older one has stored may still be on a machine that runs the released one.
func eachRelease(t *testing.T, f func(t *testing.T, commit, dir string)) {
	for _, dir := range find(t, "testdata", "*") {
		commit := filepath.Base(dir)
		t.Run(commit, func(t *testing.T) { f(t, commit, dir) })
	}
}

// output runs a program that must succeed.
func output(t testing.TB, dir string, argv ...string) []byte {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), argv[0], argv[1:]...)
	var said bytes.Buffer
	cmd.Dir, cmd.Env, cmd.Stderr = dir, cleanEnv(), &said
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v: %s", strings.Join(argv, " "), err, &said)
	}
	return out
}

// cleanEnv is the environment without the settings of a real pair.
func cleanEnv(more ...string) []string {
	env := []string{"TWOK_SETTINGS_FILE=" + os.DevNull}
	for _, v := range os.Environ() {
		if !strings.HasPrefix(v, "TWOK_") || strings.HasPrefix(v, "TWOK_CACHE=") {
			env = append(env, v)
		}
	}
	return append(env, more...)
}

// checkout is the root of today's source. go test does not see what a compiler reads, and would
// repeat a cached result after the source has changed. Therefore this reads the source, too.
func checkout(t *testing.T) string {
	root := must(lab.Root())(t)
	declaredStructs(t, root)
	must(os.ReadFile(filepath.Join(root, "go.mod")))(t)
	return root
}

// sourceOf unpacks a commit from git's history.
func sourceOf(t *testing.T, commit string) string {
	t.Helper()
	root, dir := must(lab.Root())(t), t.TempDir()
	if exec.Command("git", "-C", root, "cat-file", "-e", commit+"^{commit}").Run() != nil {
		t.Fatalf("git does not have the commit %s in %s; in a shallow clone, run git fetch --unshallow",
			commit, root)
	}
	archive := filepath.Join(t.TempDir(), "source.tar")
	output(t, root, "git", "archive", "-o", archive, commit)
	output(t, dir, "tar", "-xf", archive)
	return dir
}

// programOf is the program of a commit, which is built once into the cache of tools.
func programOf(t *testing.T, commit string) string {
	t.Helper()
	path := filepath.Join(must(lab.CacheDir("released"))(t), "twok-"+commit)
	unlock := must(lab.Lock(t.Context(), path+".lock", func() {}))(t)
	defer unlock()
	if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
		t.Logf("building %s", path)
		output(t, sourceOf(t, commit), "go", "build", "-buildvcs=false", "-trimpath", "-o", path+".tmp",
			"./cmd/twok")
		check(t, os.Rename(path+".tmp", path))
	}
	return path
}

// TestRecord adds a release to testdata. Facts that are there already stay.
func TestRecord(t *testing.T) {
	if *record == "" {
		t.Skip("-record COMMIT runs this")
	}
	commit := strings.TrimSpace(string(output(t, "", "git", "rev-parse", "--short=7", *record)))
	source, dir := sourceOf(t, commit), filepath.Join("testdata", commit)
	t.Run("api", func(t *testing.T) { recordAPI(t, source, filepath.Join(dir, "api")) })
	t.Run("program", func(t *testing.T) { recordProgram(t, programOf(t, commit), source, dir) })
	t.Run("watcher", func(t *testing.T) {
		if offered(t, programOf(t, commit), source)[watcherFact] {
			recordWatcher(t, source, filepath.Join(dir, "stored", "watcher"))
		}
	})
}

func recordProgram(t *testing.T, twok, source, dir string) {
	s := offered(t, twok, source)
	takeTour(t, twok, s, filepath.Join(dir, "stored"))
	recordSettings(t, twok, s, filepath.Join(dir, "stored", "settings"))
	if s["command twok kubeadm"] {
		tourKubeadm(t, twok, s, filepath.Join(dir, "stored", "kubeadm"))
		recordDigests(t, twok, filepath.Join(dir, "stored", "digest")) // they came with kubeadm
	}
	if s[joinFact] {
		recordJoinToken(t, twok, filepath.Join(dir, "stored", "join"))
	}
	if _, err := os.Stat(filepath.Join(dir, surfaceFile)); err == nil {
		maps.Copy(s, readSurface(t, dir))
	}
	writeSurface(t, dir, s)
}
