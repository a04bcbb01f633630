package main

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"twok/internal/pair/demo"
	"twok/internal/ui"
	"twok/testing/lab"
)

// shownDemo is what a demo printed for programs.
type shownDemo struct {
	demo.Result
	code   int
	events []string
	dir    string
}

// demoForPrograms runs the binary alone, outside a checkout, and calls during with each event.
func demoForPrograms(t *testing.T, during func(event string, pid int), args string) shownDemo {
	t.Helper()
	bin := t.TempDir()
	if err := os.Symlink(lab.Binary(t, "3.7"), filepath.Join(bin, "etcd-3.7")); err != nil {
		t.Fatal(err)
	}
	s := shownDemo{dir: filepath.Join(t.TempDir(), "new")}
	cmd := exec.CommandContext(lab.Context(t), lab.Twok(t), append([]string{"demo", "--json",
		"--json-events", "--fast", "--etcd-version", "3.7", "--dir", s.dir}, strings.Fields(args)...)...)
	var stdout, said bytes.Buffer
	cmd.Dir, cmd.Env, cmd.Stdout = bin, []string{"PATH=" + bin}, &stdout
	stderr, err := cmd.StderrPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(said.String())
		}
	})
	last := 0.0
	for lines := bufio.NewScanner(stderr); lines.Scan(); {
		fmt.Fprintf(&said, "%.200s\n", lines.Text())
		var e struct {
			T     float64
			Event string
		}
		if strings.HasPrefix(lines.Text(), "twok: error") {
			continue
		}
		if err := json.Unmarshal(lines.Bytes(), &e); err != nil || e.T < last {
			t.Errorf("after %v s: %v: %s", last, err, lines.Text())
		}
		if last, s.events = e.T, append(s.events, e.Event); during != nil {
			during(e.Event, cmd.Process.Pid)
		}
	}
	if err := cmd.Wait(); cmd.ProcessState == nil {
		t.Fatal(err)
	}
	s.code = cmd.ProcessState.ExitCode()
	if err := json.Unmarshal(stdout.Bytes(), &s.Result); err != nil {
		t.Fatalf("stdout is not one JSON object: %v: %s", err, &stdout)
	}
	return s
}

// Each kind of cut, and each way to run etcd, gives its events in order and a result that adds up.
func TestDemoForPrograms(t *testing.T) {
	const failover = "start token whole cut claim stop named append lead first-write heal " +
		"learner rewritten caught-up hash promoted token whole audit done"
	for args, order := range map[string]string{
		"--claim-after 2s --rounds 2":                             failover,
		"--claim-after 2s --cut one-way-to-leader":                failover,
		"--claim-after 2s --cut one-way-to-follower":              failover,
		"--claim-after 2s --cut kill-leader --etcd-run external":  failover,
		"--claim-after 1m --cut restart-both --head-start 1500ms": "cut heal first-write whole audit done",
	} {
		t.Run(args, func(t *testing.T) {
			lab.Long(t)
			t.Parallel()
			s := demoForPrograms(t, nil, args+" --takeover restart")
			if s.code != 0 || s.Lost != 0 || !s.HashesEqual || s.Acked == 0 || s.FirstWrite == nil ||
				s.WholeAfterHeal == nil || !strings.HasPrefix(s.EtcdVersion, "3.7.") {
				t.Fatalf("exit %d: %+v", s.code, s.Result)
			}
			rest := s.events
			for _, kind := range strings.Fields(order) {
				i := slices.Index(rest, kind)
				if i < 0 {
					t.Fatalf("%s is not in its place: %q", kind, s.events)
				}
				rest = rest[i+1:]
			}
			rounds := 1 + strings.Count(args, "--rounds 2")
			if len(s.Rounds) != rounds || !strings.HasPrefix(s.Rounds[rounds-1].Audit, fmt.Sprint(s.Acked, " ack")) {
				t.Errorf("the last audit is not of all writes: %+v", s.Result)
			}
			if order == failover && (s.Survivor == nil || s.Generation <= uint64(rounds)) ||
				order != failover && (s.Survivor != nil || s.Generation != 1 || s.HeadStart != 1.5) {
				t.Errorf("survivor, generation or head start: %+v", s.Result)
			}
			_, err := os.Stat(filepath.Join(s.dir, "a.etcd.log"))
			if (err == nil) != strings.Contains(args, "external") {
				t.Errorf("the log of an etcd that the agent does not run: %v", err)
			}
		})
	}
}

// Bad news has its exit code, and is still one JSON object.
func TestDemoExitCodes(t *testing.T) {
	for code, c := range map[int]struct {
		at string
		do func(t *testing.T, pid int) error
	}{
		ui.ExitInterrupted: {"heal", func(_ *testing.T, pid int) error { return syscall.Kill(pid, syscall.SIGINT) }},
		exitDemoNotWhole: {"claim", func(t *testing.T, pid int) error { // an agent ends
			lists, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", pid))
			for _, list := range lists {
				var agent int
				if b, err := os.ReadFile(list); err == nil && len(b) > 0 {
					if _, err := fmt.Sscan(string(b), &agent); err != nil {
						return err
					}
					return syscall.Kill(agent, syscall.SIGTERM)
				}
			}
			return fmt.Errorf("the demo has no agent: %v", err)
		}},
		exitDemoAudit: {"audit", func(t *testing.T, pid int) error { // somebody deletes the writes
			c, err := lab.Dial(fmt.Sprintf("http://127.%d.%d.1:12379", pid>>8&0xff, pid&0xff), nil)
			if err != nil {
				return err
			}
			defer c.Close()
			_, err = c.Delete(lab.Context(t), "/demo/", clientv3.WithPrefix())
			return err
		}},
	} {
		t.Run(fmt.Sprint(code), func(t *testing.T) {
			lab.Long(t)
			t.Parallel()
			done := false
			s := demoForPrograms(t, func(event string, pid int) {
				if event == c.at && !done {
					done = true
					if err := c.do(t, pid); err != nil {
						t.Error(err)
					}
				}
			}, "--claim-after 2s --rounds 3")
			if n := len(s.Rounds); s.code != code || n == 0 || s.Rounds[n-1].Error == "" ||
				(s.Lost > 0) != (code == exitDemoAudit) {
				t.Errorf("exit %d: %+v", s.code, s.Result)
			}
		})
	}
}
