package process

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"twok/testing/lab"
)

// actAsEtcd gives its user as its version, and accepts no flag as root.
func actAsEtcd() {
	fmt.Printf("etcd Version: 3.7.%d\n", os.Geteuid())
	if len(os.Args) > 2 && os.Geteuid() == 0 {
		os.Exit(1)
	}
	os.Exit(0)
}

// A container's etcd is reached through /proc, and may be private to its owner.
func TestEtcdIsNotAskedAsRoot(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root has privileges to give up")
	}
	program := filepath.Join(t.TempDir(), "etcd")
	content, err := os.ReadFile("/proc/self/exe")
	if err := errors.Join(err, os.WriteFile(program, content, 0o700)); err != nil {
		t.Fatal(err)
	}
	for _, exe := range []string{exeOf(os.Getpid()), rootOf(os.Getpid()) + program} {
		var v versions
		if got, err := v.of(t.Context(), exe); got != "3.7.65534" {
			t.Errorf("%s: version %q, %v", exe, got, err)
		}
		if err := v.acceptsArgs(t.Context(), exe, []string{"--name=a"}); err != nil {
			t.Errorf("%s: %v", exe, err)
		}
	}
}

func TestBuiltVersion(t *testing.T) {
	lab.EachVersion(t, func(t *testing.T, minor string) {
		said, err := askVersion(t.Context(), lab.Binary(t, minor))
		built, buildErr := builtVersion(lab.Binary(t, minor))
		if err := errors.Join(err, buildErr); err != nil || built != said ||
			!strings.HasPrefix(said, minor) {
			t.Errorf("it says %q, and was built as %q: %v", said, built, err)
		}
	})
	// This program contains etcd's client, as k3s does.
	for _, other := range []string{"/proc/self/exe", "/bin/sh"} {
		if v, err := builtVersion(other); err == nil {
			t.Errorf("%s is etcd %s", other, v)
		}
	}
}
