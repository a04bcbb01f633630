package install

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"twok/arbiter"
	"twok/internal/pair/clientport"
	"twok/internal/pair/stores"
)

// refusingServer refuses each request, and keeps its Authorization header. It keeps them all,
// because a read of S3 sends a second request in the background.
type refusingServer struct {
	*httptest.Server
	mu   sync.Mutex
	sent []string
}

func newRefusingServer(t *testing.T) *refusingServer {
	s := &refusingServer{}
	s.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.sent = append(s.sent, r.Header.Get("Authorization"))
		w.WriteHeader(http.StatusForbidden)
	}))
	t.Cleanup(s.Close)
	return s
}

// wantOnly fails unless the server was asked, and always with this identity.
func (s *refusingServer) wantOnly(t *testing.T, identity string) {
	t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.sent) == 0 {
		t.Errorf("the store of %s is sent nothing", identity)
	}
	for _, got := range s.sent {
		if !strings.Contains(got, identity) {
			t.Errorf("the store of %s is sent %q", identity, got)
		}
	}
}

// In a move each store is sent its own credentials, and never the other's.
func TestMoveKeepsCredentialsApart(t *testing.T) {
	// Both stores have it, so that no mix-up of their variables sends the AWS chain off this machine.
	const noMetadata = "AWS_EC2_METADATA_DISABLED=true"
	// store returns the URL of a store at this server, and the variables with this identity for it.
	store := func(t *testing.T, kind, server, identity string) (string, []string) {
		if kind == "s3" {
			return "s3://bucket/pair?region=x&path-style=true&endpoint=" + server,
				[]string{"AWS_ACCESS_KEY_ID=" + identity, "AWS_SECRET_ACCESS_KEY=x", noMetadata}
		}
		file := filepath.Join(t.TempDir(), "token")
		if err := os.WriteFile(file, []byte(identity), 0o600); err != nil {
			t.Fatal(err)
		}
		return server + "/pair", []string{"TWOK_ARBITER_TOKEN_FILE=" + file, noMetadata}
	}
	for _, move := range []string{"http to http", "http to s3", "s3 to http", "s3 to s3"} {
		t.Run(move, func(t *testing.T) {
			from, to, _ := strings.Cut(move, " to ")
			oldServer, nextServer := newRefusingServer(t), newRefusingServer(t)
			old, installed := store(t, from, oldServer.URL, "OLDIDENTITY")
			next, given := store(t, to, nextServer.URL, "NEWIDENTITY")
			installAs(t, strings.Join(append(installed, "TWOK_ARBITER="+old), "\n"), "")
			for _, v := range given {
				name, value, _ := strings.Cut(v, "=")
				t.Setenv(name, value)
			}
			read := func(r arbiter.Register, err error) {
				if err != nil {
					t.Fatal(err)
				}
				if _, _, err := r.Read(t.Context()); arbiter.Class(err) != arbiter.ErrForbidden {
					t.Fatalf("the read ends with %v, and not with the store's refusal", err)
				}
			}
			target := Target{Arbiter: next, OldArbiter: old, Binds: true, Rebind: true,
				Members: &clientport.Config{URLs: []string{newRefusingServer(t).URL}}}
			if err := target.Complete(t.Context(), nil, io.Discard); err != nil {
				t.Fatal(err)
			}
			read(target.OpenOldArbiter())
			read(stores.OpenFlag(next, nil))
			oldServer.wantOnly(t, "OLDIDENTITY")
			nextServer.wantOnly(t, "NEWIDENTITY")
		})
	}
}
