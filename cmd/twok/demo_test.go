package main

import (
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"twok/internal/pair/demo"
	"twok/internal/ui"
	"twok/testing/lab"
)

// A wrong command line ends with status 2, says why, and leaves nothing behind.
func TestDemoUsage(t *testing.T) {
	newest, tmp := lab.Binary(t, "3.7"), t.TempDir()
	t.Setenv("TMPDIR", tmp)
	for want, args := range map[string][]string{
		"link, kill-leader":             {"--cut", "cable"},
		"takes no argument":             {"now"},
		"it has no scheme":              {"--arbiter", "there"},
		"hint: install etcd":            {"--etcd", "/no/such/etcd"},
		"flag provided but not defined": {"--flag"},
		"supervise or external":         {"--etcd-run", "plain"},
		"restart or live":               {"--takeover", "quick"},
		"must be positive":              {"--rounds", "0"},
		"at least 500ms":                {"--claim-after", "400ms"},
		"at least 400ms":                {"--claim-after", "0s", "--fast"},
		"between 0 and":                 {"--head-start", "4s"},
		"is not empty":                  {"--dir", "."},
		"3.5, 3.6, 3.7":                 {"--etcd-version", "2.3"},
		", not 3.5":                     {"--etcd-version", "3.5", "--etcd", newest},
	} {
		code, stdout, stderr := cliSession(t, append([]string{"demo"}, args...)...)
		if code != ui.ExitUsage || !strings.Contains(stderr, want) || stdout != "" {
			t.Errorf("demo %q: status %d, stdout %q, stderr %q", args, code, stdout, stderr)
		}
	}
	if left, err := os.ReadDir(tmp); err != nil || len(left) != 0 {
		t.Errorf("left behind: %v, %v", left, err)
	}
}

// A cut is a failover and a return, also in a shell that has the settings of a real pair. No file
// is left.
func TestDemo(t *testing.T) {
	for i, cut := range demo.Cuts[:3] {
		t.Run(cut, func(t *testing.T) {
			if i > 0 {
				lab.Long(t)
			}
			t.Parallel()
			etcd, err := lab.Etcd(t.Context(), lab.Minors[len(lab.Minors)-1-i], os.Stderr)
			if err != nil {
				t.Fatal(err)
			}
			tmp := t.TempDir()
			cmd := exec.CommandContext(lab.Context(t), lab.Twok(t), "demo", "--etcd", etcd.Etcd, "--cut", cut)
			cmd.Env = append(os.Environ(), "TMPDIR="+tmp, "TWOK_CUT=none", "TWOK_ARBITER=ftp://of-a-real-pair/x",
				"TWOK_ARBITER_USER=real", "TWOK_CLIENT_CERT=real.pem", "TWOK_CLAIM_AFTER=-1s", "ETCD_NAME=real")
			b, err := cmd.CombinedOutput()
			out := string(b)
			if err != nil {
				t.Fatalf("%v: %s", err, out)
			}
			steps := `(?s) start .* generation [1-9]\n.* cut .*; ([ab]) leads.* ([ab])  claim .* ([ab])  lead .*` +
				` first-write .* heal .* generation [2-9]\n.* audit +[1-9][0-9]* acknowledged, [0-9]+ unknown, 0 lost, hashes equal true\n$`
			found := regexp.MustCompile(steps).FindStringSubmatch(out)
			if found == nil {
				t.Fatalf("not as it should be:\n%s", out)
			}
			if led, survived := found[1], found[3]; cut == "kill-leader" && led == survived || cut == "kill-follower" && led != survived {
				t.Errorf("%s led, %s survived:\n%s", led, survived, out)
			}
			if left, err := os.ReadDir(tmp); err != nil || len(left) != 0 {
				t.Errorf("left behind: %v, %v", left, err)
			}
		})
	}
}

func TestDemoShowsTheLiveTakeover(t *testing.T) {
	lab.Long(t)
	t.Parallel()
	cmd := exec.CommandContext(lab.Context(t), lab.Twok(t), "demo", "--etcd", lab.Binary(t, "3.7"))
	cmd.Env = append(os.Environ(), "TMPDIR="+t.TempDir())
	out, err := cmd.CombinedOutput()
	steps := `(?s) claim +claim-after has elapsed: etcd keeps running.* first-write .* takeover +etcd was not restarted: process [1-9].* 0 lost`
	if err != nil || !regexp.MustCompile(steps).Match(out) {
		t.Fatalf("%v:\n%s", err, out)
	}
}
