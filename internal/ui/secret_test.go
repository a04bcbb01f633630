package ui

import (
	"context"
	"fmt"
	"os"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// typist answers the prompt at the other end of a terminal.
type typist struct {
	keyboard *os.File
	keys     string
}

func (w *typist) Write(prompt []byte) (int, error) {
	_, err := w.keyboard.WriteString(w.keys)
	w.keys = ""
	return len(prompt), err
}

func TestSecretAtATerminal(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	for keys, want := range map[string]string{"one\nrest\n": "one\n", "\x04": ""} {
		keyboard, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
		must(err)
		defer keyboard.Close()
		must(unix.IoctlSetPointerInt(int(keyboard.Fd()), unix.TIOCSPTLCK, 0))
		number, err := unix.IoctlGetInt(int(keyboard.Fd()), unix.TIOCGPTN)
		must(err)
		tty, err := os.OpenFile(fmt.Sprint("/dev/pts/", number), os.O_RDWR|unix.O_NOCTTY, 0)
		must(err)
		defer tty.Close()

		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		got, err := AskSecret(ctx, tty, &typist{keyboard, keys}, "token")
		must(err)
		state, err := unix.IoctlGetTermios(int(tty.Fd()), unix.TCGETS)
		must(err)
		left, err := unix.IoctlGetInt(int(tty.Fd()), unix.TIOCINQ)
		must(err)
		if got != want || left != 0 || state.Lflag&unix.ECHO == 0 {
			t.Errorf("%q gives %q, leaves %d bytes, and the flags %x", keys, got, left, state.Lflag)
		}
	}
}
