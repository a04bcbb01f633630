package agent

import (
	"sync/atomic"
	"testing"
	"time"

	etcdprocess "twok/internal/etcd/process"
)

// A kubelet may wait five minutes before it starts a container again. A survivor whose etcd runs in
// one does not give its claim back meanwhile.
func TestClaimWaitsForKubelet(t *testing.T) {
	etcd, err := etcdprocess.NewSignal(etcdprocess.Config{DataDir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	c := Config{Etcd: etcd}.Default()
	if wait := time.Duration(c.Params().GiveBackAfter) * c.Tick; wait <= 5*time.Minute {
		t.Errorf("it is given back after %v", wait)
	}
}

// inForce is the configuration of an executor that a test makes by hand.
func inForce(cfg Config) *atomic.Pointer[Config] { return newExecutor(cfg.Default(), nil).config }
