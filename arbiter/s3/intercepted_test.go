package s3

import (
	"errors"
	"net/http"
	"testing"

	"twok/arbiter"
)

func TestWebPageIsNoSuccess(t *testing.T) {
	for want, header := range map[string]http.Header{
		"unknown": {"Content-Type": {"text/html"}},
		"applied": {"Content-Type": {"text/html"}, "Etag": {`"t"`}},
	} {
		r, _ := answering(t, http.StatusOK, header, "<html>This request was blocked.</html>")
		err := r.CompareAndSwap(t.Context(), arbiter.At(`"old"`), []byte("{}"))
		if className(err) != want || errors.Is(err, arbiter.ErrIntercepted) != (err != nil) {
			t.Errorf("%v: %v, want %s", header, err, want)
		}
	}
}
