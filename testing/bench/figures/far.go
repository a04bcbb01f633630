package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"time"

	"twok/arbiter/httpcas"
)

// farArbiter serves a record as a distant store does. A call opens a connection, shakes hands for
// TLS and sends its request, so it arrives after two and a half round trips.
func farArbiter(dir string, rtt time.Duration) (url string, stop func(), err error) {
	store, err := httpcas.NewServer(dir)
	if err != nil {
		return "", nil, err
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		time.Sleep(rtt * 5 / 2)
		store.ServeHTTP(w, r) // a small answer is sent when the handler returns
		time.Sleep(rtt / 2)
	}))
	stop = func() {
		server.Close()
		if err := store.Close(); err != nil {
			fmt.Fprintln(os.Stderr, "warning:", err)
		}
	}
	return server.URL + "/pair", stop, nil
}
