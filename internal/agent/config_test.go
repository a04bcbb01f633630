package agent

import (
	"testing"
	"time"

	"twok/internal/etcdproc"
)

// A kubelet may wait five minutes before it starts a container again. A survivor whose etcd runs in
// one does not give its claim back meanwhile.
func TestClaimWaitsForKubelet(t *testing.T) {
	etcd, err := etcdproc.NewSignal(etcdproc.Config{DataDir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	c := Config{Etcd: etcd}.Default()
	if wait := time.Duration(c.Params().GiveBack) * c.Tick; wait <= 5*time.Minute {
		t.Errorf("it is given back after %v", wait)
	}
}
