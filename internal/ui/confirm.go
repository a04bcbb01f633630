package ui

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"strings"
)

// Confirm asks the user to type the name want in order to do action, and fails unless they do.
func Confirm(ctx context.Context, stdin io.Reader, stderr io.Writer, want, action string) error {
	fmt.Fprintf(stderr, "Type %s to %s: ", Printable(want), action)
	typed := make(chan string, 1)
	go func() {
		line, _ := bufio.NewReader(stdin).ReadString('\n') // what came before an error counts
		typed <- strings.TrimSpace(line)
	}()
	line := ""
	select {
	case line = <-typed:
	case <-ctx.Done():
	}
	if line == "" {
		fmt.Fprintln(stderr)
	}
	if line != want {
		return fmt.Errorf("not confirmed: %q is not %q; nothing was changed", line, want)
	}
	return nil
}
