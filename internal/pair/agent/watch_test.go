package agent

import (
	"context"
	"testing"

	etcdapi "twok/internal/etcd/api"
	"twok/internal/pair/failover"
)

// installedEtcd does not run, but its program tells its version.
type installedEtcd struct{ silentEtcd }

func (installedEtcd) Version(context.Context) (string, error) { return "3.6.16", nil }

// The version is learned without a call to etcd: this poller has no client. A site that starts
// again can then rejoin while its etcd is still loading.
func TestVersionWithoutACall(t *testing.T) {
	cfg := Config{DataDir: t.TempDir(), Etcd: installedEtcd{}}.Default()
	mem, _, err := loadStateFile(cfg.DataDir)
	if err != nil {
		t.Fatal(err)
	}
	w := &poller{cfg: cfg, log: cfg.Logger, stateFile: mem}
	w.readProcess(t.Context(), 0)
	if o, _ := w.takeObservation(); o.Version != etcdapi.Minor("3.6.16") {
		t.Errorf("version %d", o.Version)
	}
}

// The log that was read for a stop is kept until etcd has a leader again. A fenced member keeps it,
// although its etcd names a leader.
func TestNoStopFollows(t *testing.T) {
	for _, c := range []struct {
		phase failover.Phase
		etcd  failover.EtcdState
		site  failover.ActionKind
		want  bool
	}{
		{failover.Following, failover.EtcdLed, failover.NoAction, true},
		{failover.Following, failover.EtcdLed, failover.Preflight, false},
		{failover.Lost, failover.EtcdNoLeader, failover.NoAction, false},
		{failover.Fenced, failover.EtcdLed, failover.NoAction, false},
	} {
		var s failover.State
		s.Phase, s.Obs.Etcd, s.Site = c.phase, c.etcd, c.site
		if noStopFollows(&s) != c.want {
			t.Errorf("%+v", c)
		}
	}
}
