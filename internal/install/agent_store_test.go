package install

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"twok/arbiter"
	"twok/arbiter/httpcas"
	"twok/internal/authority"
	"twok/internal/connect"
	"twok/internal/daemon/setting"
	"twok/internal/install/systemd"
	"twok/internal/pair/stores"
	"twok/internal/ui"
	"twok/testing/lab"
)

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// reinstalling is a run of the installer that finds these settings, and none in its environment.
func reinstalling(t *testing.T, settings ...string) (*installation, *strings.Builder) {
	for _, v := range os.Environ() {
		if name, _, _ := strings.Cut(v, "="); credentialGroup(name) != "" {
			t.Setenv(name, "")
			noError(t, os.Unsetenv(name))
		}
	}
	log := new(strings.Builder)
	in := &installation{service: Agent(), options: Options{Log: log}}
	in.service.SettingsFile = filepath.Join(t.TempDir(), "agent.env")
	noError(t, os.WriteFile(in.service.SettingsFile, []byte(strings.Join(settings, "\n")), 0o600))
	var err error
	in.Settings, err = systemd.ReadSettings(in.service.SettingsFile)
	noError(t, err)
	return in, log
}

func TestCloudCredentialsBecomeAFile(t *testing.T) {
	file := filepath.Join(t.TempDir(), "key.json")
	noError(t, os.WriteFile(file, []byte("google's"), 0o600))
	for url, want := range map[string]string{"gs://b/pair": "google's", "azblob://c/pair": "azure's"} {
		in, _ := reinstalling(t, "TWOK_ARBITER="+url)
		t.Setenv("GOOGLE_APPLICATION_CREDENTIALS", file)
		t.Setenv("AZURE_STORAGE_KEY", "azure's")
		noError(t, in.storeGiven())
		noError(t, in.provideFiles())
		if f := in.Files; len(f) != 1 || string(f[0].Data) != want || f[0].Secrecy != systemd.Secret ||
			f[0].Path != in.get("arbiter-credentials-file") || len(in.Settings.Environ()) != 2 {
			t.Errorf("%s: %+v, %q", url, f, in.Settings.Environ())
		}
	}
}

func TestAShellsVariableReplacesNoInstalledCredentials(t *testing.T) {
	in, _ := reinstalling(t, "TWOK_ARBITER=azblob://c/pair", "TWOK_ARBITER_CREDENTIALS_FILE=/f")
	t.Setenv("AZURE_STORAGE_KEY", "for backups")
	noError(t, in.storeGiven())
	taken := credentialsFrom(map[string]string{"TWOK_ARBITER_CREDENTIALS_FILE": "/f"}, os.Environ())
	if len(in.Files) != 0 || len(taken) != 1 {
		t.Errorf("%+v, %v", in.Files, taken)
	}
}

func TestSessionTokenIsWarnedOfUntilItIsReplaced(t *testing.T) {
	in, log := reinstalling(t, "TWOK_ARBITER=s3://b/pair", "AWS_ACCESS_KEY_ID=old", "AWS_SESSION_TOKEN=old")
	noError(t, in.storeGiven())
	t.Setenv("AWS_ACCESS_KEY_ID", "permanent")
	noError(t, in.storeGiven())
	if strings.Count(log.String(), "nothing renews") != 1 || in.Settings.Get("AWS_SESSION_TOKEN") != "" {
		t.Errorf("%q: %s", in.Settings.Environ(), log)
	}
}

