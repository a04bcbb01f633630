package install

import (
	"strings"
	"testing"

	"twok/internal/install/systemd"
	"twok/internal/pair/agent"
)

// The commands themselves run under a real systemd in testing/e2e/machines.

// Each service has a shipped unit that runs its command and reads no other settings than its own.
func TestShippedUnits(t *testing.T) {
	for _, svc := range []Service{Agent(), Proxy(), Endpoints(), Leader(), Arbiter()} {
		u, err := systemd.Shipped(svc.unit, "/opt/twok")
		if err != nil {
			t.Fatal(err)
		}
		if !strings.HasPrefix(u.Get("ExecStart"), "/opt/twok "+svc.Name) {
			t.Errorf("%s: ExecStart=%s", svc.unit, u.Get("ExecStart"))
		}
		if file := strings.TrimPrefix(u.Get("EnvironmentFile"), "-"); file != "" && file != svc.SettingsFile {
			t.Errorf("%s reads %s, and the settings go to %s", svc.unit, file, svc.SettingsFile)
		}
		if (svc.check == nil || svc.ready == nil) && svc.HealthListen == "" {
			t.Errorf("%s is no daemon, and needs a check and a test of readiness of its own", svc.Name)
		}
	}
}

func TestWhichSettingsAreFiles(t *testing.T) {
	const none = systemd.Secrecy(-1)
	for name, want := range map[string]systemd.Secrecy{
		"TWOK_ARBITER_TOKEN_FILE": systemd.Secret, "TWOK_ARBITER_PASSWORD_FILE": systemd.Secret,
		"TWOK_SERVE_USERS_FILE": systemd.Secret, "AWS_SHARED_CREDENTIALS_FILE": systemd.Secret,
		"TWOK_PEER_KEY": systemd.Key, "TWOK_ARBITER_KEY_FILE": systemd.Key, "KUBECONFIG": systemd.Key,
		"TWOK_CLIENT_CA": systemd.Public, "AWS_CA_BUNDLE": systemd.Public,
		"AWS_SECRET_ACCESS_KEY": none, "TWOK_TOKEN_INTERVAL": none, "TWOK_DATA_DIR": none,
	} {
		if got, isFile := secrecy(name); isFile != (want != none) || isFile && got != want {
			t.Errorf("%s: %v, %v, want %v", name, got, isFile, want)
		}
	}
}

func TestEvaluateAgent(t *testing.T) {
	for _, c := range []struct {
		st            agent.Status
		healthy, done bool
		text          string
	}{
		{agent.Status{Armed: true}, true, true, "armed."},
		{agent.Status{Armed: true, Warnings: []string{"locks"}}, false, false, "locks"},
		{agent.Status{Reason: "record-missing", Role: "following"}, false, true, "the other member"},
		{agent.Status{Reason: "record-missing", Role: "leading", WaitingFor: "the record"}, false, false, "the record"},
		{agent.Status{Reason: "none", Role: "leaderless", WaitingFor: "none"}, false, false, "to be armed"},
		{agent.Status{Reason: "vote-unsure", Role: "leading"}, false, true, "the other member"},
		{agent.Status{Reason: "mode-observe", Mode: "observe"}, false, true, "mode is observe"},
	} {
		if text, done := evaluateAgent(c.st, c.healthy, otherAgentsNote); done != c.done || !strings.Contains(text, c.text) {
			t.Errorf("%+v: %q, %v", c, text, done)
		}
	}
}
