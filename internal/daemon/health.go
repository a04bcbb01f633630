package daemon

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"time"
)

// readyTimeout is how long /readyz waits for its answer, because a kubelet's probe waits a second.
const readyTimeout = 900 * time.Millisecond

// Routes answers at the health listener. reload returns the state of the settings.
func Routes[C any, S Status[S]](d Daemon[C, S], reload func() Reload) http.Handler {
	routes := map[string]http.Handler{
		"/livez":   probe(func(context.Context) error { return d.Live() }),
		"/readyz":  probe(d.Ready),
		"/metrics": metricsHandler(Registry(d)),
		"/health": http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			serveStatus(w, d.Status().WithReload(reload()))
		}),
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch route := routes[r.URL.Path]; {
		case route == nil:
			http.NotFound(w, r)
		case r.Method != http.MethodGet && r.Method != http.MethodHead:
			w.Header().Set("Allow", "GET, HEAD")
			http.Error(w, "only GET", http.StatusMethodNotAllowed)
		default:
			route.ServeHTTP(w, r)
		}
	})
}

func serveStatus[S Status[S]](w http.ResponseWriter, status S) {
	body, err := json.MarshalIndent(status, "", "  ")
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	if !status.Healthy() {
		w.WriteHeader(http.StatusServiceUnavailable)
	}
	_, _ = w.Write(append(body, '\n')) // it fails only if the reader has gone
}

// probe answers a kubelet: 200 and "ok", or 503 and the cause.
type probe func(context.Context) error

func (p probe) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), readyTimeout)
	defer cancel()
	if err := p(ctx); err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	fmt.Fprintln(w, "ok")
}
