package lostwrites

import (
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"twok/internal/pair/agentreport"
)

// A replayed report would say "armed" for a member that is gone.
func TestAgentReportsAreNoLostWrites(t *testing.T) {
	if !internal([]byte(agentreport.Prefix+"00000000000000a1")) || internal([]byte("/twok/agents")) {
		t.Error("only the keys of reports are twok's own")
	}
	for id, listed := range map[int64]bool{0x74776f6b_00000001: false, 0x694d7a1b_00000001: true} {
		for _, r := range []*pb.InternalRaftRequest{
			{LeaseGrant: &pb.LeaseGrantRequest{ID: id}}, {LeaseRevoke: &pb.LeaseRevokeRequest{ID: id}},
		} {
			if kind, _ := event(r); (kind != "") != listed {
				t.Errorf("%v is listed as %q", r, kind)
			}
		}
	}
}
