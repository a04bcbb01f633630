package demo

import (
	"fmt"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

func TestAuditIsRepeatedAfterAnElection(t *testing.T) {
	for err, want := range map[error]bool{
		rpctypes.ErrLeaderChanged: true,
		rpctypes.ErrTimeout:       true,
		rpctypes.ErrCorrupt:       false,
	} {
		if got := unavailable(fmt.Errorf("read the keys of a: %w", err)); got != want {
			t.Errorf("%v: repeated: %v, want %v", err, got, want)
		}
	}
}
