package lossnote

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestTheSameDataRaiseOneNote(t *testing.T) {
	dir := t.TempDir()
	write := func(id uint64, wantOpen int) {
		t.Helper()
		if err := Write(dir, id); err != nil {
			t.Fatal(err)
		}
		if notes, err := List(dir); err != nil || len(notes) != wantOpen {
			t.Fatalf("%+v, %v", notes, err)
		}
	}
	write(1, 1)
	write(1, 1)
	if ended, err := Acknowledge(filepath.Join(dir, asidePrefix+"other")); err == nil || len(ended) != 0 {
		t.Fatalf("by the directory of other data: %+v, %v", ended, err)
	}
	if ended, err := Acknowledge(dir); err != nil || len(ended) != 1 {
		t.Fatalf("%+v, %v", ended, err)
	}
	write(1, 0)
	// Another cluster is founded under that ID, an hour after the note.
	note, then := filepath.Join(dir, prefix+"0000000000000001"+acknowledged), time.Now().Add(-time.Hour)
	if err := errors.Join(os.Chtimes(note, then, then), os.MkdirAll(filepath.Join(dir, "member", "snap"), 0o700)); err != nil {
		t.Fatal(err)
	}
	write(1, 1)
	write(2, 2)
	if _, err := Acknowledge(filepath.Join(dir, "mistyped")); err == nil {
		t.Error("a directory that does not exist is acknowledged")
	}
}
