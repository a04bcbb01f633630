package ui

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"syscall"
	"testing"
)

func TestFailureReachesTheParent(t *testing.T) {
	denied := &fs.PathError{Op: "open", Path: "key.pem", Err: syscall.EACCES}
	for name, c := range map[string]struct {
		err  error
		want *Failure
	}{
		"none": {nil, nil},
		"hint and code": {Hint(UsageError("two\nlines"), "a remedy"),
			&Failure{Message: "two; lines", Hint: "a remedy", Code: ExitUsage}},
		"the wording of a report": {errors.New("twok: error: \x1e hint: x"),
			&Failure{Message: "twok: error: \x1e hint: x", Code: ExitError}},
		"a password": {errors.New("http://me:s3cr3t@host"),
			&Failure{Message: "http://me:xxxxx@host", Code: ExitError}},
		"permission": {denied, &Failure{Message: denied.Error(), Code: ExitError, Permission: true}},
		"permission, as a check's text": {errors.New(denied.Error()),
			&Failure{Message: denied.Error(), Code: ExitError, Permission: true}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Setenv(childVariableName, "json")
			const progress = "checking \x1e the disk\n"
			stderr := bytes.NewBufferString(progress)
			code := Reporter()(stderr, c.err)
			rest, got := CutFailure(stderr.String())
			if rest != progress || code != CodeOf(c.err) || (got == nil) != (c.want == nil) ||
				got != nil && *got != *c.want {
				t.Errorf("exit code %d, %q, %+v, want %+v", code, rest, got, c.want)
			}
			if _, found := os.LookupEnv(childVariableName); found {
				t.Error("the variable is still in the environment")
			}
		})
	}
}
