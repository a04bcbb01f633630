package lab

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// Kubernetes comes from the directory that its variable names. An error says what to install.
func TestPrebuilt(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("TWOK_CACHE", t.TempDir())
	t.Setenv("PATH", t.TempDir())
	refused := func(value string, words ...string) {
		t.Helper()
		t.Setenv("TWOK_KUBERNETES_DIR", value)
		path, err := Kubectl(t.Context(), io.Discard)
		for _, w := range words {
			if err == nil || !strings.Contains(err.Error(), w) {
				t.Errorf("%q: %q, %v; want an error with %q", value, path, err, w)
			}
		}
	}
	add := func(name string) {
		t.Helper()
		text := []byte("#!/bin/sh\necho Kubernetes v1.36.0-rc.1\n")
		if err := os.WriteFile(filepath.Join(dir, name), text, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	t.Setenv("TWOK_KUBERNETES_RELEASE", "1.2")
	refused("", "choose 1.37, 1.36 or packaged")
	t.Setenv("TWOK_KUBERNETES_RELEASE", "packaged")
	refused("", "install micromamba", "set TWOK_KUBERNETES_DIR", "kubelet")
	refused("bin", "absolute path")
	for _, name := range packagedKubernetes.programs[1:] {
		add(name)
	}
	refused(dir, "lacks kube-apiserver;")
	add("kube-apiserver")
	if path, err := Kubectl(t.Context(), io.Discard); err != nil || path != filepath.Join(dir, "kubectl") {
		t.Errorf("%q, %v", path, err)
	}
	version, minor, err := KubernetesVersion(t.Context(), io.Discard)
	if err != nil || version != "v1.36.0-rc.1" || minor != 36 {
		t.Errorf("%q, %d, %v", version, minor, err)
	}
}
