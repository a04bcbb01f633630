package nodeloss

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/zap"
	"k8s.io/apimachinery/pkg/types"

	"twok/internal/kube"
)

func TestWriteWaitsAsTheAPIAsks(t *testing.T) {
	for asked, want := range map[time.Duration]time.Duration{
		0: firstRewrite, 4 * time.Second: 4 * time.Second, time.Hour: 10 * time.Second} {
		e := executor{errors: &errorLog{log: zap.NewNop()}, failures: map[actKey]failure{}}
		a := act{kind: markNode, object: nodeNamed("a")}
		before := time.Now()
		e.finish(a, &kube.StatusError{Code: http.StatusTooManyRequests, RetryAfter: asked})
		at := e.failures[a.key()].retryAt
		if at.Before(before.Add(want)) || at.After(time.Now().Add(want)) {
			t.Errorf("asked for %v, and waits %v", asked, at.Sub(before))
		}
	}
}

// A connection for each write would cost a TLS handshake each, just when the API is busiest.
func TestWritesReuseConnections(t *testing.T) {
	const rounds = 3
	for code, want := range map[int]int{http.StatusOK: sideBySide, http.StatusConflict: sideBySide,
		http.StatusForbidden: rounds * sideBySide} {
		var connections atomic.Int32
		server := httptest.NewUnstartedServer(http.HandlerFunc(
			func(w http.ResponseWriter, _ *http.Request) {
				w.WriteHeader(code)
				fmt.Fprint(w, "{}")
			}))
		server.Config.ConnState = func(_ net.Conn, state http.ConnState) {
			if state == http.StateNew {
				connections.Add(1)
			}
		}
		server.Start()
		defer server.Close()
		api := &kube.Client{Kubeconfig: filepath.Join(t.TempDir(), "config")}
		err := os.WriteFile(api.Kubeconfig, fmt.Appendf(nil, `{current-context: x,
			contexts: [{name: x, context: {cluster: x}}], clusters: [{name: x, cluster: {server: %q}}]}`,
			server.URL), 0o600)
		if err != nil {
			t.Fatal(err)
		}
		e := &newController(Config{Ways: []kube.Client{*api}}, zap.NewNop(), NewMetrics(nil)).executor
		for round := range rounds {
			var acts []act
			for i := range sideBySide {
				n := nodeNamed(fmt.Sprint(round, "-", i))
				n.UID = types.UID(n.Name)
				n.ResourceVersion = "1"
				acts = append(acts, act{kind: noteProgress, node: n, object: n})
			}
			e.execute(t.Context(), api, acts)
			e.running.Wait()
		}
		e.closeSpare()
		if got := int(connections.Load()); got != want {
			t.Errorf("answers of %d: %d connections, want %d", code, got, want)
		}
	}
}
