package httpcas_test

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"twok/arbiter"
	"twok/arbiter/httpcas"
	"twok/internal/connect"
	"twok/testing/lab"
)

// The calls of a claim make no handshake. A swap that fails on such a connection may have arrived.
func TestClaimUsesConnectionsOpenedAhead(t *testing.T) {
	type openedKey struct{}
	var calls atomic.Int64
	var early atomic.Bool // the last request came on a connection of an earlier call
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		early.Store(r.Context().Value(openedKey{}).(int64) < calls.Load())
		if r.Method == http.MethodPut {
			panic(http.ErrAbortHandler)
		}
		w.WriteHeader(http.StatusNotFound)
	}))
	server.Config.ConnContext = func(ctx context.Context, _ net.Conn) context.Context {
		return context.WithValue(ctx, openedKey{}, calls.Load())
	}
	server.StartTLS()
	defer server.Close()
	r, err := httpcas.New(httpcas.Config{URL: server.URL + "/pair",
		TLS: server.Client().Transport.(*http.Transport).TLSClientConfig})
	if err != nil {
		t.Fatal(err)
	}
	read := func(ctx context.Context) error {
		calls.Add(1)
		if _, _, err := r.Read(ctx); err != nil {
			t.Fatal(err)
		}
		if !early.Load() {
			return errors.New("the read has opened its connection")
		}
		return nil
	}
	lab.Eventually(t, "a swap on a connection that was opened ahead", func(ctx context.Context) error {
		ctx = connect.Ahead(ctx)
		if err := read(ctx); err != nil {
			return err
		}
		calls.Add(1)
		if err := r.CompareAndSwap(ctx, arbiter.Absent, []byte("{}")); arbiter.Class(err) != arbiter.ErrUnknown {
			t.Fatalf("a swap without an answer: %v", err)
		}
		if !early.Load() {
			return errors.New("the swap has opened its connection")
		}
		return nil
	})
	if read(t.Context()) == nil {
		t.Error("an ordinary read has used a connection of an earlier call")
	}
}
