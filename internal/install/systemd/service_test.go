package systemd

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

// All of this package runs under a real systemd in testing/e2e/machines.

func must[T any](v T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
}

func put(t *testing.T, path, text string) string {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestSettingsAsPeopleWriteThem(t *testing.T) {
	const text = "\ufeff# mine\r\nA=1\r\n\r\nexport B = \"two words\"  \r\nC='$x'\r\nD=a\\\r\nb\r\n" +
		"E=\"one\r\ntwo\"\r\nA=3\r\nF=last"
	s := must(ReadSettings(put(t, filepath.Join(t.TempDir(), "env"), text)))(t)
	if want := []string{"A=1", "B=two words", "C=$x", "D=ab", "E=one\ntwo", "A=3", "F=last"}; !slices.Equal(s.Environ(), want) || s.Get("A") != "3" {
		t.Errorf("%q, want %q", s.Environ(), want)
	}
	s.Set("A", "4")
	s.Set("E", "")
	s.Set("G", "new")
	if want := "# mine\nA=4\n\nB=\"two words\"\nC=\"\\$x\"\nD=ab\nF=last\nG=new\n"; s.text(false) != want {
		t.Errorf("%q, want %q", s.text(false), want)
	}
	for text, want := range map[string]string{"A=1\nhunter2\n": "line 2", "A=\"hunter2\n": "closing quote"} {
		_, err := parseSettings("env", text, true)
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%q: %v", text, err)
		}
	}
}

func TestCommentBehindValue(t *testing.T) {
	const text = "A=1  # one\nB=\"x # y\" # two\nC=a#b\n"
	if got, want := must(parseSettings("env", text, true))(t).text(false), "# one\nA=1\n# two\nB=\"x # y\"\nC=\"a#b\"\n"; got != want {
		t.Errorf("%q, want %q", got, want)
	}
	theirs := must(parseSettings("env", "ignored by systemd\nA=1  # one\n", false))(t).Environ()
	if !slices.Equal(theirs, []string{"A=1  # one"}) {
		t.Errorf("etcd's own file: %q", theirs)
	}
}

