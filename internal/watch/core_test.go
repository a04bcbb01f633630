package watch

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"

	"go.uber.org/zap"
	corev1 "k8s.io/api/core/v1"

	"twok/internal/kube"
)

func TestEventOutlastsAFailedWrite(t *testing.T) {
	var isUp atomic.Bool
	var written atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if !isUp.Load() {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		written.Add(1)
		w.WriteHeader(http.StatusCreated)
	}))
	defer server.Close()
	api := &kube.Client{Kubeconfig: filepath.Join(t.TempDir(), "kubeconfig")}
	defer api.Close()
	err := os.WriteFile(api.Kubeconfig, []byte(`{current-context: x, contexts: [{name: x, context: `+
		`{cluster: x}}], clusters: [{name: x, cluster: {server: "`+server.URL+`"}}]}`), 0o600)
	if err != nil {
		t.Fatal(err)
	}
	c := NewCore(func() string { return "" }, zap.NewNop())
	c.Did("steer", "steered")
	if c.WriteEvents(t.Context(), api, &corev1.Node{}) == nil {
		t.Fatal("the failure is not reported")
	}
	isUp.Store(true)
	for range 2 {
		if err := c.WriteEvents(t.Context(), api, &corev1.Node{}); err != nil || written.Load() != 1 {
			t.Fatalf("%d Events: %v", written.Load(), err)
		}
	}
}
