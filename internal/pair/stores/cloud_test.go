package stores

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"twok/testing/lab"
)

// Opening a store sends nothing.
func TestMistakesInURLsAndVariables(t *testing.T) {
	const azure, sas = "azblob://twok/pair?storage_account=acct", "sv=1&sig=SECRETSECRET"
	const key = "AZURE_STORAGE_SAS_TOKEN=" + sas
	for _, c := range [][3]string{
		{azure, "", "no credentials; set " + envCredentials},
		{azure, key + " " + envTokenFile + "=x", "unset it"},
		{azure, "AZURE_STORAGE_KEY=SECRET", "from AZURE_STORAGE_KEY"},
		{azure + "&" + sas, "", "does not belong in a URL"},
		{azure + "&endpoint=http://store.invalid", key, "plain text"},
		{azure + "-secondary", key, "stale values"},
		{"azblob://twok/pair", key + " AZURE_STORAGE_ACCOUNT=mine", "?storage_account=mine"},
		{"azblob://twok?storage_account=acct", key, "has no record name"},
		{"https://acct.blob.core.windows.net/twok/pair?" + sas, "", azure},
		{"s3://twok/pair?endpoint=https://acct.blob.core.windows.net", "", azure},
		{"az://twok/pair", "", azureURL},
		{"s3://twok/pair?endpoint=https://storage.googleapis.com", "", "gs://twok/pair"},
		{"s3://twok/pair", "AWS_ENDPOINT_URL=https://storage.googleapis.com", "gs://twok/pair"},
		{"https://twok.storage.googleapis.com/pair", "", "gs://twok/pair"},
		{"gcs://twok/pair", "", "gs://twok/pair"},
		{"gs://twok/pair", "", envGoogle},
		{"gs://twok/pair", envGoogle + "={SECRET}", "path of the key file"},
		{"https://a.invalid/pair", envUseProxy + "=perhaps", "true or false"},
		{"https://a.invalid/pair", envUseProxy + "=true", "HTTPS_PROXY is not"},
		{"https://a.invalid/pair", envUseProxy + "=true HTTPS_PROXY=https://u:SECRET@p.invalid", "must be http://"},
		{"http://a.invalid/pair", envUseProxy + "=true", "without TLS"},
	} {
		vars := map[string]string{}
		for v := range strings.FieldsSeq(c[1]) {
			name, value, _ := strings.Cut(v, "=")
			vars[name] = value
		}
		if _, err := OpenWith(c[0], vars); err == nil || !strings.Contains(err.Error(), c[2]) || strings.Contains(err.Error(), "SECRET") {
			t.Errorf("%q: %v", c, err)
		}
	}
	if _, err := OpenWith("https://a.invalid/pair?"+sas, nil); err != nil {
		t.Errorf("another server's signed URL: %v", err)
	}
}

func TestCredentialsFromPowerShell(t *testing.T) {
	for url, text := range map[string]string{
		"azblob://twok/pair?storage_account=acct": `"` + lab.AzureKey + "\"\n", "gs://twok/pair": lab.GoogleKey(t, true),
	} {
		saved := []byte{0xff, 0xfe}
		for _, c := range []byte(strings.ReplaceAll(text, "\n", "\r\n")) {
			saved = append(saved, c, 0)
		}
		file := filepath.Join(t.TempDir(), "credentials")
		if err := os.WriteFile(file, saved, 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := OpenWith(url, map[string]string{envCredentials: file}); err != nil {
			t.Error(err)
		}
	}
}

func TestProxyIsOptIn(t *testing.T) {
	env := secrets{getenv: func(name string) string {
		return map[string]string{"https_proxy": "127.0.0.1:1", "NO_PROXY": "near.invalid"}[name]
	}}
	if proxy, err := env.chosenProxy("https"); proxy != nil || err != nil {
		t.Errorf("an installed pair has lost its route: %v", err)
	}
	if env.unusedProxyHint("https://far.invalid/pair") == "" || env.unusedProxyHint("https://near.invalid/pair") != "" {
		t.Error("the hint is for a host that the proxy would serve")
	}
}

func TestAKeyInPlaceOfItsFileIsNotPrinted(t *testing.T) {
	secret := strings.Repeat("c2VjcmV0", 40)
	for _, key := range []string{"ewog" + secret, "-----BEGIN PRIVATE KEY-----" + secret, "{" + secret} {
		_, err := OpenWith("gs://bucket/pair", map[string]string{envGoogle: key})
		if err == nil || strings.Contains(err.Error(), secret) {
			t.Error(err)
		}
	}
}