// A shell and the next installation read the values that were written.
func TestSettingsRoundTrip(t *testing.T) {
	for _, value := range []string{"s3://b/k?region=x&path-style=true", `a "b" 'c' \d`, "$HOME `id` #x", " é\n", `end\`} {
		s := &Settings{}
		s.Set("V", value)
		path := put(t, filepath.Join(t.TempDir(), "env"), s.text(false))
		shell := must(exec.Command("sh", "-c", `. "$0"; printf %s "$V"`, path).Output())(t)
		if again := must(ReadSettings(path))(t).Get("V"); again != value || string(shell) != value {
			t.Errorf("%q is read as %q, and by a shell as %q", value, again, shell)
		}
	}
}

func agentPlan(t *testing.T) *Plan {
	return &Plan{Name: "twok-agent.service", User: Account{Name: "kv", Group: "kv", UID: 4321, GID: 4321},
		Unit:     must(Shipped("systemd/twok-agent.service", "/opt/my twok/twok"))(t),
		Settings: &Settings{Path: filepath.Join(t.TempDir(), "agent.env")}}
}

func TestPrintShowsNoSecret(t *testing.T) {
	p := agentPlan(t)
	p.Settings = must(parseSettings(p.Settings.Path, "#OLD=hunter2\nAWS_SECRET_ACCESS_KEY=hunter2\n"+
		"HTTPS_PROXY=me:hunter2@proxy:1\nTWOK_CLIENT_URL=http://me:hun/ter2@a:2379\nTWOK_TOKEN_INTERVAL=5s\n", true))(t)
	p.Settings.Set("TWOK_ARBITER_TOKEN_FILE", put(t, filepath.Join(t.TempDir(), "token"), "hunter2"))
	var out strings.Builder
	if err := p.ProvideFile("TWOK_ARBITER_TOKEN_FILE", Secret, "/etc/twok/arbiter-token"); err != nil {
		t.Fatal(err)
	}
	if err := p.Print(&out); err != nil || strings.Contains(out.String(), "hun") {
		t.Errorf("%v: %s", err, &out)
	}
	for _, want := range []string{"/etc/twok/arbiter-token (mode 0600, owner kv)", "TWOK_TOKEN_INTERVAL=5s",
		"TWOK_ARBITER_TOKEN_FILE=/etc/twok/arbiter-token", "http://HIDDEN@a:2379", `ExecStart="/opt/my twok/twok" agent`} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("%q is not in %s", want, &out)
		}
	}
}

func TestKeep(t *testing.T) {
	p := agentPlan(t)
	p.User.UID = uint32(os.Getuid())
	beside := put(t, filepath.Join(filepath.Dir(p.Settings.Path), "token"), "x")
	for _, c := range []struct {
		path, copyTo, want string
		secrecy            Secrecy
		written            bool
	}{
		{beside, "/copy", beside, Secret, true},
		{"/etc/passwd", "/copy", "/etc/passwd", Key, false},
		{"/etc/passwd", "/copy", "/copy", Secret, true},
		{"/etc/passwd", "", "/etc/passwd", Secret, false},
	} {
		p.Files = nil
		p.Settings.Set("V", c.path)
		err := p.ProvideFile("V", c.secrecy, c.copyTo)
		if err != nil || p.Settings.Get("V") != c.want || p.has(c.want) != c.written {
			t.Errorf("%+v: %v: %s, %d files", c, err, p.Settings.Get("V"), len(p.Files))
		}
	}
}

func TestUnitEdits(t *testing.T) {
	u := must(Shipped("systemd/twok-etcd.service", "/usr/bin/twok"))(t)
	u.Rename("etcd.service", "store.service")
	u.RunAs(Root)
	u.AllowPaths("/home/kv/data", "/tmpfiles")
	u.Set("ExecStart", Command("/usr/bin/twok", "100%", "$HOME", "a b", "", ";"))
	for key, want := range map[string]string{
		"Conflicts": "store.service", "User": "", "ProtectHome": "read-only", "PrivateTmp": "yes",
		"ExecStart": `/usr/bin/twok 100%% "$$HOME" "a b" "" ";"`,
	} {
		if got := ParseUnit(u.String()).Get(key); got != want {
			t.Errorf("%s=%s, want %s", key, got, want)
		}
	}
	if strings.Contains(u.String(), "CapabilityBoundingSet") {
		t.Error("root cannot open the files of another user without its capabilities")
	}
	u.RunAs(Account{Name: "kv", Group: "kv", UID: 5, GID: 5, Groups: []uint32{5, 0}})
	if u.Get("User") != "kv" || u.Get("SupplementaryGroups") != "root" {
		t.Error(u)
	}
	arbiter := must(Shipped("arbiters/twok-arbiter.service", "/usr/bin/twok"))(t)
	if arbiter.Set("ExecStart", "x"); strings.Contains(arbiter.String(), "--cert") {
		t.Errorf("a continued line was left behind: %s", arbiter)
	}
}

func TestParseState(t *testing.T) {
	boot := time.Unix(1000, 0)
	s := must(parseState("MainPID=7\nExecMainStartTimestampMonotonic=2000000\nLoadState=loaded\n"+
		"Environment=A=1 \"B=two \\\"words\\\"\"\nEnvironmentFiles=/a (ignore_errors=yes)\n"+
		"EnvironmentFiles=/b (ignore_errors=no)\nWorkingDirectory=!/var/lib/etcd\n", boot))(t)
	if s.PID != 7 || !s.Loaded || s.Started.Unix() != 1002 || s.Directory != "/var/lib/etcd" ||
		!slices.Equal(s.Environment, []string{"A=1", `B=two "words"`}) ||
		!slices.Equal(s.EnvironmentFiles, []string{"-/a", "/b"}) {
		t.Errorf("%+v", s)
	}
}

func TestRuns(t *testing.T) {
	for main, want := range map[int]bool{os.Getpid(): true, os.Getppid(): true, 0: false, 1 << 30: false} {
		if got := (State{PID: main}).Runs(os.Getpid(), os.Getppid()); got != want {
			t.Errorf("main process %d: %v", main, got)
		}
	}
}
