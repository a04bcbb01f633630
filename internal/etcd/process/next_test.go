package process

import (
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"twok/testing/lab"
)

// What the next start will run is tried while etcd runs: half an upgrade, a unit with a typo that
// nobody has started yet, and a configuration file that was changed are noticed.
func TestNextStart(t *testing.T) {
	s := lab.NewNode(t, "3.7")
	program := filepath.Join(t.TempDir(), "etcd")
	install := func(minor string) {
		t.Helper()
		b, err := os.ReadFile(lab.Binary(t, minor))
		if err == nil {
			err = os.WriteFile(program+".new", b, 0o755)
		}
		if err == nil {
			err = os.Rename(program+".new", program)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	install("3.7")
	s.Program = program
	e := newSignalled(t, s)
	ctx := lab.Context(t)
	if n := e.Next(ctx, Service{}); !reflect.DeepEqual(n, Next{}) {
		t.Errorf("without an etcd: %+v", n)
	}
	s.Start()
	s.Serving()
	unit := Service{Name: "etcd.service", Program: program, Command: strings.Join(s.Command(), " ")}
	for name, u := range map[string]Service{"no unit": {}, "its unit": unit} {
		if n := e.Next(ctx, u); n.Err != nil || !strings.HasPrefix(n.Version, "3.7.") || len(n.Changed) > 0 {
			t.Errorf("%s: %+v", name, n)
		}
	}
	other := unit
	other.Command += " --max-txn-ops 200"
	if n := e.Next(ctx, other); n.Err != nil || !reflect.DeepEqual(n.Changed, []string{"the command of etcd.service"}) {
		t.Errorf("another command: %+v", n)
	}
	other.Command += " --nmae b"
	if n := e.Next(ctx, other); n.Err == nil || !strings.Contains(n.Err.Error(), "not defined: -nmae") {
		t.Errorf("a typo: %+v", n)
	}
	read := filepath.Join(t.TempDir(), "etcd.env")
	if err := os.WriteFile(read, []byte("ETCD_NAME=a\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if n := e.Next(ctx, Service{Files: []string{read}}); n.Err != nil || !reflect.DeepEqual(n.Changed, []string{read}) {
		t.Errorf("a newer file: %+v", n)
	}
	if n := e.Next(ctx, Service{Name: "etcd.service", Reload: true}); len(n.Changed) != 1 || !strings.Contains(n.Changed[0], "daemon-reload") {
		t.Errorf("a unit that was not read again: %+v", n)
	}
	install("3.7")
	if n := e.Next(ctx, unit); n.Err != nil || len(n.Changed) != 1 || !strings.HasPrefix(n.Changed[0], program+" (etcd 3.7.") {
		t.Errorf("an upgrade: %+v", n)
	}
	if err := os.Remove(program); err != nil {
		t.Fatal(err)
	}
	if n := e.Next(ctx, unit); n.Err == nil || !strings.Contains(n.Err.Error(), program) {
		t.Errorf("no program: %+v", n)
	}
}

// In supervise mode the agent's own command is tried, also before anything runs.
func TestNextStartOfSupervisor(t *testing.T) {
	s := lab.NewNode(t, "3.7")
	for flag, says := range map[string]string{"--max-txn-ops=200": "", "--max-txn-osp=200": "not defined: -max-txn-osp"} {
		e, err := NewSupervisor(config(t, s, flag))
		if err != nil {
			t.Fatal(err)
		}
		if n := e.Next(t.Context(), Service{}); (n.Err != nil) != (says != "") || n.Err != nil && !strings.Contains(n.Err.Error(), says) {
			t.Errorf("%s: %+v", flag, n)
		}
	}
}

func TestParseService(t *testing.T) {
	got := parseService(`Restart=on-abnormal
EnvironmentFiles=/etc/default/etcd (ignore_errors=yes)
EnvironmentFiles=/etc/etcd.env (ignore_errors=no)
ExecStart={ path=/usr/bin/etcd ; argv[]=/usr/bin/etcd --name a $DAEMON_ARGS ; ignore_errors=no ; start_time=[n/a] ; stop_time=[n/a] ; pid=0 ; code=(null) ; status=0/0 }
NeedDaemonReload=yes
`)
	want := Service{Restart: "on-abnormal", Program: "/usr/bin/etcd", Command: "/usr/bin/etcd --name a $DAEMON_ARGS",
		Files: []string{"/etc/default/etcd", "/etc/etcd.env"}, required: []string{"/etc/etcd.env"}, Reload: true}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("%+v", got)
	}
}

// A flag that breaks the rules may wait in the unit's command, its variables, or a file of those.
func TestNextStartIsUnsafe(t *testing.T) {
	file := filepath.Join(t.TempDir(), "etcd.env")
	for _, c := range []struct {
		args, environment, file string
		unsafe                  bool
	}{
		{"--name a $ARGS", "", "# ETCD_FORCE_NEW_CLUSTER=true\n", false},
		{"--name a --force-new-cluster", "", "", true},
		{"--name a", "", "ETCD_NAME=a\r\nETCD_FORCE_NEW_CLUSTER=\"true\"\r\n", true},
		{"--name a", "A=b ETCD_FORCE_NEW_CLUSTER=true", "", true},
		{"--name a", "ETCD_FORCE_NEW_CLUSTER=true", "ETCD_FORCE_NEW_CLUSTER=false", false},
		{"--name a $ARGS", "", `ARGS="--log-level warn --force-new-cluster"`, true},
		{"--name a $ARGS", "", "ARGS=\"--log-level warn \\\n  --force-new-cluster\"\n", true},
		{"--name a $ARGS", "", `ARGS="--force-new-cluster`, true},
		{"--name a", "ETCD_FORCE_NEW_CLUSTER=true", "export ETCD_FORCE_NEW_CLUSTER=false", true},
		{"--name a $ARGS", `A=b "ARGS=--log-level warn --force-new-cluster"`, "", true},
	} {
		if err := os.WriteFile(file, []byte(c.file), 0o600); err != nil {
			t.Fatal(err)
		}
		unit := parseService("ExecStart={ path=/usr/bin/etcd ; argv[]=/usr/bin/etcd " + c.args +
			" ; ignore_errors=no }\nEnvironment=" + c.environment + "\nEnvironmentFiles=" + file + "\n")
		running := command{"/usr/bin/etcd", []string{"--name", "a"}}
		var n Next
		if n.readFlags(StartID{PID: os.Getpid()}, running, unit, &loadedFiles{}); n.Unsafe != c.unsafe || n.Unread != nil {
			t.Errorf("%+v: %+v", c, n)
		}
	}
}

// Nobody can read a directory as a file, not even root.
func TestUnreadableVariablesAreNotSafe(t *testing.T) {
	_, self, err := stat(os.Getpid())
	if err != nil {
		t.Fatal(err)
	}
	time.Sleep(100 * time.Millisecond) // the time of a start has ticks of 10 ms
	changed := t.TempDir()
	if missingVariables(self, Service{required: []string{changed + "/missing"}}) == nil {
		t.Error("a missing file that systemd requires is no error")
	}
	for file, unread := range map[string]bool{changed: true, "/usr": false, changed + "/missing": false} {
		var n Next
		if n.readFlags(self, command{program: "etcd"}, Service{Files: []string{file}}, &loadedFiles{}); (n.Unread != nil) != unread {
			t.Errorf("%s: %+v", file, n)
		}
	}
}

func TestNextStartFollowsTheUnitsLink(t *testing.T) {
	lab.Long(t)
	s := lab.NewNode(t, "3.5")
	s.Program = filepath.Join(t.TempDir(), "etcd")
	if err := os.Symlink(lab.Binary(t, "3.5"), s.Program); err != nil {
		t.Fatal(err)
	}
	e := newSignalled(t, s)
	s.Start()
	s.Serving()
	unit := Service{Name: "etcd.service", Program: s.Program, Command: strings.Join(s.Command(), " ")}
	lab.Until(t, "the process", func() bool { return e.Process().Running })
	if n := e.Next(lab.Context(t), unit); !strings.HasPrefix(n.Version, "3.5.") || len(n.Changed) > 0 {
		t.Errorf("before the upgrade: %+v", n)
	}
	if err := os.Remove(s.Program); err != nil {
		t.Fatal(err)
	}
	if n := e.Next(lab.Context(t), unit); n.Err != nil {
		t.Errorf("a link that the agent cannot follow bars the member: %v", n.Err)
	}
	if err := os.Symlink(lab.Binary(t, "3.6"), s.Program); err != nil {
		t.Fatal(err)
	}
	if n := e.Next(lab.Context(t), unit); !strings.HasPrefix(n.Version, "3.6.") || len(n.Changed) != 1 {
		t.Errorf("after the upgrade: %+v", n)
	}
}
