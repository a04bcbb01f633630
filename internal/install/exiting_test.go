package install

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	etcdprocess "twok/internal/etcd/process"
	"twok/internal/install/systemd"
	"twok/testing/lab"
)

// fakeSystemctl answers with a script, and returns the file to which the script's $PID is written.
func fakeSystemctl(t *testing.T, script string) (pidFile string) {
	t.Helper()
	dir := t.TempDir()
	pidFile = filepath.Join(dir, "pid")
	text := fmt.Sprintf("#!/bin/sh\nPID=$(cat %s)\n%s\n", pidFile, script)
	if err := os.WriteFile(filepath.Join(dir, "systemctl"), []byte(text), 0o700); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	return pidFile
}

// exitsMeanwhile ends the process before it answers, as a restart loop does now and then.
const exitsMeanwhile = `kill -KILL "$PID" 2>/dev/null
while ls /proc/"$PID"/task/*/fd/0 2>/dev/null | grep -q .; do sleep 0.01; done
echo MainPID=0`

func TestEtcdExitsWhileSystemdIsAsked(t *testing.T) {
	node := lab.NewNode(t, "3.7")
	node.StartLoop()
	for name, c := range map[string]struct {
		script   string
		wantUnit string
		wantErr  error
	}{
		"never": {`echo MainPID=$PID`, "etcd.service", nil},
		"never, and the unit runs another process": {`echo MainPID=1`, "", nil},
		"once": {`[ -e "$0.ran" ] && exec echo MainPID=$PID; touch "$0.ran"; ` + exitsMeanwhile,
			"etcd.service", nil},
		"each time": {exitsMeanwhile, "", etcdprocess.ErrNotRunning},
	} {
		t.Run(name, func(t *testing.T) {
			pidFile := fakeSystemctl(t, c.script)
			etcd, err := findWithUnit(t.Context(), func() (etcd etcdprocess.Local, err error) {
				lab.Until(t, "etcd runs", func() bool {
					etcd, err = etcdprocess.FindLocal(t.Context(), node.DataDir)
					return !errors.Is(err, etcdprocess.ErrNotRunning)
				})
				etcd.Unit = "etcd.service"
				return etcd, errors.Join(err, os.WriteFile(pidFile, fmt.Append(nil, etcd.PID), 0o600))
			})
			if !errors.Is(err, c.wantErr) || etcd.Unit != c.wantUnit || etcd.StillRuns() != (err == nil) {
				t.Errorf("process %d of unit %q, %v", etcd.PID, etcd.Unit, err)
			}
		})
	}
}

func TestEtcdsAccountOutlastsItsProcess(t *testing.T) {
	node := lab.NewNode(t, "3.7")
	node.Start()
	node.Serving()
	etcd, err := etcdprocess.FindLocal(t.Context(), node.DataDir)
	if err != nil {
		t.Fatal(err)
	}
	node.Kill()
	groups, groupsErr := os.Getgroups()
	got, err := etcdAccount(etcd, node.DataDir)
	want := systemd.AccountOf(os.Geteuid(), os.Getegid(), groups...)
	if err := errors.Join(err, groupsErr); err != nil || fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("%+v, %v, want %+v", got, err, want)
	}
}

// The service's own process is no stranger at its port, also if it exits during the check.
func TestServiceExitsWhileItsPortIsChecked(t *testing.T) {
	for script, want := range map[string]error{
		`echo MainPID=$PID`: nil, exitsMeanwhile: nil, `echo MainPID=0`: ErrOccupied,
	} {
		listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
		if err != nil {
			t.Fatal(err)
		}
		socket, err := listener.File()
		service := exec.CommandContext(t.Context(), "sleep", "60")
		service.Stdin = socket
		if err := errors.Join(err, service.Start(), socket.Close(), listener.Close()); err != nil {
			t.Fatal(err)
		}
		pidFile := fakeSystemctl(t, script)
		if err := os.WriteFile(pidFile, fmt.Append(nil, service.Process.Pid), 0o600); err != nil {
			t.Fatal(err)
		}
		in := &installation{service: Leader()}
		in.Settings = &systemd.Settings{}
		in.Settings.Set(in.service.Variable("health-listen"), listener.Addr().String())
		if err := in.checkHealthPortIsFree(t.Context()); !errors.Is(err, want) {
			t.Errorf("%s: %v, want %v", script, err, want)
		}
		t.Cleanup(func() { _ = service.Wait() }) // the test's context has killed it
	}
}
