package s3

import (
	"errors"
	"net/http"
	"testing"

	"twok/arbiter"
)

func TestWebPageIsNoSuccess(t *testing.T) {
	html := http.Header{"Content-Type": {"text/html"}}
	for _, c := range []struct {
		status int
		header http.Header
		want   string
	}{
		{http.StatusOK, html, "unknown"},
		{http.StatusNotModified, html, "misconfigured"},
		{http.StatusOK, http.Header{"Content-Type": {"text/html"}, "Etag": {`"t"`}}, "applied"},
	} {
		r, _ := answering(t, c.status, c.header, "<html>This request was blocked.</html>")
		err := r.CompareAndSwap(t.Context(), arbiter.At(`"old"`), []byte("{}"))
		if className(err) != c.want || errors.Is(err, arbiter.ErrIntercepted) != (err != nil) {
			t.Errorf("%d %v: %v, want %s", c.status, c.header, err, c.want)
		}
	}
}
