package main

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/urfave/cli/v2"

	"twok/internal/daemon/setting"
	"twok/internal/release"
	"twok/internal/ui"
)

// commands calls f with each command that does something.
func commands(cs []*cli.Command, f func(c *cli.Command)) {
	for _, c := range cs {
		if len(c.Subcommands) == 0 {
			f(c)
		}
		commands(c.Subcommands, f)
	}
}

// Each flag of each command is also TWOK_ and its name, but for those that a person has to type and the demo's.
func TestEveryFlagHasItsVariable(t *testing.T) {
	typed := strings.Fields("check yes accept-data-loss override-live-survivor record-lost acknowledge rebind dry-run " +
		"for reason man print skip-check purge remove at-shutdown join no-endpoints earlier may-stop " +
		"control-plane-endpoint cert-san keep-old health-address replay-leased show-values join-token-for invitation restart-etcd")
	n := 0
	commands(app().Commands, func(c *cli.Command) {
		for _, f := range c.Flags {
			s, ok := f.(*setting.Setting)
			if !ok {
				t.Errorf("%s --%s is no setting", c.Name, f.Names()[0])
				continue
			}
			name := s.Name
			var want []string
			for _, name := range f.Names() {
				want = append(want, variable(c, name))
			}
			// TWOK_ENDPOINTS has the URLs of etcd, and TWOK_MODE is the agent's.
			taken := c.Name == "install" && (name == "endpoints" || name == "mode")
			opensEtcd := name == "insecure" && (c.Name == "init" || c.Name == "join")
			issues := c.Name == "certificate" && name != "json"
			ofBackups := slices.Contains([]string{"without-copy", "rate", "new", "set"}, name)
			// TWOK_PEER_URL is where the agent dials, which need not be what etcd advertises.
			ofRestore := c.Name == "restore" && slices.Contains([]string{"with-log", "without-log", "name", "peer-url", "etcd-unit"}, name)
			if slices.Contains(typed, name) || ofBackups || ofRestore || opensEtcd || issues || taken || c.Name == demoName {
				want = nil
			}
			if !slices.Equal(s.Variables, want) {
				t.Errorf("%s --%s: %q, want %q", c.Name, name, s.Variables, want)
			}
			n++
			// A secret has no flag, so it has no variable of that kind: only files hold it.
			if regexp.MustCompile("(password|token|secret)$").MatchString(name) {
				t.Errorf("%s --%s: a secret?", c.Name, name)
			}
		}
	})
	if n < 50 {
		t.Errorf("only %d flags were looked at", n)
	}
}

// The environment is taken, the command line wins, and what a person has to type is not taken from it.
func TestEnvironment(t *testing.T) {
	serve := func(want string, args ...string) {
		t.Helper()
		var out, errs bytes.Buffer
		if code := run(t.Context(), append([]string{"twok"}, args...), &out, &errs); !strings.Contains(out.String()+errs.String(), want) {
			t.Errorf("%q: exit %d: %s%s, want %q", args, code, out.String(), errs.String(), want)
		}
	}
	t.Setenv("TWOK_ARBITER", "ftp://from-the-environment/x")
	t.Setenv("TWOK_TIMEOUT", "1ms")
	serve("ftp://from-the-environment", "arbiter", "show")
	serve("ftp://from-the-line", "arbiter", "show", "--arbiter", "ftp://from-the-line/x")
	serve("ftp://from-the-argument", "arbiter", "probe", "ftp://from-the-argument/x")
	serve("takes one URL", "arbiter", "probe", "--arbiter", "ftp://from-the-line/x", "ftp://from-the-argument/x")
	t.Setenv("TWOK_TIMEOUT", "soon")
	serve(`"soon"`, "arbiter", "show")
	t.Setenv("TWOK_TIMEOUT", "")
	t.Setenv("TWOK_ACCEPT_DATA_LOSS", "true")
	t.Setenv("TWOK_MEMBER", "a")
	serve("--accept-data-loss is required", "arbiter", "claim")
	t.Setenv("TWOK_DATA_DIR", t.TempDir())
	t.Setenv("TWOK_CLAIM_AFTER", "-3s")
	serve("--claim-after is -3s", "agent")
}

func TestVersion(t *testing.T) {
	var out, errs bytes.Buffer
	if code := run(t.Context(), []string{"twok", "version", "--json"}, &out, &errs); code != 0 {
		t.Fatalf("exit %d: %s", code, errs.String())
	}
	var b build
	d := json.NewDecoder(&out)
	d.DisallowUnknownFields()
	if err := d.Decode(&b); err != nil || b.Version != release.Version || !strings.HasPrefix(b.Go, "go1.") || b.OS == "" || b.Arch == "" || !slices.Equal(b.Etcd, []string{"3.5", "3.6", "3.7"}) {
		t.Errorf("%+v, %v", b, err)
	}
	out.Reset()
	if code := run(t.Context(), []string{"twok", "version"}, &out, &errs); code != 0 || out.String() != b.String()+"\n" {
		t.Errorf("exit %d: %q", code, out.String())
	}
	for want, b := range map[string]build{
		"twok 1.2.0, commit 0123456789ab of 2026-03-04, go1, linux/amd64":              {Version: "1.2.0", Commit: "0123456789abcdef", Time: "2026-03-04T05:06:07Z"},
		"twok 1.2.0, commit 0123456789ab of 2026-03-04 with changes, go1, linux/amd64": {Version: "1.2.0", Commit: "0123456789abcdef", Time: "2026-03-04T05:06:07Z", Modified: true},
		"twok 1.2.0, commit not known, go1, linux/amd64":                               {Version: "1.2.0"},
	} {
		b.Go, b.OS, b.Arch = "go1", "linux", "amd64"
		if b.String() != want {
			t.Errorf("%q, want %q", b, want)
		}
	}
	if code := run(t.Context(), []string{"twok", "version", "x"}, &out, &errs); code != ui.ExitUsage {
		t.Errorf("exit %d", code)
	}
}

// The shipped environment file sets nothing that the agent does not know, and no secret.
func TestShippedEnvironment(t *testing.T) {
	known := map[string]bool{}
	for _, f := range agentCommand().Flags {
		known[envName(f.Names()[0])] = true
	}
	for _, name := range []string{"TWOK_ARBITER_USER", "TWOK_ARBITER_PASSWORD_FILE", "TWOK_ARBITER_TOKEN_FILE", "TWOK_ARBITER_CA_FILE", "TWOK_ARBITER_CERT_FILE", "TWOK_ARBITER_KEY_FILE"} {
		known[name] = true
	}
	b, err := os.ReadFile(filepath.Join("..", "..", "deploy", "systemd", "agent.env"))
	if err != nil {
		t.Fatal(err)
	}
	set := map[string]bool{}
	for _, m := range regexp.MustCompile(`(?m)^#?([A-Z][A-Z0-9_]+)=`).FindAllStringSubmatch(string(b), -1) {
		set[m[1]] = true
		if !known[m[1]] && !strings.HasPrefix(m[1], "ETCD_") {
			t.Errorf("agent.env has %s, which is no flag of the agent", m[1])
		}
	}
	for _, name := range []string{"TWOK_DATA_DIR", "TWOK_ARBITER", "TWOK_HEALTH_LISTEN", "TWOK_CLIENT_CERT", "TWOK_PEER_CERT"} {
		if !set[name] {
			t.Errorf("agent.env lacks %s", name)
		}
	}
}
