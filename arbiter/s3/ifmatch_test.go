package s3

import (
	"io"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"twok/arbiter"
)

// If-Match loses its quotes only where the proof says so, and never becomes a wildcard or a list.
func TestFormOfIfMatch(t *testing.T) {
	for _, c := range []struct {
		status           int
		proof, tag, want string
	}{
		{200, proofUnquoted, `"0a-2"`, `0a-2`},
		{200, proofUnquoted, `"*"`, `"*"`},
		{200, proofUnquoted, `"a,*"`, `"a,*"`},
		{200, proofQuoted, `"a"`, `"a"`},
		{200, "unquoted", `"a"`, `"a"`},
		{404, xml("NoSuchKey"), `"a"`, `"a"`},
		{403, xml("AccessDenied"), `"a"`, `"a"`},
		{500, proofUnquoted, `"a"`, `"a"`},
	} {
		sent := make(chan string, 10)
		var reads atomic.Int64
		hs := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodPut {
				sent <- r.Header.Get("If-Match")
				return
			}
			reads.Add(1)
			w.Header().Set("ETag", `"p"`)
			w.WriteHeader(c.status)
			io.WriteString(w, c.proof)
		}))
		forms.Clear()
		r := open(t, Config{Bucket: "arbiter", Key: "pair", ProofKey: "proof", Endpoint: hs.URL, PathStyle: true, credentials: keys("k", "s")})
		for range 2 {
			if err := r.CompareAndSwap(t.Context(), arbiter.At(c.tag), nil); err != nil {
				t.Fatal(err)
			}
			if got := <-sent; got != c.want || len(sent) > 0 {
				t.Errorf("%+v: If-Match: %s, and %d more PUTs", c, got, len(sent))
			}
		}
		hs.Close()
		if again := reads.Load() > 1; again != (c.status == 500) {
			t.Errorf("%+v: the proof was read %d times", c, reads.Load())
		}
	}
}
