package lab

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"strings"
	"testing"
	"time"
)

// Shell is root's bash on a machine of a test. It ends at the first command that fails.
type Shell struct {
	Name string // of the machine
	// Timeout ends a command that hangs. Zero means WaitTimeout.
	Timeout time.Duration

	t testing.TB
	// execute returns the output and the exit code. An error means that the shell was not reached.
	execute func(commands string, input io.Reader, limit time.Duration) ([]byte, int, error)
}

// Try runs commands, and returns all that they print and their exit code.
func (s *Shell) Try(commands string) (string, int) {
	s.t.Helper()
	return s.try(commands, nil)
}

func (s *Shell) try(commands string, input io.Reader) (string, int) {
	s.t.Helper()
	out, code, err := s.execute(commands, input, cmp.Or(s.Timeout, WaitTimeout))
	if err != nil {
		s.t.Fatalf("%s: %s: %v", s.Name, commands, err)
	}
	return string(out), code
}

// Run is Try for commands that must succeed.
func (s *Shell) Run(commands string) string {
	s.t.Helper()
	out, code := s.Try(commands)
	if code != 0 {
		s.t.Fatalf("%s: %s: exit %d:\n%s", s.Name, commands, code, out)
	}
	return out
}

// Says runs commands, and expects an exit code and these texts in what they print.
func (s *Shell) Says(commands string, code int, texts ...string) string {
	s.t.Helper()
	out, got := s.Try(commands)
	s.t.Logf("%s# %s\n%s", s.Name, commands, out)
	if got != code {
		s.t.Fatalf("exit %d, want %d", got, code)
	}
	for _, text := range texts {
		if !strings.Contains(out, text) {
			s.t.Errorf("that lacks %q", text)
		}
	}
	return out
}

// Eventually repeats commands until they succeed.
func (s *Shell) Eventually(commands string) (out string) {
	s.t.Helper()
	err := Retry(Context(s.t), s.Name+": "+commands, func(context.Context) error {
		var code int
		if out, code = s.Try(commands); code != 0 {
			time.Sleep(time.Second)
			return fmt.Errorf("exit %d: %s", code, out)
		}
		return nil
	})
	if err != nil {
		s.t.Fatal(err)
	}
	return out
}

// Put writes a file of the machine, and the directories above it.
func (s *Shell) Put(path string, data []byte, mode os.FileMode) {
	s.t.Helper()
	command := fmt.Sprintf("install -D -m %o /dev/stdin %q", mode, path)
	if out, code := s.try(command, bytes.NewReader(data)); code != 0 {
		s.t.Fatalf("%s: write %s: exit %d: %s", s.Name, path, code, out)
	}
}

// Copy is Put with the content of a file of the real system.
func (s *Shell) Copy(path, source string, mode os.FileMode) {
	s.t.Helper()
	data, err := os.ReadFile(source)
	if err != nil {
		s.t.Fatal(err)
	}
	s.Put(path, data, mode)
}
