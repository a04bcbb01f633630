package lab

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"
)

// toyTool is a checkout with one tool, which needs no network to build, and an empty cache.
func toyTool(t *testing.T) (Tool, string) {
	t.Helper()
	root, cache := t.TempDir(), filepath.Join(t.TempDir(), "cache")
	for name, text := range map[string]string{
		"go.mod":                            "module twok\n",
		"testing/tools/toy/go.mod":          "module toy.invalid/tool\n\ngo 1.24\n\nrequire toy.invalid/toy v1.2.3\n\nreplace toy.invalid/toy => ./toy\n",
		"testing/tools/toy/go.sum":          "",
		"testing/tools/toy/toy/go.mod":      "module toy.invalid/toy\n\ngo 1.24\n",
		"testing/tools/toy/toy/cmd/main.go": "package main\n\nfunc main() { println(\"toy 1.2.3\") }\n",
	} {
		path := filepath.Join(root, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	t.Setenv("TWOK_TEST_PROGRAM", "") // a toy may be built beside other tests
	t.Setenv("TWOK_ROOT", root)
	t.Setenv("TWOK_CACHE", cache)
	return Tool{Name: "toy", Module: "toy", Pins: "toy.invalid/toy", Package: "toy.invalid/toy/cmd", VersionArgs: "-v"}, cache
}

// Concurrent callers build a tool once. It is built again only if it is incomplete.
func TestToolIsBuiltOnce(t *testing.T) {
	toy, cache := toyTool(t)
	var mu sync.Mutex
	built := 0
	get := func() string {
		var log bytes.Buffer
		path, version, err := toy.Get(t.Context(), &log)
		if err != nil || version != "1.2.3" || !isProgram(path) {
			t.Errorf("version %q, %q, %v", version, path, err)
		}
		mu.Lock()
		defer mu.Unlock()
		built += strings.Count(log.String(), "built toy ")
		return path
	}
	var wg sync.WaitGroup
	for range 4 {
		wg.Go(func() { get() })
	}
	wg.Wait()
	if built != 1 {
		t.Fatalf("built %d times", built)
	}
	// What a killed build leaves, and a directory that lacks the program.
	path := get()
	if err := os.Mkdir(filepath.Dir(path)+".tmp-1", 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.Truncate(path, 0); err != nil {
		t.Fatal(err)
	}
	get()
	if built != 2 {
		t.Errorf("an incomplete directory: built %d times", built)
	}
	names, err := filepath.Glob(filepath.Join(cache, "toy", "*"))
	if err != nil || len(names) != 2 { // the directory and its lock
		t.Errorf("the cache holds %q, %v", names, err)
	}
}

// Errors name the operation and the remedy, and leave no partial tool in the cache.
func TestToolErrors(t *testing.T) {
	toy, cache := toyTool(t)
	get := func(ctx context.Context) error {
		path, _, err := toy.Get(ctx, &bytes.Buffer{})
		if err == nil || path != "" {
			t.Errorf("no error, %q", path)
		}
		return err
	}
	good := toy.Package
	toy.Package = "toy.invalid/toy/none"
	if err := get(t.Context()); err == nil || !strings.Contains(err.Error(), "go build") {
		t.Errorf("a package that does not exist: %v", err)
	}
	if left, _ := filepath.Glob(filepath.Join(cache, "toy", "*.tmp-*")); len(left) > 0 {
		t.Errorf("left behind: %q", left)
	}
	toy.Package = good
	main := filepath.Join(os.Getenv("TWOK_ROOT"), "testing", "tools", "toy", "toy", "cmd", "main.go")
	source, err := os.ReadFile(main)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(main, []byte("package main\n\nfunc main() { println(nothing) }\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	if err := get(t.Context()); err == nil || !strings.Contains(err.Error(), "undefined: nothing") {
		t.Errorf("a program that does not compile: %v", err)
	}
	if err := os.WriteFile(main, source, 0o644); err != nil {
		t.Fatal(err)
	}
	toy.Pins = "other.invalid/toy"
	if err := get(t.Context()); err == nil || !strings.Contains(err.Error(), "does not require") {
		t.Errorf("a pin that is missing: %v", err)
	}
	toy.Pins = "toy.invalid/toy"

	_, key, err := toy.cacheKey(t.Context(), filepath.Join(os.Getenv("TWOK_ROOT"), "testing", "tools", "toy"))
	if err != nil {
		t.Fatal(err)
	}
	unlock, err := Lock(t.Context(), filepath.Join(cache, "toy", key)+".lock", func() {})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
	defer cancel()
	if err := get(ctx); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("another one builds: %v", err)
	}
	unlock()

	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, nil, 0o644); err != nil {
		t.Fatal(err)
	}
	t.Setenv("TWOK_CACHE", file)
	if err := get(t.Context()); err == nil || !strings.Contains(err.Error(), "set TWOK_CACHE") {
		t.Errorf("a cache that cannot be written: %v", err)
	}
	t.Setenv("TWOK_CACHE", "")
	t.Setenv("XDG_CACHE_HOME", "")
	t.Setenv("GOCACHE", filepath.Join(t.TempDir(), "go"))
	t.Setenv("GOPATH", t.TempDir())
	t.Setenv("HOME", "")
	if err := get(t.Context()); err == nil || !strings.Contains(err.Error(), "set TWOK_CACHE") {
		t.Errorf("no home: %v", err)
	}
	t.Setenv("TWOK_ROOT", t.TempDir())
	if err := get(t.Context()); !errors.Is(err, errNoSource) {
		t.Errorf("a root that is none: %v", err)
	}
}

// TestRoot finds the checkout from below.
func TestRoot(t *testing.T) {
	t.Setenv("TWOK_ROOT", "")
	root, err := Root()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(filepath.Join(root, "testing", "lab", "build_test.go")); err != nil {
		t.Error(err)
	}
	t.Chdir(t.TempDir())
	if dir, err := Root(); !errors.Is(err, errNoSource) {
		t.Errorf("outside a checkout: %q, %v", dir, err)
	}
}
