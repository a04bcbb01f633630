package lab

import (
	"encoding/json"
	"net"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
)

// WebhookSecret is the path of each Webhook's URL. No output of twok may contain it.
const WebhookSecret = "s3cr3t-of-the-hook"

// Notification is what a Webhook was posted.
type Notification struct{ Event, Severity, Text, Member, Node string }

// Webhook receives notifications and heartbeats.
type Webhook struct {
	URL        string
	Down       atomic.Bool // it responds with 503, and repeats the request's path
	Heartbeats atomic.Int64

	mu  sync.Mutex
	got []Notification
}

// NewWebhook serves on a listener, or on loopback if that is nil, until the test ends.
func NewWebhook(t testing.TB, l net.Listener) *Webhook {
	t.Helper()
	if l == nil {
		var err error
		if l, err = net.Listen("tcp", "127.0.0.1:0"); err != nil {
			t.Fatal(err)
		}
	}
	h := &Webhook{URL: "http://" + l.Addr().String() + "/" + WebhookSecret}
	server := &http.Server{Handler: h}
	go server.Serve(l)
	t.Cleanup(func() { server.Close() })
	return h
}

func (h *Webhook) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var n Notification
	switch {
	case r.URL.Path != "/"+WebhookSecret:
		http.NotFound(w, r)
	case h.Down.Load():
		http.Error(w, r.URL.Path, http.StatusServiceUnavailable)
	case r.Method == http.MethodGet:
		h.Heartbeats.Add(1)
	case json.NewDecoder(r.Body).Decode(&n) != nil:
		w.WriteHeader(http.StatusBadRequest)
	default:
		h.mu.Lock()
		defer h.mu.Unlock()
		h.got = append(h.got, n)
	}
}

// Unread returns the notifications that Await has not returned.
func (h *Webhook) Unread() []Notification {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Clone(h.got)
}

// Await waits for an unread notification with this event, about this member or node.
func (h *Webhook) Await(t testing.TB, event, about string) (n Notification) {
	t.Helper()
	Until(t, "the notification "+event+" of "+about, func() bool {
		h.mu.Lock()
		defer h.mu.Unlock()
		i := slices.IndexFunc(h.got, func(n Notification) bool {
			return n.Event == event && n.Member+n.Node == about
		})
		if i >= 0 {
			n = h.got[i]
			h.got = slices.Delete(h.got, i, i+1)
		}
		return i >= 0
	})
	t.Log(n.Text)
	return n
}