// The join, and then each kind of connection of an agent with the settings that it has stored.
func TestJoinThroughAProxy(t *testing.T) {
	const host, record = "arbiter.invalid", "https://arbiter.invalid:7379/pair"
	ca := lab.NewCA("ca")
	caPEM, _ := ca.PEM()
	cert, key := ca.Issue(host, lab.ValidAt(host)).PEM()
	pair, err := tls.X509KeyPair(append(cert, caPEM...), key)
	noError(t, err)
	root, err := x509.ParseCertificate(pair.Certificate[1])
	noError(t, err)
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		io.Copy(io.Discard, r.Body)
		w.Header().Set("ETag", `"1"`)
	}))
	s.TLS = &tls.Config{Certificates: []tls.Certificate{pair}}
	s.StartTLS()
	defer s.Close()

	in, _ := reinstalling(t, "TWOK_ARBITER_USE_PROXY=true", "HTTPS_PROXY="+lab.Tunnel(t, host+":7379", s.Listener.Addr().String()))
	t.Setenv("HTTPS_PROXY", "") // the installer sets it
	in.options.JoinToken = func(context.Context) (string, error) {
		return joinToken{url: record, caHash: authority.PublicKeyHash(root), secret: "s"}.encode(), nil
	}
	noError(t, in.storeGiven())
	noError(t, in.join(t.Context()))
	for _, f := range in.Files {
		noError(t, os.WriteFile(f.Path, f.Data, 0o600))
	}
	for _, v := range in.Settings.Environ() {
		name, value, _ := strings.Cut(v, "=")
		t.Setenv(name, value)
	}

	r, err := stores.Open(record, nil)
	noError(t, err)
	noError(t, r.(*httpcas.Register).Reach(t.Context()))
	for range 3 {
		_, v, err := r.Read(connect.Ahead(t.Context()))
		noError(t, err)
		noError(t, r.CompareAndSwap(connect.Ahead(t.Context()), v, []byte("x")))
	}
	if chain, err := stores.Certificates(t.Context(), record); len(chain) != 2 {
		t.Errorf("%d certificates: %v", len(chain), err)
	}
	r, err = stores.Open("https://"+host+":1/pair", nil)
	noError(t, err)
	err = r.CompareAndSwap(t.Context(), arbiter.Absent, []byte("x"))
	if arbiter.Class(err) != arbiter.ErrUnavailable || !strings.Contains(err.Error(), "403 Forbidden to CONNECT") {
		t.Errorf("a port that the proxy refuses: %v", err)
	}
}

func TestAnotherKindOfStoreGetsNoServersToken(t *testing.T) {
	for url, want := range map[string]string{"gs://b/pair": "", "s3://b/pair": "", "etcd://h:2379/pair": "",
		"configmap://n/pair": "", "https://old/new": "/ca/token"} {
		in, _ := reinstalling(t, "TWOK_ARBITER=https://old/pair", "TWOK_ARBITER_CA_FILE=/ca", "TWOK_ARBITER_TOKEN_FILE=/token")
		in.options.Values = map[string]string{"arbiter": url}
		noError(t, in.storeGiven())
		if got := in.get("arbiter-ca-file") + in.get("arbiter-token-file"); got != want {
			t.Errorf("%s: %q", url, got)
		}
	}
}

