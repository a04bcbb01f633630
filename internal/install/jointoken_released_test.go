package install

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"twok/internal/authority"
)

// A join token that a release has printed is read whole, and the same arbiter gets the same one
// today, because a released member refuses any other spelling.
func TestReleasedJoinTokens(t *testing.T) {
	dirs, err := filepath.Glob("../../testing/repo/compat/testdata/*/stored/join")
	if err != nil || len(dirs) == 0 {
		t.Fatalf("no release has a stored join token: %v", err)
	}
	for _, dir := range dirs {
		stored := func(name string) string {
			text, err := os.ReadFile(filepath.Join(dir, name))
			if err != nil {
				t.Fatal(err)
			}
			return strings.TrimSpace(string(text))
		}
		text := stored("join-token")
		want := joinToken{url: stored("url"), secret: stored("token"),
			caHash: authority.PublicKeyHash(authority.FirstCertificate([]byte(stored("ca.pem"))))}
		if got, err := parseJoinToken(text); err != nil || got != want || !HasJoinToken(text) {
			t.Errorf("%s is read as %+v, want %+v: %v", dir, got, want, err)
		}
		if again := want.encode(); again != text {
			t.Errorf("%s is written again as %s", dir, again)
		}
	}
}
