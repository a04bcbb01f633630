package notify

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"
)

func hookWith(t *testing.T, content string, env map[string]string) Hook {
	file := filepath.Join(t.TempDir(), "url")
	if err := os.WriteFile(file, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return NewHook(file, func(name string) string { return env[name] })
}

func TestErrorsHideTheURL(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.RawQuery {
		case "moved":
			http.Redirect(w, r, "/hidden", http.StatusFound)
		case "echo":
			conn, _, _ := http.NewResponseController(w).Hijack()
			fmt.Fprintf(conn, "POST %s HTTP/1.1\r\n\r\n", r.URL)
			conn.Close()
		default:
			http.Error(w, r.URL.Path, http.StatusForbidden)
		}
	}))
	defer s.Close()
	secure := httptest.NewTLSServer(nil)
	defer secure.Close()
	closed := httptest.NewServer(nil)
	closed.Close()
	for content, want := range map[string]string{
		s.URL + "/hidden":                  "the server responded with 403",
		s.URL + "/hidden?moved":            "302",
		s.URL + "/hidden?echo":             "no valid response",
		secure.URL + "/hidden":             "certificate",
		closed.URL + "/hidden":             "connection refused",
		"https://hidden.invalid/hidden":    "the proxy responded with 403",
		s.URL + "/hidden%zz":               "begins with https://",
		s.URL + "/hidden # the ops chat":   "no spaces",
		s.URL + "/hidden\nhidden":          "one line",
		"\ufeff# x\r\n'" + s.URL + "'\r\n": "the server responded with 403",
	} {
		hook := hookWith(t, content, map[string]string{"NOTIFY_HTTPS_PROXY": s.URL})
		got := fmt.Sprintln(hook.Post(t.Context(), Message{}))
		if !strings.Contains(got, want) || strings.Contains(got, "hidden") {
			t.Errorf("%q: %s, want %q", content, got, want)
		}
	}
}

func TestBodies(t *testing.T) {
	for raw, want := range map[string]string{
		"https://hooks.slack.com/x":         `{"text":"a\"b"}`,
		"https://chat.googleapis.com/x":     `{"text":"a\"b"}`,
		"https://discord.com/x":             `{"content":"a\"b"}`,
		"https://discord.com/x/slack":       `{"text":"a\"b"}`,
		"https://a.powerplatform.com:443/x": `"wrap":true,"text":"a\"b"`,
		"https://notdiscord.com/x":          `{"text":"a\"b","event":"test",`,
	} {
		u, _ := url.Parse(raw)
		got, err := endpoint{url: u}.body(Message{Text: `a"b`, Event: Test})
		if err != nil || !json.Valid(got) || !strings.Contains(string(got), want) {
			t.Errorf("%s: %s, %v", raw, got, err)
		}
	}
}

func outboxWith(post func(context.Context, Message) error) *Outbox {
	o := NewOutbox(func() Hook { return Hook{File: "url"} }, zap.NewNop())
	o.post = post
	return o
}

func TestOutboxRetriesInOrderWithinItsBound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		upAt := time.Now().Add(90 * time.Minute)
		var got []string
		o := outboxWith(func(_ context.Context, m Message) error {
			if time.Now().Before(upAt) {
				return errors.New("down")
			}
			got = append(got, m.Text)
			return nil
		})
		go o.Run(t.Context())
		for _, text := range []string{"given up.", "late.", "prompt."} {
			o.Add(Message{Text: text, Time: time.Now()})
			time.Sleep(50 * time.Minute)
		}
		synctest.Wait()
		if !slices.Equal(got, []string{"late (as of 2000-01-01 00:50 UTC).", "prompt."}) {
			t.Errorf("%q", got)
		}
	})
}

func TestOutboxStopsInTimeAndKeepsTheNewest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := outboxWith(func(ctx context.Context, m Message) error {
			if m.Generation > 0 {
				<-ctx.Done()
			}
			return ctx.Err()
		})
		for i := range uint64(100) {
			o.Add(Message{Generation: i})
		}
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		began := time.Now()
		o.Run(ctx)
		left := o.Pending()
		if time.Since(began) != stopGrace || len(left) != maxPending-1 ||
			left[len(left)-1].Generation != 99 {
			t.Errorf("after %v: %v", time.Since(began), left)
		}
	})
}

func TestTemplates(t *testing.T) {
	var got string
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		got = r.Header.Get("Content-Type") + " " + string(body)
		fmt.Fprint(w, "no such key: R0UTINGKEY0123456789\nmore")
	}))
	defer s.Close()
	for template, want := range map[string]string{
		"{{.Text}}": `text/plain; charset=UTF-8 a"b`,
		`{"key": "R0UTINGKEY0123456789", "m": {{json .Text}}, "p": {{if eq .Severity "critical"}}9{{end}}0}`: `json; charset=UTF-8 {"key": "R0UTINGKEY0123456789", "m": "a\"b", "p": 90} no such key: … more <nil>`,
		`{"m": "{{.Text}}"}`:                              "write {{json .Text}}",
		"\n{{R0UTINGKEY0123456789":                        "invalid in its line 2",
		`x{{if eq .Severity "critical"}}{{.Txet}}{{end}}`: "invalid in its line 1",
		"{{.Nothing}}":                                    "invalid in its line 1",
		" ":                                               "is empty",
	} {
		if !strings.Contains(want, "UTF-8") {
			if err := CheckContent([]byte(s.URL + "\n---\n" + template)); err == nil ||
				!strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "R0UTING") {
				t.Errorf("%s: %v", template, err)
			}
			continue
		}
		answer, err := hookWith(t, s.URL+"\r\n---\r\n"+template+"\r\n", nil).Post(t.Context(), Message{Text: `a"b`, Event: NoWrites})
		if all := fmt.Sprint(got, " ", answer, " ", err); !strings.Contains(all, want) {
			t.Errorf("%s: %s", template, all)
		}
	}
}

func TestTextStaysText(t *testing.T) {
	text := Message{Text: "@everyone <!channel> <users/all> [here](https://x.example)"}.Stamped().Text
	for _, markup := range []string{"@e", "<", "](", "://"} {
		if strings.Contains(text, markup) {
			t.Errorf("%q has %q", text, markup)
		}
	}
}

func TestOutboxObeysTheServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		var calls []string
		o := outboxWith(func(_ context.Context, m Message) error {
			calls = append(calls, fmt.Sprint(m.Event, "@", time.Since(began)))
			switch {
			case m.Event == Unprotected:
				return statusError{code: http.StatusBadRequest}
			case len(calls) == 2:
				return statusError{code: http.StatusTooManyRequests,
					retryAfter: retryAfter(http.Header{"Retry-After": {"300"}})}
			}
			return nil
		})
		go o.Run(t.Context())
		o.Add(Message{Event: Unprotected, Time: began})
		o.Add(Message{Event: NoWrites, Time: began})
		time.Sleep(time.Minute)
		if d, dropped := o.Delivery(), o.TakeDropped(); d.Undelivered != 2 || !slices.Equal(dropped, []Event{Unprotected}) {
			t.Errorf("%+v, and %v were dropped", d, dropped)
		}
		time.Sleep(time.Hour)
		synctest.Wait()
		if got := strings.Join(calls, " "); got != "unprotected@0s no-writes@0s no-writes@5m0s" || o.Delivery() != (Delivery{}) {
			t.Errorf("%s, %+v", got, o.Delivery())
		}
	})
}
