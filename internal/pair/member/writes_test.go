package member

import (
	"context"
	"errors"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/membershippb"
	"google.golang.org/protobuf/proto"

	"twok/arbiter"
	"twok/internal/pair/failover"
	"twok/testing/lab"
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

// Only the committed removal of the member itself counts.
func TestRemovalTerm(t *testing.T) {
	lab.Long(t)
	eachPair(t, func(t *testing.T, p *pair) {
		term := p.token(1).Term
		p.flush()
		lab.Eventually(p, "the removal", func(ctx context.Context) error {
			_, err := p.membership().MemberRemove(ctx, p.other(p.leader))
			return err
		})
		p.Must(p.Site(p.leader).Kill())
		lock, log := p.open(p.leader)
		defer func() { p.Must(errors.Join(log.Close(), lock.Release())) }()
		last := log.Summary().Last
		for _, c := range []struct{ member, commit, want uint64 }{
			{p.other(p.leader), last.Index, term}, {p.other(p.leader), 1, 0}, {p.ids[p.leader], last.Index, 0},
		} {
			d := failover.Data{Member: c.member, Commit: c.commit, Last: arbiter.Position(last)}
			if w, err := writesOf(log, d); err != nil || w.RemovalTerm != c.want {
				t.Errorf("%+v: %+v, %v", c, w, err)
			}
		}
	})
}
