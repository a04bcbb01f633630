package stores

import (
	"errors"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"

	"twok/arbiter"
)

func TestMissingFileMayAppearLater(t *testing.T) {
	asked := make(chan string, 10)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		asked <- r.Header.Get("Authorization")
		http.NotFound(w, r)
	}))
	defer server.Close()
	token := filepath.Join(t.TempDir(), "token")
	t.Setenv(envTokenFile, token)
	if _, err := OpenFlag(server.URL+"/pair", nil); !errors.Is(err, fs.ErrNotExist) {
		t.Fatalf("the agent could not see that a file is missing: %v", err)
	}
	r := OpenLater(server.URL+"/pair", nil)
	if err := r.CompareAndSwap(t.Context(), arbiter.Absent, nil); !errors.Is(err, arbiter.ErrMisconfigured) {
		t.Errorf("without the file: %v", err)
	}
	if err := os.WriteFile(token, []byte("secret\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, _, err := r.Read(t.Context()); len(asked) == 0 || <-asked != "Bearer secret" {
		t.Errorf("with the file, the store did not get the token: %v", err)
	}
}
