package httpcas

import (
	"errors"
	"net/http"
	"testing"

	"twok/arbiter"
)

func TestWebPageIsNoSuccess(t *testing.T) {
	const page = "\n<!DOCTYPE html><html>This request was blocked.</html>"
	html := http.Header{"Content-Type": {"text/html; charset=UTF-8"}}
	tagged := http.Header{"Content-Type": {"text/html"}, "Etag": {`"t"`}}
	for _, c := range []struct {
		name       string
		status     int
		header     http.Header
		body, want string
	}{
		{"a block page", http.StatusOK, html, page, "unknown"},
		{"nginx has seen If-None-Match", http.StatusNotModified, nil, "", "misconfigured"},
		{"WebDAV describes what it has created", http.StatusCreated, html, page, "applied"},
		{"a script's default type", http.StatusOK, html, "OK", "applied"},
		{"no body", http.StatusOK, html, "", "applied"},
		{"the value's ETag", http.StatusOK, tagged, page, "applied"},
	} {
		r, _ := answering(t, c.status, c.header, c.body)
		err := r.CompareAndSwap(t.Context(), arbiter.At(`"old"`), []byte("{}"))
		if className(err) != c.want || errors.Is(err, arbiter.ErrIntercepted) != (err != nil) {
			t.Errorf("%s: %v, want %s", c.name, err, c.want)
		}
	}
}
