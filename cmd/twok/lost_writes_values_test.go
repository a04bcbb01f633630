package main

import (
	"os"
	"path/filepath"
	"testing"
)

func TestOutputWithValuesIsPrivate(t *testing.T) {
	for _, c := range []struct {
		o    lostWritesOptions
		mode os.FileMode
	}{{lostWritesOptions{script: true}, 0o600}, {lostWritesOptions{showValues: true}, 0o600}, {lostWritesOptions{}, 0o644}} {
		file, err := os.Create(filepath.Join(t.TempDir(), "out"))
		if err != nil {
			t.Fatal(err)
		}
		defer file.Close()
		if err := file.Chmod(0o644); err != nil {
			t.Fatal(err)
		}
		if err := c.o.guardValues(file); err != nil {
			t.Fatal(err)
		}
		if info, err := file.Stat(); err != nil || info.Mode().Perm() != c.mode {
			t.Errorf("%+v: %v, %v", c.o, info.Mode(), err)
		}
	}
}
