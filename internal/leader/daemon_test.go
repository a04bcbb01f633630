package leader

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap/zaptest"

	"twok/internal/daemon"
	"twok/testing/lab"
)

// A transfer has failed, which doubles the hold. A reload keeps that, and the counter.
func TestReloadKeepsCounterAndHold(t *testing.T) {
	noEtcd := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(noEtcd.Close)
	cfg := Defaults()
	cfg.Timeout = 100 * time.Millisecond
	cfg.Given.DataDir = t.TempDir() // so that no etcd of this machine is taken for the local one
	cfg.Given.Client.URL = noEtcd.URL
	cfg.Given.Peer.URL = noEtcd.URL
	d, err := NewDaemon(t.Context(), cfg, zaptest.NewLogger(t))
	if err != nil {
		t.Fatal(err)
	}
	d.state = d.state.AfterTransfer(Decision{Reason: Rescue}, Failed, 0, cfg.DecisionSettings)
	d.metrics.transfers.WithLabelValues(string(Rescue), string(Failed)).Inc()
	done := make(chan error)
	go func() { done <- d.Run(t.Context()) }()
	t.Cleanup(func() {
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	lab.Until(t, "the first poll has ended", func() bool { return d.Status().Reason != Starting })

	cfg.Weight = 7
	cfg.Hold = 3 * time.Second
	if err := d.Reload(t.Context(), cfg); err != nil {
		t.Fatal(err)
	}
	lab.Until(t, "the new settings are in force", func() bool { return d.Status().Weight == 7 })
	if hold := d.Status().Hold; hold != 6 {
		t.Errorf("the hold is %v s, want twice the new setting", hold)
	}
	w := httptest.NewRecorder()
	inForce := func() daemon.Reload { return daemon.Reload{State: daemon.InForce} }
	daemon.Routes(d, inForce).ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/metrics", nil))
	const series = `twok_leader_moves_total{reason="cut-off",result="failed"} 1` + "\n"
	if !strings.Contains(w.Body.String(), series) {
		t.Errorf("the metrics lack %s%s", series, w.Body)
	}
}
