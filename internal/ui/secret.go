package ui

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"golang.org/x/sys/unix"
	"golang.org/x/term"
)

// AskSecret reads a line that a terminal does not show. From anything else it reads to the end.
func AskSecret(ctx context.Context, stdin io.Reader, stderr io.Writer, name string,
) (string, error) {
	const limit = 1 << 16
	read := func() ([]byte, error) { return io.ReadAll(io.LimitReader(stdin, limit)) }
	restore := func() error { return nil }
	if f, ok := stdin.(*os.File); ok && term.IsTerminal(int(f.Fd())) {
		state, err := term.GetState(int(f.Fd()))
		if err != nil {
			return "", err
		}
		fmt.Fprintf(stderr, "Paste the %s, which is not shown: ", name)
		defer fmt.Fprintln(stderr)
		read = func() ([]byte, error) {
			line, err := term.ReadPassword(int(f.Fd()))
			// The rest of a paste with several lines would reach the shell and its history.
			return line, errors.Join(err, unix.IoctlSetInt(int(f.Fd()), unix.TCFLSH, unix.TCIFLUSH))
		}
		restore = func() error { return term.Restore(int(f.Fd()), state) }
	}
	var text []byte
	done := make(chan error, 1)
	go func() {
		var err error
		text, err = read()
		done <- err
	}()
	select {
	case err := <-done:
		if err != nil && !errors.Is(err, io.EOF) {
			return "", fmt.Errorf("read the %s: %w", name, err)
		}
		return string(text), nil
	case <-ctx.Done():
		return "", errors.Join(ctx.Err(), restore())
	}
}
