package member

import (
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/membershippb"
	"google.golang.org/protobuf/proto"
)

func TestEntriesOfClientsAndVersions(t *testing.T) {
	put := func(key string) *pb.PutRequest { return &pb.PutRequest{Key: []byte(key), Value: []byte("3.5.0")} }
	del := func(key, end string) *pb.InternalRaftRequest {
		return &pb.InternalRaftRequest{DeleteRange: &pb.DeleteRangeRequest{Key: []byte(key), RangeEnd: []byte(end)}}
	}
	nested := func(key string) *pb.InternalRaftRequest {
		inner := &pb.TxnRequest{Failure: []*pb.RequestOp{{Request: &pb.RequestOp_RequestPut{RequestPut: put(key)}}}}
		return &pb.InternalRaftRequest{Txn: &pb.TxnRequest{
			Success: []*pb.RequestOp{{Request: &pb.RequestOp_RequestTxn{RequestTxn: inner}}}}}
	}
	version := func(v string) *pb.InternalRaftRequest {
		return &pb.InternalRaftRequest{ClusterVersionSet: &membershippb.ClusterVersionSetRequest{Ver: v}}
	}
	for name, c := range map[string]struct {
		request       *pb.InternalRaftRequest
		client, older bool
	}{
		"a put":                   {&pb.InternalRaftRequest{Put: put("k")}, true, false},
		"twok's put":              {&pb.InternalRaftRequest{Put: put("/twok/nudge")}, false, false},
		"a delete":                {del("k", ""), true, false},
		"twok's delete":           {del("/twok/absent", ""), false, false},
		"a delete from there on":  {del("/twok/a", "\x00"), true, false},
		"a nested put":            {nested("k"), true, false},
		"twok's transaction":      {nested("/twok/pair"), false, false},
		"a new user":              {&pb.InternalRaftRequest{AuthUserAdd: &pb.AuthUserAddRequest{Name: "u"}}, true, false},
		"a lease that ends":       {&pb.InternalRaftRequest{LeaseRevoke: &pb.LeaseRevokeRequest{ID: 1}}, false, false},
		"the first version":       {version("3.0.0"), false, true},
		"the version of etcd 3.5": {version("3.5.0"), false, true},
		"the version of etcd 3.6": {version("3.6.0"), false, false},
	} {
		payload, err := proto.Marshal(c.request)
		if err != nil {
			t.Fatal(err)
		}
		if client, older := isClientWrite(payload), setsOlderVersion(payload); client != c.client || older != c.older {
			t.Errorf("%s: a client's %v, an older version %v", name, client, older)
		}
	}
	if isClientWrite(nil) || !isClientWrite([]byte{0xff}) {
		t.Error("a leader's empty entry counts, or one that cannot be decoded does not")
	}
}
