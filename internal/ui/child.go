package ui

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"syscall"

	"twok/internal/redact"
)

// ChildVariable goes into the environment of a twok that another twok starts. The child then
// reports its error as a [Failure], so that its parent does not depend on the wording.
const ChildVariable = childVariableName + "=json"

const childVariableName = "TWOK_ERROR_FORMAT"

// recordSeparator precedes a Failure on stderr, as in a JSON text sequence (RFC 7464).
const recordSeparator = "\x1e"

// Failure is the error of a child process, in a form for its parent.
type Failure struct {
	Message    string `json:"message"`
	Hint       string `json:"hint"`
	Code       int    `json:"code"`       // the exit code
	Permission bool   `json:"permission"` // the child's user lacks a permission
}

// Err returns the failure as an error with its hint and exit code.
func (f Failure) Err() error { return Hint(WithCode(errors.New(f.Message), f.Code), f.Hint) }

// Reporter returns [Report], or its counterpart for a process that has [ChildVariable]. It takes
// that variable out of the environment, because it is no setting and is not for further children.
func Reporter() func(stderr io.Writer, err error) int {
	if childVariableName+"="+os.Getenv(childVariableName) != ChildVariable {
		return Report
	}
	_ = os.Unsetenv(childVariableName) // it cannot fail on Linux
	return reportToParent
}

func reportToParent(stderr io.Writer, err error) int {
	if err == nil {
		return 0
	}
	f := Failure{
		Message:    redact.URLs(OneLine(err.Error())),
		Hint:       redact.URLs(OneLine(HintOf(err))),
		Code:       CodeOf(err),
		Permission: lacksPermission(err),
	}
	text, _ := json.Marshal(f) // strings and numbers always encode
	fmt.Fprintf(stderr, "%s%s\n", recordSeparator, text)
	return f.Code
}

// lacksPermission also recognizes the system's own text for EACCES, because the report of a --check
// keeps its problems as texts and not as errors.
func lacksPermission(err error) bool {
	return errors.Is(err, syscall.EACCES) || strings.Contains(err.Error(), syscall.EACCES.Error())
}

// CutFailure splits the stderr of a child with [ChildVariable] into what it wrote for people, and
// its failure. That is nil if the child reported none: it succeeded, or it crashed.
func CutFailure(stderr string) (rest string, f *Failure) {
	at := strings.LastIndex(stderr, recordSeparator)
	if at < 0 {
		return stderr, nil
	}
	line, after, _ := strings.Cut(stderr[at+len(recordSeparator):], "\n")
	f = new(Failure)
	if err := json.Unmarshal([]byte(line), f); err != nil {
		return stderr, nil
	}
	return stderr[:at] + after, f
}
