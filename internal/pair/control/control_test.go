package control

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"testing"

	"twok/arbiter"
	"twok/internal/pair/maintain"
)

// An error keeps its text and its class across the socket, and each directory has its own socket.
func TestHandOver(t *testing.T) {
	dir := t.TempDir()
	info, err := os.Stat(dir)
	if err != nil {
		t.Fatal(err)
	}
	l, err := Listen(info)
	if err != nil {
		t.Fatal(err)
	}
	sent := fmt.Errorf("read the record: %w", arbiter.ErrUnavailable)
	srv := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if err := json.NewEncoder(w).Encode(AnswerOf(maintain.Outcome{ID: 7}, sent)); err != nil {
			t.Error(err)
		}
	})}
	go srv.Serve(l)
	defer srv.Close()

	out, err := HandOver(t.Context(), dir, HandOverRequest{})
	if out.ID != 7 || err.Error() != sent.Error() || arbiter.Class(err) != arbiter.ErrUnavailable {
		t.Errorf("%+v, %v", out, err)
	}
	if _, err := HandOver(t.Context(), t.TempDir(), HandOverRequest{}); !errors.Is(err, ErrNoAgent) {
		t.Errorf("another directory: %v", err)
	}
}

func TestTrusted(t *testing.T) {
	const self, owner = 100, 200
	for peer, want := range map[uint32]bool{0: true, self: true, owner: true, 300: false} {
		if trusted(peer, self, owner) != want {
			t.Errorf("user %d: trusted is not %t", peer, want)
		}
	}
}

// An agent of another release may word its errors differently, and may know further codes.
func TestErrorClassIsNoText(t *testing.T) {
	err := agentError{"in other words", []string{"refused", "of-a-later-release"}}
	if !errors.Is(err, maintain.ErrRefused) || errors.Is(err, errors.New("refused")) {
		t.Errorf("%+v is not a refusal alone", err)
	}
}
