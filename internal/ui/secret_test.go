package ui

import (
	"context"
	"fmt"
	"os"
	"strings"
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
	keys, later, _ := strings.Cut(w.keys, "|") // those for the next prompt
	_, err := w.keyboard.WriteString(keys)
	w.keys = later
	return len(prompt), err
}

func mustIn(t *testing.T) func(error) {
	return func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
}

func openTerminal(t *testing.T) (keyboard, tty *os.File) {
	must := mustIn(t)
	keyboard, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	must(err)
	t.Cleanup(func() { keyboard.Close() })
	must(unix.IoctlSetPointerInt(int(keyboard.Fd()), unix.TIOCSPTLCK, 0))
	number, err := unix.IoctlGetInt(int(keyboard.Fd()), unix.TIOCGPTN)
	must(err)
	tty, err = os.OpenFile(fmt.Sprint("/dev/pts/", number), os.O_RDWR|unix.O_NOCTTY, 0)
	must(err)
	t.Cleanup(func() { tty.Close() })
	return keyboard, tty
}

func TestEnterBeforeAQuestionIsNoAnswer(t *testing.T) {
	for _, c := range []struct {
		before, after string
		confirmed     bool
	}{{"\n\n", "yes\n", true}, {"\nyes\n", "", true}, {"\n", "\nyes\n", false}, {"no\n", "yes\n", false}} {
		keyboard, tty := openTerminal(t)
		_, err := keyboard.WriteString(c.before)
		mustIn(t)(err)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		err = Confirm(ctx, tty, &typist{keyboard, c.after}, "yes", "go on")
		cancel()
		if (err == nil) != c.confirmed {
			t.Errorf("%q before the question, and %q after it: %v", c.before, c.after, err)
		}
	}
}

func TestSecretAtATerminal(t *testing.T) {
	must := mustIn(t)
	for keys, want := range map[string]string{"one\nrest\n": "one\n", "\x04": "", "\n# a\no\n\nne\n": "\n# a\no\n\nne\n",
		"o\nne|\n": "o\nne\n", "wrong\n|\n": "wrong\n\n", "\ufeffone\n": "one\n",
		"\n|\n|one\n": "\n\none\n", "on\n|o\nne\n": "o\nne\n", "o\x1ane\n|\n": "o\x1ane\n\n"} {
		keyboard, tty := openTerminal(t)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		got, err := AskSecret(ctx, tty, &typist{keyboard, keys}, "token",
			func(text string) bool {
				return strings.TrimPrefix(strings.Join(strings.Fields(text), ""), "#a") == "one"
			})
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
