package kube

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"testing"
	"time"

	"k8s.io/client-go/transport"
)

// The kernel of a frozen apiserver accepts each connection, and nobody answers the handshake.
func TestHandshakeWithAFrozenServerEnds(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	a := Access{Base: &url.URL{Scheme: "https", Host: l.Addr().String()}, conf: &transport.Config{}}
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, a.Server(), nil)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := a.Transport().RoundTrip(req); err == nil {
		t.Fatal("a frozen server has answered")
	}
	conn, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if err := conn.SetDeadline(time.Now().Add(30 * time.Second)); err != nil {
		t.Fatal(err)
	}
	if _, err := io.Copy(io.Discard, conn); errors.Is(err, os.ErrDeadlineExceeded) {
		t.Error("the connection stays open")
	}
}
