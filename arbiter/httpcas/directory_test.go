package httpcas

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"twok/arbiter"
	"twok/testing/lab"
)

// WebDAV answers 409 to a create in a directory that is missing. That is no other writer.
func TestLighttpdWithoutTheDirectory(t *testing.T) {
	s := lab.StartLighttpd(t, nil, nil)
	r, err := webFixture(s, "pairs/one").Open()
	if err != nil {
		t.Fatal(err)
	}
	create := func() error { return r.CompareAndSwap(t.Context(), arbiter.Absent, []byte("x")) }
	err = create()
	if arbiter.Class(err) != arbiter.ErrMisconfigured || !strings.Contains(err.Error(), "409") ||
		!strings.Contains(err.Error(), "the directory http://"+s.Addr+"/pairs/ is missing") {
		t.Errorf("without the directory: %v", err)
	}
	if err := os.Mkdir(filepath.Join(s.Values, "pairs"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := create(); err != nil {
		t.Errorf("with the directory: %v", err)
	}
	if err := create(); arbiter.Class(err) != arbiter.ErrConflict {
		t.Errorf("over the value: %v", err)
	}
}

// A 409 to a create is a conflict unless a read shows that there is no value. The PUT is sent once.
func TestMeaningOf409(t *testing.T) {
	for read, want := range map[int]error{
		http.StatusOK: arbiter.ErrConflict, http.StatusBadGateway: arbiter.ErrConflict, http.StatusNotFound: arbiter.ErrMisconfigured,
	} {
		var puts atomic.Int64
		hs := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("ETag", `"t"`)
			if r.Method == http.MethodPut {
				puts.Add(1)
				w.WriteHeader(http.StatusConflict)
				return
			}
			w.WriteHeader(read)
		}))
		err := open(t, hs.URL+"/pairs/one").CompareAndSwap(t.Context(), arbiter.Absent, []byte("x"))
		hs.Close()
		if arbiter.Class(err) != want || puts.Load() != 1 {
			t.Errorf("the read says %d: %v after %d PUTs; want %v", read, err, puts.Load(), want)
		}
	}
}
