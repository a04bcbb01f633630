package daemon

import (
	"context"
	"fmt"
	"net/http"
	"time"
)

// readyWithin is how long /readyz waits for its answer, because a kubelet's probe waits a second.
const readyWithin = 900 * time.Millisecond

// Health answers the four routes of a health listener. Each field must be set.
type Health struct {
	Live    func() error                // /livez: the command itself works
	Ready   func(context.Context) error // /readyz: it can serve now
	Metrics http.Handler                // /metrics
	Status  http.Handler                // /health: the command's own state, as JSON
}

func (h Health) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	route := h.route(r.URL.Path)
	switch {
	case route == nil:
		http.NotFound(w, r)
	case r.Method != http.MethodGet && r.Method != http.MethodHead:
		w.Header().Set("Allow", "GET, HEAD")
		http.Error(w, "only GET", http.StatusMethodNotAllowed)
	default:
		route.ServeHTTP(w, r)
	}
}

func (h Health) route(path string) http.Handler {
	switch path {
	case "/health":
		return h.Status
	case "/metrics":
		return h.Metrics
	case "/livez":
		return probe(func(context.Context) error { return h.Live() })
	case "/readyz":
		return probe(h.Ready)
	}
	return nil
}

// probe answers a kubelet: 200 and "ok", or 503 and the cause.
type probe func(context.Context) error

func (p probe) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), readyWithin)
	defer cancel()
	if err := p(ctx); err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	fmt.Fprintln(w, "ok")
}
