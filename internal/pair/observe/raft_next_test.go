package observe

import (
	"context"
	"testing"

	etcdapi "twok/internal/etcd/api"
	etcdprocess "twok/internal/etcd/process"
	"twok/internal/pair/preflight"
)

func TestFailedLookKeepsTheInstalledVersion(t *testing.T) {
	for name, failed := range map[string]preflight.Process{
		"the binary": {Next: etcdprocess.Next{Err: etcdprocess.ErrUntried}},
		"the unit": {Next: etcdprocess.Next{Version: "3.5.35"},
			Restarter: preflight.Restarter{Err: context.DeadlineExceeded}},
	} {
		var next nextBinary
		next.note(preflight.Process{Next: etcdprocess.Next{Version: "3.6.16"}})
		next.note(failed)
		if next.version != etcdapi.Minor("3.6.16") {
			t.Errorf("after a failed look at %s the version is %x", name, next.version)
		}
	}
}
