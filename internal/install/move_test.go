package install

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"twok/arbiter"
	"twok/internal/pair/clientport"
	"twok/internal/pair/stores"
)

// In a move each store is sent its own credentials, and never the other's.
func TestMoveKeepsCredentialsApart(t *testing.T) {
	var sent atomic.Value
	server := func() string {
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			sent.Store(r.Header.Get("Authorization"))
			w.WriteHeader(http.StatusForbidden)
		}))
		t.Cleanup(s.Close)
		return s.URL
	}
	// store returns the URL of a new store, and the variables with this identity for it.
	store := func(t *testing.T, kind, identity string) (string, []string) {
		if kind == "s3" {
			return "s3://bucket/pair?region=x&path-style=true&endpoint=" + server(),
				[]string{"AWS_ACCESS_KEY_ID=" + identity, "AWS_SECRET_ACCESS_KEY=x",
					"AWS_EC2_METADATA_DISABLED=true"}
		}
		file := filepath.Join(t.TempDir(), "token")
		if err := os.WriteFile(file, []byte(identity), 0o600); err != nil {
			t.Fatal(err)
		}
		return server() + "/pair", []string{"TWOK_ARBITER_TOKEN_FILE=" + file}
	}
	for _, move := range []string{"http to http", "http to s3", "s3 to http", "s3 to s3"} {
		t.Run(move, func(t *testing.T) {
			from, to, _ := strings.Cut(move, " to ")
			old, installed := store(t, from, "OLDIDENTITY")
			next, given := store(t, to, "NEWIDENTITY")
			installAs(t, strings.Join(append(installed, "TWOK_ARBITER="+old), "\n"), "")
			for _, v := range given {
				name, value, _ := strings.Cut(v, "=")
				t.Setenv(name, value)
			}
			check := func(want string, r arbiter.Register, err error) {
				if err != nil {
					t.Fatal(err)
				}
				sent.Store("")
				_, _, err = r.Read(t.Context())
				if got := sent.Load().(string); !strings.Contains(got, want) {
					t.Errorf("the store of %s is sent %q: %v", want, got, err)
				}
			}
			target := Target{Arbiter: next, OldArbiter: old, Binds: true, Rebind: true,
				Members: &clientport.Config{URLs: []string{server()}}}
			if err := target.Complete(t.Context(), nil, io.Discard); err != nil {
				t.Fatal(err)
			}
			r, err := target.OpenOldArbiter()
			check("OLDIDENTITY", r, err)
			r, err = stores.OpenFlag(next, nil)
			check("NEWIDENTITY", r, err)
		})
	}
}
