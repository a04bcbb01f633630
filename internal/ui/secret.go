package ui

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"twok/internal/textfile"

	"golang.org/x/sys/unix"
	"golang.org/x/term"
)

// IsTerminal says whether a person can be asked.
func IsTerminal(stdin io.Reader) bool {
	f, ok := stdin.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

const pastePrompt = "Paste the %s, which is not shown: "

// AskSecret reads what a person pastes, which a terminal does not show. From anything else it reads
// to the end. The text is decoded as that of a file is.
func AskSecret(ctx context.Context, stdin io.Reader, stderr io.Writer, name string,
	isWhole func(string) bool) (_ string, err error) {
	const limit = 1 << 16
	read := func() ([]byte, error) { return io.ReadAll(io.LimitReader(stdin, limit)) }
	if IsTerminal(stdin) {
		f := stdin.(*os.File)
		restore, hideErr := hideInput(int(f.Fd()))
		if hideErr != nil {
			return "", hideErr
		}
		defer func() { err = errors.Join(err, restore()) }()
		fmt.Fprintf(stderr, pastePrompt, name)
		defer fmt.Fprintln(stderr)
		read = func() ([]byte, error) { return readPaste(f, stderr, name, isWhole) }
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
		return textfile.Decode(text), nil
	case <-ctx.Done():
		return "", ctx.Err()
	}
}

// readPaste reads lines until the secret is whole, because a terminal or a mail program may have
// wrapped it. An empty line after its beginning gives up, unless it is a part of the paste.
// Nobody sees what is missing, so the whole secret may follow a part of it.
func readPaste(tty *os.File, stderr io.Writer, name string,
	isWhole func(string) bool) (text []byte, err error) {
	lines := bufio.NewReader(tty) // a terminal gives it one line at a time
	var lastPaste int             // where that begins in text
	for {
		line, err := lines.ReadBytes('\n')
		text = append(text, line...)
		sofar := textfile.Decode(text)
		switch {
		case err != nil || isWhole(sofar):
			return text, err
		case isWhole(textfile.Decode(text[lastPaste:])):
			return text[lastPaste:], nil
		case hasNextLine(tty):
		case len(textfile.Entries(sofar)) == 0:
			fmt.Fprintf(stderr, "\n"+pastePrompt, name)
		case lastPaste > 0 && len(bytes.TrimSpace(line)) == 0:
			return text, nil
		default:
			lastPaste = len(text)
			fmt.Fprintf(stderr, "\nThe %s is not complete. Paste all of it, or the rest: ", name)
		}
	}
}

// hasNextLine waits as long as the lines of one paste may be apart.
func hasNextLine(tty *os.File) bool {
	const milliseconds = 200
	ready, err := unix.Poll([]unix.PollFd{{Fd: int32(tty.Fd()), Events: unix.POLLIN}}, milliseconds)
	return ready > 0 && err == nil
}

// hideInput turns a terminal's echo off. term.ReadPassword would not end at Ctrl-D.
func hideInput(fd int) (restore func() error, err error) {
	shown, err := unix.IoctlGetTermios(fd, unix.TCGETS)
	if err != nil {
		return nil, err
	}
	hidden := *shown
	hidden.Lflag &^= unix.ECHO
	hidden.Cc[unix.VSUSP] = 0 // no Ctrl-Z, after which the shell would turn the echo on again
	// TCSETSF drops the rest of a paste with several lines, which would reach the shell's history.
	restore = func() error { return unix.IoctlSetTermios(fd, unix.TCSETSF, shown) }
	return restore, unix.IoctlSetTermios(fd, unix.TCSETS, &hidden)
}
