package notify

import (
	"context"
	"errors"
	"path/filepath"
	"syscall"
	"testing"
	"time"
)

func TestPostLeavesAFileThatHangs(t *testing.T) {
	hook := Hook{File: filepath.Join(t.TempDir(), "url")}
	if err := syscall.Mkfifo(hook.File, 0o600); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
	defer cancel()
	if _, err := hook.Post(ctx, Message{}); !errors.Is(err, context.DeadlineExceeded) {
		t.Error(err)
	}
}

func TestURLInPlaceOfAFile(t *testing.T) {
	for text, want := range map[string]bool{
		"https://a/x": true, "192.0.2.1/hooks/x": true, "192.0.2.1:8065/x": true, "[fd00::1]:80/x": true,
		"chat:8065/x": true, "localhost/x": true, "user:x@chat/y": true, "chat.example?token=x": true,
		"webhook.txt": false, "/etc/conf.d/url": false, "./url": false, "../a.b/url": false, "secrets/url": false,
	} {
		if looksLikeURL(text) != want {
			t.Errorf("%s: want %t", text, want)
		}
	}
}
