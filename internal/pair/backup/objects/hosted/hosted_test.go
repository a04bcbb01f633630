package hosted

import (
	"bytes"
	"context"
	"errors"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"twok/arbiter"
	"twok/arbiter/httpcas"
	"twok/internal/pair/backup/objects"
)

const (
	rootToken = "the-token-of-the-server"
	// shortTimeout stands for the server's limits on a record's request.
	shortTimeout = 500 * time.Millisecond
	kB           = 1000
)

type server struct {
	*testing.T
	url  string
	stop func()
}

func (s server) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

// start serves dir. With a negative quota the server knows no backups, like that of 0.5.0.
func start(t *testing.T, dir string, quota int64) server {
	s := server{T: t}
	tokens := filepath.Join(t.TempDir(), "tokens")
	s.must(os.WriteFile(tokens, []byte(rootToken), 0o600))
	accounts, err := httpcas.NewAccounts("", tokens)
	s.must(err)
	records, err := httpcas.NewServer(dir)
	s.must(err)
	if left := records.Leftovers(); len(left) > 0 {
		t.Errorf("leftovers: %q", left)
	}
	records.Require(accounts)
	ctx, cancel := context.WithCancel(t.Context())
	if quota >= 0 {
		records.HandleBackups(Handler(ctx, dir, quota))
	}
	web := httptest.NewUnstartedServer(nil)
	web.Config = records.HTTPServer(nil)
	web.Config.ReadTimeout = shortTimeout
	web.Config.WriteTimeout = 4 * shortTimeout
	web.Start()
	s.url = web.URL
	s.stop = sync.OnceFunc(func() {
		cancel()
		web.Close()
		s.must(records.Close())
	})
	t.Cleanup(s.stop)
	return s
}

// open uses the token that a pair of the name scope gets.
func (s server) open(key, scope string) (objects.Store, *httpcas.Register) {
	token, err := httpcas.ScopedToken(rootToken, scope)
	s.must(err)
	r, err := httpcas.New(httpcas.Config{URL: s.url + "/" + key,
		Authorization: func() (string, error) { return httpcas.Bearer(token), nil }})
	s.must(err)
	return Client(r.String(), r.Bulk()), r
}

func (s server) put(store objects.Store, name string, size int) error {
	return store.Put(s.Context(), name, bytes.NewReader(make([]byte, size)), int64(size))
}

func (s server) want(err, class error, words string) {
	s.Helper()
	if err == nil || class != nil && !errors.Is(err, class) || !strings.Contains(err.Error(), words) {
		s.Errorf("got %v, want %v with %q", err, class, words)
	}
}

// hold returns when the server reads an upload of 100 kB, of which it lacks the last byte.
func (s server) hold(store objects.Store) (rest *io.PipeWriter, result <-chan error) {
	r, w := io.Pipe()
	done := make(chan error, 1)
	go func() {
		done <- store.Put(s.Context(), "a/held", r, 100*kB)
		r.Close()
	}()
	_, err := w.Write(make([]byte, 100*kB-1))
	s.must(err)
	return w, done
}

func TestATokenOpensOnlyItsOwnBackups(t *testing.T) {
	s := start(t, t.TempDir(), 1000*kB)
	own, _ := s.open("one", "one")
	s.must(s.put(own, "a/b", 1))
	s.want(s.put(own, "a/b", 2), fs.ErrExist, "")
	foreign, _ := s.open("one", "two")
	_, getErr := foreign.Get(t.Context(), "a/b")
	_, listErr := foreign.List(t.Context(), "a")
	for _, err := range []error{
		getErr, listErr, s.put(foreign, "a/c", 1), foreign.Delete(t.Context(), "a/b")} {
		s.want(err, nil, "403")
	}
	other, r := s.open("two", "two")
	s.must(s.put(other, "a/b", 3))
	for _, path := range []string{"../one/a/b", "..%2Fone/a/b", "../one/", "../../lock"} {
		resp, err := (&http.Client{Transport: r.Bulk()}).Get(r.String() + httpcas.BackupsPath + path)
		s.must(err)
		s.must(resp.Body.Close())
		if resp.StatusCode != http.StatusBadRequest {
			t.Errorf("%s: %s", path, resp.Status)
		}
	}
	if all, err := own.List(t.Context(), "a"); err != nil || len(all) != 1 || all[0].Size != 1 {
		t.Errorf("listed %v, %v", all, err)
	}
}

