package stores

import (
	"encoding/base64"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"twok/internal/certfile"
	"twok/testing/lab"
)

func TestCredentialsWithAKnownEnd(t *testing.T) {
	file := func(text string) string {
		path := filepath.Join(t.TempDir(), "file")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	ca := lab.NewCA("x")
	cert, key := ca.Files(t)
	end := ca.Leaf.NotAfter
	date := end.UTC().Format(time.RFC3339)
	token := func(lifetime int64) string {
		claims := fmt.Appendf(nil, `{"iat":%d,"exp":%d}`, end.Unix()-lifetime, end.Unix())
		return "e30." + base64.RawURLEncoding.EncodeToString(claims) + ".x"
	}
	kubeconfig := file(fmt.Sprintf(`
clusters: [{name: x, cluster: {server: "https://127.0.0.1:1", certificate-authority: %s}}]
users: [{name: x, user: {client-certificate: %[1]s, client-key: %s, tokenFile: %s}}]
contexts: [{name: x, context: {cluster: x, user: x}}]
current-context: x`, cert, key, file(token(1e7))))
	const azure = "azblob://box/b?storage_account=account"
	for _, c := range []struct {
		url  string
		want int
		env  []string
	}{
		{azure, 1, []string{envCredentials, file("sv=2022-11-02&sig=x&se=" + date)}},
		{azure, 0, []string{envCredentials, file("sv=2022-11-02&sig=x&si=policy")}},
		{azure, 0, []string{envCredentials, file("garbage")}},
		{"https://x/y", 2, []string{envCert, cert, envTokenFile, file(token(1e7))}},
		{"https://x/y", 0, []string{envTokenFile, file(token(3600))}},
		{"https://x/y", 0, []string{envTokenFile, file("a.b.c")}},
		{"etcd://x:1/y", 2, []string{envCert, cert, envCA, cert}},
		{"configmap://x/y", 3, []string{"KUBECONFIG", kubeconfig}},
		{"s3://x/y", 1, []string{"AWS_SESSION_TOKEN", "x", "AWS_CREDENTIAL_EXPIRATION", date}},
	} {
		t.Run(c.url, func(t *testing.T) {
			for v := range slices.Chunk(c.env, 2) {
				t.Setenv(v[0], v[1])
			}
			got := Credentials(c.url)
			isWrong := func(c certfile.Lifetime) bool { return !c.End.Equal(end) }
			if len(got) != c.want || slices.ContainsFunc(got, isWrong) {
				t.Errorf("%v, want %d that end at %v", got, c.want, end)
			}
		})
	}
}

func TestStartOfAWebToken(t *testing.T) {
	for claims, want := range map[string]time.Time{
		`{"exp":1e9}`: {}, `{"nbf":5,"exp":1e9}`: time.Unix(5, 0)} {
		got := webToken("e30." + base64.RawURLEncoding.EncodeToString([]byte(claims)) + ".x")
		if !got.Start.Equal(want) || got.End.IsZero() {
			t.Errorf("%s: %v", claims, got)
		}
	}
}
