package ui

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"text/tabwriter"
	"unicode/utf8"

	"github.com/urfave/cli/v2"

	"twok/internal/redact"
)

// The exit codes of all commands.
const (
	ExitError = 1 // no more specific code
	ExitUsage = 2 // unknown command or flag, wrong value

	ExitInterrupted = 130 // what a shell reports for a program that SIGINT ended
)

// uiError adds a remedy, an exit code, or both to an error. errors.Is and
// errors.As see through it.
type uiError struct {
	err  error
	hint string // empty: none
	code int    // 0: none
}

func (e *uiError) Error() string { return e.err.Error() }
func (e *uiError) Unwrap() error { return e.err }

// Hint adds what the user can do about err. The outermost hint is printed.
// Hint(nil, …) is nil.
func Hint(err error, text string) error {
	if err == nil {
		return nil
	}
	return &uiError{err: err, hint: text}
}

// WithCode sets the exit code of err, 1 to 130. The outermost code counts.
// WithCode(nil, …) is nil.
func WithCode(err error, code int) error {
	if err == nil {
		return nil
	}
	return &uiError{err: err, code: code}
}

// UsageError is a wrong command line: exit code 2.
func UsageError(format string, args ...any) error {
	return WithCode(fmt.Errorf(format, args...), ExitUsage)
}

// HintOf returns the outermost hint in err's chain, "" if there is none.
func HintOf(err error) string {
	for e := new(uiError); errors.As(err, &e); err = e.err {
		if e.hint != "" {
			return e.hint
		}
	}
	return ""
}

// CodeOf returns the exit code for err.
func CodeOf(err error) int {
	if err == nil {
		return 0
	}
	rest := err
	for e := new(uiError); errors.As(rest, &e); rest = e.err {
		if e.code != 0 {
			return e.code
		}
	}
	var ec cli.ExitCoder
	if errors.As(err, &ec) && ec.ExitCode() != 0 {
		return ec.ExitCode()
	}
	return ExitError
}

// Report prints err, if any, and returns the exit code.
func Report(stderr io.Writer, err error) int {
	if err == nil {
		return 0
	}
	stderr = redact.Writer(stderr)
	fmt.Fprintf(stderr, "twok: error: %s\n", OneLine(err.Error()))
	if h := HintOf(err); h != "" {
		fmt.Fprintf(stderr, "hint: %s\n", OneLine(h))
	}
	return CodeOf(err)
}

// OneLine keeps an error on its line, so that a log or a script can read it. Of a very long
// error, which repeats some large input, it keeps the object at its start and the cause at its end.
func OneLine(s string) string {
	const kept = 1000
	if len(s) > 3*kept {
		s = redact.URLs(s) // a URL that is cut in two would not be recognized
		head, tail := s[:min(kept, len(s)/2)], s[max(len(s)-kept, len(s)/2):]
		s = strings.ToValidUTF8(head+" … "+tail, "")
	}
	lineEnd := func(r rune) bool { return r == '\n' || r == '\r' }
	return strings.Join(strings.FieldsFunc(s, lineEnd), "; ")
}

// NewTable returns a table, which the caller flushes, and a function that adds a named row.
func NewTable(out io.Writer) (*tabwriter.Writer, func(name, format string, args ...any)) {
	w := tabwriter.NewWriter(out, 0, 8, 2, ' ', 0)
	return w, func(name, format string, args ...any) {
		fmt.Fprintf(w, "%s\t%s\n", name, fmt.Sprintf(format, args...))
	}
}

// PrintJSON prints a result for programs.
func PrintJSON[T any](out io.Writer, v T) error {
	enc := json.NewEncoder(out)
	enc.SetEscapeHTML(false)
	enc.SetIndent("", "  ")
	return enc.Encode(v)
}

// Printable keeps a stored text from controlling the terminal.
func Printable(s string) string {
	isControl := func(r rune) bool { return !strconv.IsPrint(r) }
	if utf8.ValidString(s) && !strings.ContainsFunc(s, isControl) {
		return s
	}
	return strconv.Quote(s)
}
