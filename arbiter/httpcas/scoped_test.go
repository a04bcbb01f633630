package httpcas

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestScopedToken(t *testing.T) {
	tokens, access := filepath.Join(t.TempDir(), "tokens"), filepath.Join(t.TempDir(), "access")
	for file, text := range map[string]string{tokens: "older\nmaster\n", access: "shop token limited\n"} {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	accounts, err := NewLimitedAccounts("", tokens, access)
	if err != nil {
		t.Fatal(err)
	}
	derive := func(from, name string) string {
		token, err := ScopedToken(from, name)
		if err != nil {
			t.Fatal(err)
		}
		return token
	}
	shop := derive("master", "shop")
	for _, c := range []struct {
		token, key string
		want       error
	}{
		{shop, "shop", nil}, {shop, "shop.probe.1", nil}, {shop, "shop.3fa85f64", nil},
		{shop, "shop-2", errNotYours}, {shop, "billing", errNotYours},
		{strings.Replace(shop, "shop", "billing", 1), "billing", errWho},
		{derive("revoked", "shop"), "shop", errWho},
		{derive("limited", "billing"), "billing", errWho},
		{derive(shop, "billing"), "billing", errWho},
		{"master", "billing", nil},
	} {
		r := &http.Request{Header: http.Header{"Authorization": {Bearer(c.token)}}}
		if err := accounts.check(r, c.key); err != c.want {
			t.Errorf("%s for %s: %v", c.token, c.key, err)
		}
	}
}
