package ui

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
)

// Confirm asks the user to type the name want in order to do action, and fails unless they do.
func Confirm(ctx context.Context, stdin io.Reader, stderr io.Writer, want, action string) error {
	lines := bufio.NewReader(stdin)
	if IsTerminal(stdin) {
		skipEarlyEnters(stdin.(*os.File), lines)
	}
	fmt.Fprintf(stderr, "Type %s to %s: ", Printable(want), action)
	typed := make(chan string, 1)
	go func() {
		line, _ := lines.ReadString('\n') // what came before an error counts
		typed <- strings.TrimSpace(line)
	}()
	line := ""
	select {
	case line = <-typed:
	case <-ctx.Done():
		fmt.Fprintln(stderr)
		return errors.New("interrupted; nothing was changed")
	}
	if line == "" {
		fmt.Fprintln(stderr)
	}
	if line != want {
		return fmt.Errorf("not confirmed: %q is not %q; nothing was changed", line, want)
	}
	return nil
}

// skipEarlyEnters drops the empty lines that were typed before the question. An early answer stays.
func skipEarlyEnters(tty *os.File, lines *bufio.Reader) {
	for hasNextLine(tty) {
		if next, err := lines.Peek(1); err != nil || next[0] != '\n' {
			return
		}
		lines.Reset(tty) // a terminal has given it only that line
	}
}
