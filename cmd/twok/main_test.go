package main

import (
	"bytes"
	"net"
	"os"
	"os/exec"
	"testing"

	"twok/internal/install"
	"twok/internal/ui"
	"twok/testing/lab"
)

func TestMain(m *testing.M) {
	install.DefaultSettingsFile = os.DevNull // this machine may have a real pair
	os.Exit(lab.RunParallel(m, 4))
}

// cliSession runs the real command line in this process.
func cliSession(t *testing.T, args ...string) (code int, stdout, stderr string) {
	t.Helper()
	var out, errs bytes.Buffer
	code = run(t.Context(), append([]string{"twok"}, args...), &out, &errs)
	return code, out.String(), errs.String()
}

// A command that is interrupted while its store is silent says so, and names no other cause.
func TestInterrupted(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	cmd := exec.CommandContext(lab.Context(t), lab.Twok(t), "arbiter", "show", "--timeout", "10m", "--arbiter", "http://"+l.Addr().String()+"/pair")
	var said bytes.Buffer
	cmd.Stderr = &said
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	if _, err := l.Accept(); err != nil {
		t.Fatal(err)
	}
	if err := cmd.Process.Signal(os.Interrupt); err != nil {
		t.Fatal(err)
	}
	if err := cmd.Wait(); cmd.ProcessState.ExitCode() != ui.ExitInterrupted || said.String() != "twok: error: interrupted\n" {
		t.Errorf("%v: %s", err, said.String())
	}
}
