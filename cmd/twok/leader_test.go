package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/urfave/cli/v2"

	"twok/internal/leader"
	"twok/internal/status"
	"twok/testing/lab"
)

func TestLeaderRefusesBadSettings(t *testing.T) {
	missing, nobody := filepath.Join(t.TempDir(), "missing"), "http://"+lab.FreeAddress(t)
	for _, x := range []struct {
		code int
		want string
		args []string
	}{
		{2, "client-url", []string{"--client-url", "ftp://127.0.0.1:1"}},
		{2, "peer-url", []string{"--peer-url", nobody + "," + nobody}},
		{1, "127.0.0.1:1", []string{"--check", "--client-url", "http://root:hunter2@127.0.0.1:1"}},
		{2, "--user takes a name only", []string{"--user", "root:hunter2"}},
		{2, "must be set together", []string{"--user", "root"}},
		{2, "--hold is 0s", []string{"--hold", "0s"}},
		{2, "--mode", []string{"--mode", "on"}},
		{2, "--json requires --check", []string{"--json"}},
		{1, "--password-file", []string{"--user", "root", "--password-file", missing}},
		{1, "--peer-ca", []string{"--peer-ca", missing}},
		{1, "start etcd, or correct --client-url", []string{"--check"}},
	} {
		args := append([]string{"leader", "--client-url", nobody, "--peer-url", nobody}, x.args...)
		// A command that takes the settings would run for ever.
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		var out strings.Builder
		code := run(ctx, append([]string{"twok"}, args...), &out, &out)
		cancel()
		if output := out.String(); code != x.code || !strings.Contains(output, x.want) || strings.Contains(output, "hunter2") {
			t.Errorf("%q: exit code %d: %s", x.args, code, output)
		}
	}
}

// --check and twok status on real members: three, two of three, one of three, and a pair.
func TestLeaderCheckAndStatus(t *testing.T) {
	nodes := lab.NewNodes(t, lab.Versions()[0], 3, "--strict-reconfig-check=false",
		"--heartbeat-interval", "100", "--election-timeout", "1000")
	for _, n := range nodes {
		n.Start()
	}
	for _, n := range nodes {
		n.Serving()
	}
	a := nodes[0]
	check := func() (r leader.Report, states string) {
		stdout, stderr, code := twok(t, "leader", "--check", "--json", "--timeout", "5s",
			"--client-url", a.ClientURL, "--peer-url", a.PeerURL)
		if err := json.Unmarshal([]byte(stdout), &r); err != nil || r.OK != (code == 0) {
			t.Fatalf("exit code %d, %v: %s%s", code, err, stdout, stderr)
		}
		for _, c := range r.Checks {
			states += c.Name + " " + c.State.String() + ";"
		}
		return r, states
	}
	shows := func(want status.State, wantCode int, text string) {
		t.Helper()
		args := []string{"status", "--endpoints", a.ClientURL, "--agents", lab.FreeAddress(t)}
		lab.Until(t, "the status is "+text, func() bool {
			stdout, _, code := twok(t, args...)
			return code == wantCode && regexp.MustCompile(text).MatchString(stdout)
		})
		var p status.Pair
		stdout, _, _ := twok(t, append(args, "--json")...)
		if err := json.Unmarshal([]byte(stdout), &p); err != nil || p.State != want || p.Cluster.Voters != 3 {
			t.Errorf("%v: %s", err, stdout)
		}
	}
	r, states := check()
	if !r.OK || r.Leader == "" || strings.Count(states, " ok;") != 6 {
		t.Errorf("%+v", r)
	}
	shows(status.Together, 0, `^. leads, and all 3 voters accept writes.\n.* with 1 of them down`)

	nodes[2].Kill()
	shows(status.Unclear, 1, `^[ab] leads. No answer from c.`)
	if r, states := check(); !r.OK || !strings.Contains(states, "member c warning;") {
		t.Errorf("%+v", r)
	}
	nodes[1].Kill()
	shows(status.Unclear, 1, `^No leader at a, and no answer from b, c.`)

	nodes[1].Start()
	list, err := a.Serving().MemberList(lab.Context(t))
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range list.Members {
		if m.Name == "c" {
			lab.RemoveMember(t, a.Client(), m.ID)
		}
	}
	stdout, stderr, code := twok(t, "leader", "--check", "--client-url", a.ClientURL, "--peer-url", a.PeerURL)
	if code != 1 || !strings.Contains(stdout, "2 of 2 members vote") || !strings.Contains(stderr, "twok agent") {
		t.Errorf("exit code %d: %s%s", code, stdout, stderr)
	}
}

// The shipped files set nothing that the command does not know.
func TestLeaderShippedSettings(t *testing.T) {
	for _, file := range []string{"systemd/leader.env", "kubernetes/leader/policy.yaml",
		"kubernetes/leader-sidecar/pod.yaml", "kubernetes/control-plane/leader-kubeadm.yaml",
		"kubernetes/control-plane/leader-talos.yaml"} {
		text, err := os.ReadFile(filepath.Join("..", "..", "deploy", file))
		names := regexp.MustCompile(`TWOK_[A-Z_]+`).FindAllString(string(text), -1)
		if err != nil || len(names) == 0 {
			t.Fatalf("%s sets nothing: %v", file, err)
		}
		for _, name := range names {
			is := func(f cli.Flag) bool { return envName(f.Names()[0]) == name }
			if !slices.ContainsFunc(leaderCommand().Flags, is) {
				t.Errorf("%s sets %s", file, name)
			}
		}
	}
}

// The members advertise 0.0.0.0, and have /metrics at a port of its own, as on Talos.
func TestLeaderTakesItsSettingsFromEtcd(t *testing.T) {
	nodes := lab.NewNodes(t, lab.Versions()[0], 3)
	ports, err := lab.Ports(2)
	if err != nil {
		t.Fatal(err)
	}
	for i, n := range nodes {
		host := fmt.Sprint("127.0.0.", i+2)
		at := func(host string, port int) string { return fmt.Sprintf("http://%s:%d", host, port) }
		n.ClientURL = at(host, ports[0])
		n.PeerURL = strings.Replace(n.PeerURL, "127.0.0.1", host, 1)
		n.AdvertisedClientURL = at("0.0.0.0", ports[0])
		n.Flags = append(slices.Clone(n.Flags), "--listen-client-http-urls", at(host, ports[1]))
	}
	for _, n := range nodes {
		n.Initial = []lab.Member{nodes[0].Member, nodes[1].Member, nodes[2].Member}
	}
	for _, n := range nodes {
		n.Start()
	}
	for _, n := range nodes {
		n.Serving()
	}
	stdout, stderr, code := twok(t, "leader", "--check", "--timeout", "5s", "--data-dir", nodes[1].DataDir)
	for _, want := range []string{"responds as the member b", "--metrics-port", "--peer-url"} {
		if code != 0 || !strings.Contains(stdout, want) || strings.Count(stdout, "both ports respond") != 2 {
			t.Fatalf("want %q; exit code %d: %s%s", want, code, stdout, stderr)
		}
	}
}
