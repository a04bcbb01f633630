package stores

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

func TestSecretsNeedTLSBeyondLoopback(t *testing.T) {
	secret := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(secret, []byte("secret"), 0o600); err != nil {
		t.Fatal(err)
	}
	for url, refused := range map[string]bool{
		"http://arbiter.example/pair": true, "http://192.0.2.1:7379/pair": true,
		"etcd://127.0.0.1:2379,b.example:2379/pair": true,
		"https://arbiter.example/pair":              false, "http://[::1]:7379/pair": false,
		"http://localhost/pair": false, "etcd://b.example:2379/pair?tls=true": false,
	} {
		vars := map[string]string{envUser: "twok", envPasswordFile: secret}
		if _, err := OpenWith(url, vars); errors.Is(err, ErrPlainText) != refused || !refused && err != nil {
			t.Errorf("%s: %v", url, err)
		}
		vars[EnvInsecure] = "true"
		if _, err := OpenWith(url, vars); err != nil {
			t.Errorf("%s with --insecure: %v", url, err)
		}
	}
}

func TestLocation(t *testing.T) {
	for url, want := range map[string]string{
		"s3://b/k?consistent=true":               "s3://b/k",
		"s3://b/k?a=1&consistent=true&region=eu": "s3://b/k?a=1&region=eu",
		"s3://b/k?consistent=false":              "s3://b/k?consistent=false",
		"https://h/consistent=true":              "https://h/consistent=true",
	} {
		if got := Location(url); got != want || IsVouchedFor(url) != (url != want) {
			t.Errorf("%s: %s", url, got)
		}
	}
}
