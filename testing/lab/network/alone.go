package network

import (
	"bytes"
	"context"
	"flag"
	"io"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"
)

// aloneVariable is set in a process that runs a single test.
const aloneVariable = "TWOK_TEST_ALONE"

// IsAlone says whether [Alone] has started this process.
func IsAlone() bool { return os.Getenv(aloneVariable) != "" }

// Alone lets tests with networks run in parallel, although a process can have only one. It calls
// prepare, runs the test in a copy of this program, takes its verdict, and returns false. In that
// copy, whose TestMain must enter the namespaces, it returns true.
//
//	if !network.Alone(t) {
//		return
//	}
func Alone(t *testing.T, prepare ...func(context.Context) error) bool {
	if IsAlone() {
		return true
	}
	t.Parallel()
	for _, f := range prepare {
		if err := f(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	// The later of two values of a flag counts.
	args := append(os.Args[1:len(os.Args):len(os.Args)], "-test.v=true", "-test.count=1",
		"-test.testlogfile=", "-test.run="+only(t.Name(), flag.Lookup("test.run").Value.String()))
	if end, ok := t.Deadline(); ok { // so that the copy's stacks are printed
		args = append(args, "-test.timeout="+(time.Until(end)*99/100).String())
	}
	var out bytes.Buffer
	cmd := exec.CommandContext(t.Context(), os.Args[0], args...)
	cmd.Env = append(os.Environ(), aloneVariable+"=1")
	cmd.Stdout = io.MultiWriter(&out, t.Output())
	cmd.Stderr = cmd.Stdout
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	switch err := cmd.Run(); {
	case err != nil:
		t.Fatal(err)
	case strings.Contains(out.String(), "--- SKIP: "+t.Name()+" "):
		t.SkipNow()
	case !strings.Contains(out.String(), "--- PASS: "+t.Name()+" "):
		t.Fatal("the test has not run")
	}
	return false
}

// only is the value of -test.run for one test. It keeps what the given value says of the subtests,
// unless that has alternatives, which may be meant for other tests.
func only(name, given string) string {
	levels := strings.Split(name, "/")
	for i, level := range levels {
		levels[i] = "^" + regexp.QuoteMeta(level) + "$"
	}
	if all := strings.Split(given, "/"); len(all) > len(levels) && !strings.Contains(given, "|") {
		levels = append(levels, all[len(levels):]...)
	}
	return strings.Join(levels, "/")
}