func TestQuota(t *testing.T) {
	dir := t.TempDir()
	s := start(t, dir, 150*kB)
	store, _ := s.open("one", "one")
	rest, result := s.hold(store)
	body := bytes.NewReader(make([]byte, 100*kB))
	s.want(store.Put(t.Context(), "a/b", body, 100*kB), objects.ErrFull, "raise --backup-quota")
	if body.Len() != 100*kB {
		t.Error("a body was sent that the server refuses")
	}
	rest.Close()
	s.want(<-result, io.ErrUnexpectedEOF, "")
	for began := time.Now(); s.put(store, "a/b", 100*kB) != nil; time.Sleep(10 * time.Millisecond) {
		if time.Since(began) > 10*time.Second {
			t.Fatal("a failed upload still counts")
		}
	}

	s.stop()
	s = start(t, dir, 150*kB)
	for _, key := range []string{"one", "one.x", "one.x/y"} {
		store, _ := s.open(key, "one")
		s.want(s.put(store, "a/c", 100*kB), objects.ErrFull, "quota of 150 kB")
	}
	store, _ = s.open("one", "one")
	s.must(store.Delete(t.Context(), "a/b"))
	s.must(s.put(store, "a/c", 100*kB))

	other, _ := s.open("two", "two")
	name := "a/x"
	for ; len(name) < 100 && s.put(other, name, 0) == nil; name += "x" {
	}
	if got, want := len(name)-len("a/x"), 150*kB/leastCharge-1; got != want {
		t.Errorf("%d empty objects fit, want %d", got, want)
	}
}

func TestRefusalsNameTheirCause(t *testing.T) {
	for quota, words := range map[int64]string{0: "quota is 0", 1 << 62: "enlarge the disk"} {
		s := start(t, t.TempDir(), quota)
		store, _ := s.open("one", "one")
		s.want(store.Put(t.Context(), "a/b", strings.NewReader(""), 1<<60), objects.ErrFull, words)
	}
}

func TestRecordsDoNotDependOnBackups(t *testing.T) {
	dir := t.TempDir()
	s := start(t, dir, 1000*kB)
	store, record := s.open("one", "one")
	rest, result := s.hold(store)
	s.must(os.WriteFile(filepath.Join(dir, httpcas.BackupsDir, "one", "file"), nil, 0o600))
	s.want(s.put(store, "file/b", 1), nil, "500")
	s.must(record.CompareAndSwap(t.Context(), arbiter.Absent, []byte("x")))

	time.Sleep(5 * shortTimeout)
	_, err := rest.Write([]byte{0})
	s.must(errors.Join(err, <-result))
}

func TestAnUploadDoesNotDelayTheStop(t *testing.T) {
	s := start(t, t.TempDir(), 1000*kB)
	store, _ := s.open("one", "one")
	rest, result := s.hold(store)
	began := time.Now()
	s.stop()
	if took := time.Since(began); took > objects.StallLimit/3 {
		t.Errorf("it took %v", took)
	}
	rest.Close()
	s.want(<-result, nil, "a/held")
}

func TestServersWithoutBackups(t *testing.T) {
	agreeable := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet {
			t.Errorf("a foreign store got %s %s", r.Method, r.URL)
		}
	}))
	defer agreeable.Close()
	for _, s := range []server{start(t, t.TempDir(), -1), {T: t, url: agreeable.URL}} {
		store, _ := s.open("one", "one")
		_, getErr := store.Get(t.Context(), "a/b")
		_, listErr := store.List(t.Context(), "a")
		for _, err := range []error{
			getErr, listErr, s.put(store, "a/b", 1), store.Delete(t.Context(), "a/b")} {
			s.want(err, objects.ErrUnsupported, "upgrade twok")
		}
	}
}
