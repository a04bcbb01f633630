package ui

import (
	"bufio"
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
) (_ string, err error) {
	const limit = 1 << 16
	read := func() ([]byte, error) { return io.ReadAll(io.LimitReader(stdin, limit)) }
	if f, ok := stdin.(*os.File); ok && term.IsTerminal(int(f.Fd())) {
		restore, hideErr := hideInput(int(f.Fd()))
		if hideErr != nil {
			return "", hideErr
		}
		defer func() { err = errors.Join(err, restore()) }()
		fmt.Fprintf(stderr, "Paste the %s, which is not shown: ", name)
		defer fmt.Fprintln(stderr)
		read = func() ([]byte, error) { return bufio.NewReader(f).ReadBytes('\n') }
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
		return "", ctx.Err()
	}
}

// hideInput turns a terminal's echo off. term.ReadPassword would not end at Ctrl-D.
func hideInput(fd int) (restore func() error, err error) {
	shown, err := unix.IoctlGetTermios(fd, unix.TCGETS)
	if err != nil {
		return nil, err
	}
	hidden := *shown
	hidden.Lflag &^= unix.ECHO
	// TCSETSF drops the rest of a paste with several lines, which would reach the shell's history.
	restore = func() error { return unix.IoctlSetTermios(fd, unix.TCSETSF, shown) }
	return restore, unix.IoctlSetTermios(fd, unix.TCSETS, &hidden)
}
