package stores

import (
	"encoding/pem"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"twok/arbiter/httpcas"
)

func TestBackupCredentialsStayWithTheirStore(t *testing.T) {
	dir := t.TempDir()
	file := func(name, text string) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	t.Setenv("AWS_ACCESS_KEY_ID", "chain")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "secret")
	seen := make(chan string, 1)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		seen <- r.Header.Get("Authorization") + r.URL.Query().Get("sig") + "."
		w.WriteHeader(http.StatusForbidden)
	}))
	defer server.Close()
	type vars = map[string]string
	const elsewhere = "http://127.0.0.1:1"
	var (
		hosted = server.URL + "/pair"
		s3     = "s3://bucket/pair?path-style=true&endpoint="
		azure  = "azblob://bucket/pair?storage_account=lab&endpoint="
		token  = vars{envTokenFile: file("token", "arbiters")}
		sas    = vars{envCredentials: file("sas", "sv=1&sig=arbiters")}
		awsKey = file("aws", "[default]\naws_access_key_id=own\naws_secret_access_key=secret\n")
	)
	for _, c := range []struct {
		backup, arbiter string
		vars            vars
		sent, refusal   string
	}{
		{hosted, hosted, token, "Bearer arbiters.", ""},
		{hosted + "/", server.URL + "/other?consistent=true", token, "Bearer arbiters.", ""},
		{hosted, elsewhere + "/pair", token, "", ""},
		{hosted, "", token, "", ""},
		{hosted, hosted, vars{envTokenFile: token[envTokenFile],
			"TWOK_BACKUP_TOKEN_FILE": file("own", "own")}, "Bearer own.", ""},
		{hosted, hosted, vars{"TWOK_BACKUP_TOKEN": "secret"}, "", "set TWOK_BACKUP_TOKEN_FILE"},
		{s3 + server.URL, hosted, token, "Credential=chain/", ""},
		{s3 + server.URL, s3 + server.URL, nil, "Credential=chain/", ""},
		{s3 + server.URL, s3 + elsewhere, nil, "", "set TWOK_BACKUP_CREDENTIALS_FILE"},
		{s3 + server.URL, s3 + elsewhere, vars{"TWOK_BACKUP_CREDENTIALS_FILE": awsKey},
			"Credential=own/", ""},
		{azure + server.URL, azure + server.URL, sas, "arbiters.", ""},
		{azure + server.URL, azure + elsewhere, sas, "", "set TWOK_BACKUP_CREDENTIALS_FILE"},
		{azure + server.URL, azure + elsewhere, vars{"AZURE_STORAGE_SAS_TOKEN": "sv=1&sig=arbiters"},
			"", "set TWOK_BACKUP_CREDENTIALS_FILE"},
		{azure + server.URL, hosted, vars{"AZURE_STORAGE_SAS_TOKEN": "sv=1&sig=makers"}, "makers.", ""},
	} {
		store, err := OpenBackupWith(c.backup, c.arbiter, c.vars)
		if c.refusal != "" || err != nil {
			if c.refusal == "" || err == nil || !strings.Contains(err.Error(), c.refusal) {
				t.Errorf("%+v: %v", c, err)
			}
			continue
		}
		_, err = store.List(t.Context(), "log")
		if err == nil || !strings.Contains(err.Error(), "403") {
			t.Fatalf("%+v: %v", c, err)
		}
		if sent := <-seen; !strings.Contains(sent, c.sent) || c.sent == "" && sent != "." {
			t.Errorf("%+v: the store got %q", c, sent)
		}
	}
}

func TestBackupURLsThatAreRefused(t *testing.T) {
	for url, words := range map[string]string{
		"backups":                             "neither an absolute path nor a URL",
		"file://host/backups":                 "three slashes",
		"etcd://127.0.0.1:1/pair":             "no backups",
		"ftp://127.0.0.1:1/pair":              "not supported",
		"s3://bucket/":                        "no path",
		"s3://bucket/pair?zone=1":             `no parameter "zone"`,
		"https://me:hunter2@127.0.0.1:1/a":    "TWOK_BACKUP_PASSWORD_FILE",
		"https://me:hunter2/x@127.0.0.1:1/a":  "no valid URL",
		"https://127.0.0.1:1/a?token=hunter2": "no parameters",
		"azblob://bucket/a?sv=1&sig=" + strings.Repeat("hunter2", 6): "TWOK_BACKUP_CREDENTIALS_FILE",
	} {
		_, err := OpenBackupWith(url, "", nil)
		if err == nil || !strings.Contains(err.Error(), words) ||
			strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: %v, want %q and no secret", url, err, words)
		}
	}
}

func TestBackupsTrustOnlyTheirOwnCA(t *testing.T) {
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set(httpcas.HeaderBackups, "1")
	}))
	defer server.Close()
	ca := filepath.Join(t.TempDir(), "ca.pem")
	text := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	if err := os.WriteFile(ca, text, 0o600); err != nil {
		t.Fatal(err)
	}
	url := server.URL + "/pair"
	for _, c := range []struct {
		variable, arbiter string
		trusted           bool
	}{{envCA, url, true}, {envCA, "", false}, {"TWOK_BACKUP_CA_FILE", "", true}} {
		store, err := OpenBackupWith(url, c.arbiter, map[string]string{c.variable: ca})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := store.List(t.Context(), "log"); (err == nil) != c.trusted {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