func TestAnotherHostGetsNoInstalledSecretUnasked(t *testing.T) {
	const (
		token    = "TWOK_ARBITER=https://old/pair\nTWOK_ARBITER_TOKEN_FILE=/token"
		password = "TWOK_ARBITER=etcd://a:1,b:1/pair\nTWOK_ARBITER_PASSWORD_FILE=/password"
		sas      = "TWOK_ARBITER=azblob://c/pair?storage_account=one\nTWOK_ARBITER_CREDENTIALS_FILE=/sas"
		key      = "TWOK_ARBITER=gs://b/pair\nTWOK_ARBITER_CREDENTIALS_FILE=/key"
	)
	for _, c := range []struct{ installed, url, flag, value, asksFor string }{
		{token, "https://new/pair", "", "", "--arbiter-token-file"},
		{token + "\nTWOK_ARBITER_CA_FILE=/ca", "https://new/pair", "", "", "--arbiter-token-file"},
		{token, "http://new/pair", "", "", "--arbiter-token-file"},
		{password, "etcd://a:1,c:1/pair", "", "", "--arbiter-password-file"},
		{sas, "azblob://c/pair?storage_account=two", "", "", "--arbiter-credentials-file"},
		{key, "gs://b/pair?endpoint=https://other", "", "", "--arbiter-credentials-file"},
		{token, "https://OLD/other", "arbiter-ca-file", "/other", ""},
		{token, "https://new/pair", "arbiter-token-file", "/token", ""},
		{token, "https://new/pair", "arbiter-token-file", "", ""},
		{password, "etcd://b:1/pair", "", "", ""},
		{sas, "azblob://d/pair?storage_account=one", "", "", ""},
		{sas, "azblob://c/pair?storage_account=two", "AZURE_STORAGE_KEY", "new", ""},
	} {
		in, _ := reinstalling(t, c.installed)
		in.options.Values = map[string]string{"arbiter": c.url}
		if strings.HasPrefix(c.flag, "AZURE") {
			t.Setenv(c.flag, c.value)
		} else if c.flag != "" {
			in.options.Values[c.flag] = c.value
		}
		err := in.storeGiven()
		if (err != nil) != (c.asksFor != "") || !strings.Contains(ui.HintOf(err), c.asksFor) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestAnotherHostGetsNoLeftoverToken(t *testing.T) {
	const variable = "TWOK_ARBITER_TOKEN_FILE"
	for _, former := range []string{"https://old/pair", "s3://b/pair", "etcd://h:2379/pair"} {
		for _, isNamed := range []bool{false, true} {
			in, _ := reinstalling(t, "TWOK_ARBITER="+former)
			token := in.service.copyPath(variable)
			noError(t, os.WriteFile(token, []byte("the former store's"), 0o600))
			if isNamed {
				in.Settings.Set(variable, token)
			}
			in.options.Values = map[string]string{"arbiter": "https://SECRET@new/pair"}
			err := in.storeGiven()
			if err == nil || !strings.Contains(err.Error(), token) || strings.Contains(err.Error(), "SECRET") {
				t.Errorf("from %s, with a setting: %t: %v", former, isNamed, err)
			}
		}
	}
}

func TestOnlyAFirstInstallationTakesATokenThatItFinds(t *testing.T) {
	for name, c := range map[string]struct {
		hasUnit bool
		record  string
		takes   bool
	}{
		"an installed agent":    {true, server, false},
		"a removed one is back": {false, server, false},
		"another pair":          {false, server + "-other", true},
	} {
		in, _ := planningBackups(t, c.hasUnit, Options{}, []string{"TWOK_ARBITER=" + server},
			"arbiter="+c.record)
		token, missing := in.get("arbiter-token-file"), in.missingArbiterFiles()
		if (token != "") != c.takes || strings.Contains(missing, "--arbiter-token-file") == c.takes {
			t.Errorf("%s: the token is %q, and there is no %s", name, token, missing)
		}
	}
}

// Otherwise --purge would leave it for the next first installation.
func TestATokenIsDeletedWithItsSetting(t *testing.T) {
	in, _ := planningBackups(t, true, Options{},
		[]string{"TWOK_ARBITER=" + server, "TWOK_ARBITER_TOKEN_FILE=DIR/arbiter-token"},
		"arbiter-token-file=")
	if want := in.service.copyPath("TWOK_ARBITER_TOKEN_FILE"); !slices.Contains(in.Obsolete, want) {
		t.Errorf("deletes %q, keeps %q", in.Obsolete, in.Settings.Environ())
	}
}

func TestAMoveFromEtcdSaysWhichCredentialsItDrops(t *testing.T) {
	in, log := reinstalling(t, "TWOK_ARBITER=etcd://h:2379/pair", "TWOK_ARBITER_USER=twok",
		"TWOK_ARBITER_PASSWORD_FILE=/password")
	in.options.Values = map[string]string{"arbiter": "https://new/pair"}
	noError(t, in.storeGiven())
	for _, flag := range []string{"arbiter-user", "arbiter-password-file"} {
		if in.get(flag) != "" || !strings.Contains(log.String(), "--"+flag+" of the former store") {
			t.Errorf("--%s is %q; output: %s", flag, in.get(flag), log)
		}
	}
	if n := strings.Count(log.String(), "\n"); n != 2 {
		t.Errorf("%d lines: %s", n, log)
	}
}

// twok pair join passes its invitation's files in Values, and may find a removed agent's settings.
func TestAMoveKeepsTheCallersCredentials(t *testing.T) {
	in, log := reinstalling(t, "TWOK_ARBITER=etcd://h:2379/pair")
	in.options.Values = map[string]string{"arbiter": "https://new/pair",
		"arbiter-ca-file": "/ca", "arbiter-token-file": "/token"}
	noError(t, in.storeGiven())
	if got := in.get("arbiter-ca-file") + in.get("arbiter-token-file"); got != "/ca/token" {
		t.Errorf("%q; output: %s", got, log)
	}
}

func TestAMoveToHTTPSTakesTheCAFromItsUsualPlace(t *testing.T) {
	for _, formerIsElsewhere := range []bool{false, true} {
		in, log := reinstalling(t, "TWOK_ARBITER=etcd://h:2379/pair", "TWOK_ARBITER_CA_FILE=/ca")
		ca := in.service.copyPath("TWOK_ARBITER_CA_FILE")
		noError(t, os.WriteFile(ca, []byte("the new store's"), 0o600))
		if !formerIsElsewhere {
			in.Settings.Set("TWOK_ARBITER_CA_FILE", ca)
		}
		in.options.Values = map[string]string{"arbiter": "https://new/pair"}
		noError(t, in.storeGiven())
		noError(t, in.addArbiterAccess())
		dropped := strings.Contains(log.String(), "dropped")
		kept := strings.Contains(log.String(), ca+" is used for the new store too")
		if got := in.get("arbiter-ca-file"); got != ca || dropped != formerIsElsewhere || kept == dropped {
			t.Errorf("the CA is %q; output: %s", got, log)
		}
	}
}

func TestAMoveToAnotherCloudDropsTheCredentials(t *testing.T) {
	for url, want := range map[string]string{"azblob://c/pair": "", "gs://other/pair": "/key.json"} {
		in, _ := reinstalling(t, "TWOK_ARBITER=gs://b/pair", "TWOK_ARBITER_CREDENTIALS_FILE=/key.json")
		in.options.Values = map[string]string{"arbiter": url}
		noError(t, in.storeGiven())
		if got := in.get("arbiter-credentials-file"); got != want {
			t.Errorf("%s: %q", url, got)
		}
	}
}

func TestAMoveByJoinTokenAdvisesNoCredentials(t *testing.T) {
	in, log := reinstalling(t, "TWOK_ARBITER=etcd://h:2379/pair", "TWOK_ARBITER_USER=twok")
	in.options.Values = map[string]string{"arbiter": "https://new/pair"}
	in.options.JoinToken = func(context.Context) (string, error) { return "", nil }
	noError(t, in.storeGiven())
	if want := "--arbiter-user of the former store is dropped\n"; log.String() != want {
		t.Errorf("output: %s", log)
	}
}

func TestAMoveToEtcdKeepsTheGivenCredentials(t *testing.T) {
	in, _ := reinstalling(t, "TWOK_ARBITER=https://old/pair", "TWOK_ARBITER_CA_FILE=/ca", "TWOK_ARBITER_TOKEN_FILE=/token")
	in.options.Values = map[string]string{"arbiter": "etcd://h:2379/pair"}
	for flag, value := range map[string]string{"arbiter-ca-file": "/new-ca", "arbiter-user": "twok"} {
		s := setting.Text(new(string), flag, "")
		noError(t, s.Offer(setting.Variable(flag), value))
		in.options.Settings = append(in.options.Settings, s)
	}
	noError(t, in.storeGiven())
	got := in.get("arbiter-ca-file") + " " + in.get("arbiter-user") + " " + in.get("arbiter-token-file")
	if got != "/new-ca twok " {
		t.Errorf("CA, user and token: %q", got)
	}
}

func TestAMoveDeletesTheOldCredentials(t *testing.T) {
	const cloud, token, aws = "TWOK_ARBITER_CREDENTIALS_FILE", "TWOK_ARBITER_TOKEN_FILE", "AWS_SHARED_CREDENTIALS_FILE"
	for _, c := range []struct {
		from, to, variable string
		own, others        string // further settings, where FILE is the copy
		deleted            bool
	}{
		{"gs://b/p", "https://h/p", cloud, "", "", true},
		{"azblob://c/p", "s3://b/p", cloud, "", "", true},
		{"https://h/p", "s3://b/p", token, "", "", true},
		{"s3://b/p", "https://h/p", aws, "AWS_SECRET_ACCESS_KEY=SECRET", "", true},
		{"configmap://n/p", "https://h/p", "KUBECONFIG", "", "", true},
		{"gs://b/p", "gs://c/p", cloud, "", "", false},
		{"s3://b/p", "s3://c/p", aws, "", "", false},
		{"s3://b/p", "https://h/p", aws, "TWOK_FORMER_ARBITER=s3://b/p", "", false},
		{"https://h/p", "s3://b/p", token, "TWOK_PASSWORD_FILE=FILE", "", false},
		{"configmap://n/p", "https://h/p", "KUBECONFIG", "", "TWOK_KUBECONFIG=FILE", false},
	} {
		in, _ := reinstalling(t)
		file := in.service.copyPath(c.variable)
		for path, text := range map[string]string{
			file: "SECRET", filepath.Join(filepath.Dir(file), "other.env"): c.others,
			in.service.SettingsFile: "TWOK_ARBITER=" + c.from + "\n" + c.variable + "=FILE\n" + c.own,
		} {
			noError(t, os.WriteFile(path, []byte(strings.ReplaceAll(text, "=FILE", "="+file)), 0o600))
		}
		in.service.plan = nil // it would look for etcd
		in.options.RunAs, in.options.Values = "root", map[string]string{"arbiter": c.to}
		noError(t, in.prepare(t.Context()))
		if (len(in.Obsolete) > 0) != c.deleted || c.deleted && in.Obsolete[0] != file || in.Settings.Get("AWS_SECRET_ACCESS_KEY") != "" {
			t.Errorf("%+v: deletes %q, keeps %q", c, in.Obsolete, in.Settings.Environ())
		}
	}
}
