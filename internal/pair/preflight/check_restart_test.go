package preflight

import (
	"io/fs"
	"strings"
	"syscall"
	"testing"

	"twok/internal/daemon/check"
	etcdprocess "twok/internal/etcd/process"
)

// A process of no unit and no pod, like this test, is one whose restart policy is unknown.
func TestInspectRestarter(t *testing.T) {
	if r := inspectRestarter(t.Context(), 1<<30); r.Err == nil || r.Unit != "" || r.Pod {
		t.Errorf("a process that does not exist: %+v", r)
	}
}

// Podman runs containers without its socket, so that socket is often disabled.
func TestEngineWithoutItsSocket(t *testing.T) {
	for _, err := range []error{fs.ErrNotExist, syscall.ECONNREFUSED} {
		var f Facts
		f.Process.Mode = etcdprocess.ModeSignal
		f.Process.Running = true
		f.Process.Restarter = Restarter{Err: err,
			Manager: etcdprocess.Manager{Engine: "podman", Container: "0f"}}
		r := checkRestart(&f)
		if r.State == check.OK || !strings.Contains(r.Remedy, "enable --now podman.socket") {
			t.Errorf("%v: %+v", err, r)
		}
	}
}
