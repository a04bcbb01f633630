package member

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/membershippb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/emptypb"

	"twok/internal/pair/failover"
	pairtoken "twok/internal/pair/token"
	"twok/testing/lab"
	"twok/walsurgery"
)

// client is one of a single real member. Each call must succeed.
type client struct {
	*testing.T
	*clientv3.Client
	node *lab.Node
	ctx  context.Context
}

func startSingle(t *testing.T, minor string, flags ...string) client {
	n := lab.NewNode(t, minor, flags...)
	n.Start()
	return client{t, n.Serving(), n, lab.Context(t)}
}

func (c client) must(err error) {
	c.Helper()
	if err != nil {
		c.Fatal(err)
	}
}

func (c client) done(_ proto.Message, err error) {
	c.Helper()
	c.must(err)
}

func (c client) do(ops ...clientv3.Op) {
	c.Helper()
	for _, op := range ops {
		_, err := c.Do(c.ctx, op)
		c.must(err)
	}
}

// sendRaw sends a request with one string, which the client's protobuf library might refuse.
func (c client) sendRaw(method string, number protowire.Number, text string) {
	c.Helper()
	request := new(emptypb.Empty)
	request.ProtoReflect().SetUnknown(
		protowire.AppendString(protowire.AppendTag(nil, number, protowire.BytesType), text))
	c.must(c.ActiveConnection().Invoke(c.ctx, "/etcdserverpb."+method, request, new(emptypb.Empty)))
}

func (c client) eachEntry(f func(walsurgery.Entry)) {
	c.Helper()
	log, err := walsurgery.Inspect(nil, filepath.Join(c.node.DataDir, "member", "wal"))
	c.must(err)
	for e := range log.From(1) {
		f(e)
	}
	c.must(log.Close())
}

// kindsInLog names each request by its v2 method, or by its field in an InternalRaftRequest.
func (c client) kindsInLog() map[string]bool {
	kinds := map[string]bool{}
	c.eachEntry(func(e walsurgery.Entry) {
		if e.Kind != walsurgery.KindNormal {
			return
		}
		if v2, isV2 := decodeV2(e.Data); isV2 {
			kinds[v2.method] = true
		}
		r, err := DecodeRequest(e.Data)
		c.must(err)
		r.ProtoReflect().Range(func(d protoreflect.FieldDescriptor, _ protoreflect.Value) bool {
			kinds[string(d.Name())] = true
			return true
		})
	})
	return kinds
}

func (c client) useV2() {
	for _, call := range []string{"PUT /v2/keys/k?value=v&ttl=600", "PUT /v2/keys/d?dir=true",
		"PUT /v2/keys/k?value=w&prevValue=v&ttl=600",
		"PUT /v2/keys/k?refresh=true&ttl=600&prevExist=true",
		"POST /v2/keys/d?value=v", "GET /v2/keys/k?quorum=true", "GET /health",
		"DELETE /v2/keys/d?recursive=true"} {
		method, path, _ := strings.Cut(call, " ")
		req, err := http.NewRequestWithContext(c.ctx, method, c.node.ClientURL+path, nil)
		c.must(err)
		resp, err := http.DefaultClient.Do(req)
		c.must(err)
		c.must(resp.Body.Close())
		if resp.StatusCode >= http.StatusMultipleChoices {
			c.Fatalf("%s: %s", call, resp.Status)
		}
	}
	lab.Until(c, "etcd looks for expired keys", func() bool { return c.kindsInLog()["SYNC"] })
}

func (c client) useKeysAndLeases() {
	lease, err := c.Grant(c.ctx, 600)
	c.must(err)
	inner := clientv3.OpTxn(nil, []clientv3.Op{clientv3.OpDelete("/a", clientv3.WithPrefix())},
		[]clientv3.Op{clientv3.OpGet(pairtoken.Key)})
	c.do(clientv3.OpPut("k", "v", clientv3.WithLease(lease.ID)), clientv3.OpDelete("other"),
		clientv3.OpTxn(nil, []clientv3.Op{inner, clientv3.OpPut("l", "v")}, nil))
	_, err = c.Revoke(c.ctx, lease.ID)
	c.must(err)
	_, err = c.Compact(c.ctx, 2)
	c.must(err)
	_, err = c.AlarmList(c.ctx)
	c.must(err)
}

func (c client) useAuth() {
	auth := pb.NewAuthClient(c.ActiveConnection())
	c.done(auth.RoleAdd(c.ctx, &pb.AuthRoleAddRequest{Name: "r"}))
	_, err := c.RoleGrantPermission(c.ctx, "r", "k", "", clientv3.PermissionType(clientv3.PermRead))
	c.must(err)
	c.done(auth.RoleGet(c.ctx, &pb.AuthRoleGetRequest{Role: "r"}))
	c.done(auth.RoleList(c.ctx, &pb.AuthRoleListRequest{}))
	c.done(auth.RoleRevokePermission(c.ctx,
		&pb.AuthRoleRevokePermissionRequest{Role: "r", Key: []byte("k")}))
	for _, user := range []string{"root", "u"} {
		c.done(auth.UserAdd(c.ctx, &pb.AuthUserAddRequest{Name: user, Password: "old"}))
	}
	c.done(auth.UserChangePassword(c.ctx,
		&pb.AuthUserChangePasswordRequest{Name: "root", Password: "new"}))
	c.done(auth.UserGrantRole(c.ctx, &pb.AuthUserGrantRoleRequest{User: "root", Role: "root"}))
	c.done(auth.UserGrantRole(c.ctx, &pb.AuthUserGrantRoleRequest{User: "u", Role: "r"}))
	c.done(auth.UserGet(c.ctx, &pb.AuthUserGetRequest{Name: "u"}))
	c.done(auth.UserList(c.ctx, &pb.AuthUserListRequest{}))
	c.done(auth.UserRevokeRole(c.ctx, &pb.AuthUserRevokeRoleRequest{Name: "u", Role: "r"}))
	c.done(auth.UserDelete(c.ctx, &pb.AuthUserDeleteRequest{Name: "u"}))
	c.done(auth.RoleDelete(c.ctx, &pb.AuthRoleDeleteRequest{Role: "r"}))
	c.done(auth.AuthStatus(c.ctx, &pb.AuthStatusRequest{}))
	c.done(auth.AuthEnable(c.ctx, &pb.AuthEnableRequest{}))
	root, err := lab.Login{User: "root", Password: "new"}.Dial(nil, c.node.ClientURL, nil)
	c.must(err)
	_, err = root.AuthDisable(c.ctx)
	c.must(err)
	c.must(root.Close())
}

// enableDowngrade looks into the log, because etcd 3.5 applies the request and never answers it.
func (c client) enableDowngrade(version string) {
	lab.Eventually(c, "a downgrade is enabled", func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		_, err := c.Downgrade(ctx, clientv3.DowngradeEnable, version)
		if c.kindsInLog()["downgrade_info_set"] {
			return nil
		}
		return err
	})
}

// Each kind of request that a real etcd writes is understood, and none is taken for an operation on
// the token. Only range, lease_checkpoint and downgrade_version_test cannot be provoked here.
func TestEveryKindOfRealEntry(t *testing.T) {
	t.Parallel()
	lab.EachVersion(t, func(t *testing.T, minor string) {
		want := map[string]bool{}
		fields := new(pb.InternalRaftRequest).ProtoReflect().Descriptor().Fields()
		for i := range fields.Len() {
			want[string(fields.Get(i).Name())] = true
		}
		for _, name := range []string{"ID", "range", "lease_checkpoint", "downgrade_version_test"} {
			delete(want, name)
		}
		var c client
		if minor == "3.5" {
			c = startSingle(t, minor, "--enable-v2")
			c.useV2()
			maps.Copy(want, map[string]bool{"PUT": true, "POST": true, "DELETE": true, "QGET": true})
			delete(want, "cluster_version_set") // it writes both as a v2 PUT
			delete(want, "cluster_member_attr_set")
		} else {
			c = startSingle(t, minor)
		}
		if minor != "3.7" {
			c.sendRaw("Auth/RoleAdd", 1, "Gr\xfcn")
			c.sendRaw("Auth/RoleDelete", 1, "Gr\xfcn")
		}
		c.useKeysAndLeases()
		c.useAuth()
		c.enableDowngrade(fmt.Sprint("3.", minor[len(minor)-1]-'0'-1))

		seen := c.kindsInLog()
		maps.DeleteFunc(want, func(kind string, _ bool) bool { return seen[kind] })
		if len(want) > 0 {
			t.Errorf("the log lacks %q", slices.Sorted(maps.Keys(want)))
		}
		var tl tail
		c.eachEntry(func(e walsurgery.Entry) { c.must(tl.entry(e)) })
		if tl.ops != (failover.Tail{}) || tl.unknownErr != nil {
			t.Errorf("%+v, %v, %v", tl.ops, tl.badErr, tl.unknownErr)
		}
	})
}

// What only etcd 3.5 and 3.6 accept is decoded whole, because a forced claim replays it.
func TestRequestsThatOnlyOlderEtcdDecodes(t *testing.T) {
	deep := putOp(pairtoken.Key, []byte("v"))
	for range protowire.DefaultRecursionLimit {
		deep = txnOp(&pb.TxnRequest{Failure: []*pb.RequestOp{deep}})
	}
	for name, r := range map[string]*pb.InternalRaftRequest{
		"nested": {Txn: deep.GetRequestTxn()},
		"put":    {Put: &pb.PutRequest{Key: []byte("k"), Value: []byte("v"), Lease: 7, PrevKv: true}},
		"txn": {Txn: &pb.TxnRequest{
			Compare: []*pb.Compare{{Key: []byte("k"), TargetUnion: &pb.Compare_Version{Version: 2}}},
			Success: []*pb.RequestOp{putOp("k", nil), delOp("a", "b")}}},
		"attributes": {ClusterMemberAttrSet: &membershippb.ClusterMemberAttrSetRequest{
			MemberAttributes: &membershippb.Attributes{ClientUrls: []string{"http://a", "http://b"}}}},
	} {
		r.Header = &pb.RequestHeader{ID: 1, Username: "J?rgen"}
		b, err := proto.Marshal(r)
		if err != nil {
			t.Fatal(err)
		}
		r.Header.Username = "J\xfcrgen"
		got, err := DecodeRequest([]byte(strings.Replace(string(b), "J?rgen", r.Header.Username, 1)))
		if err != nil || !proto.Equal(got, r) {
			t.Errorf("%s is decoded as another request: %v", name, err)
		}
	}
}

// An applied request counts against a claim only while it is recent, and only if it is not
// understood. What an applied request did to the token does not count.
func TestRecentEntries(t *testing.T) {
	t.Parallel()
	c := startSingle(t, "3.7", "--unsafe-no-fsync", "--snapshot-count", "100000")
	check := func(applied uint64) error {
		log, err := walsurgery.Inspect(nil, filepath.Join(c.node.DataDir, "member", "wal"))
		c.must(err)
		problem, err := checkRecent(log, min(applied, log.Summary().Last.Index))
		c.must(log.Close())
		if problem != failover.None {
			t.Fatalf("%s: %v", problem, err)
		}
		return err
	}
	c.do(clientv3.OpPut(pairtoken.Key, string(encode(t, sampleToken(), "n"))),
		clientv3.OpPut(pairtoken.Key, "garbage"), clientv3.OpDelete("/", clientv3.WithPrefix()))
	odd := &pb.DeleteRangeRequest{Key: []byte("k")}
	odd.ProtoReflect().SetUnknown(protowire.AppendVarint(
		protowire.AppendTag(nil, 99, protowire.VarintType), 1))
	c.done(pb.NewKVClient(c.ActiveConnection()).DeleteRange(c.ctx, odd))
	var index uint64
	c.eachEntry(func(e walsurgery.Entry) { index = e.Index })
	if err := check(index - 1); err != nil {
		t.Errorf("before the odd request: %v", err)
	}
	for range recentEntries {
		c.do(clientv3.OpPut("k", "v"))
	}
	for _, applied := range []uint64{index, index + recentEntries - 1} {
		if err := check(applied); err == nil || !strings.Contains(err.Error(), "field 99") {
			t.Errorf("%d entries after the odd request: %v", applied-index, err)
		}
	}
	if err := check(index + recentEntries); err != nil {
		t.Errorf("when it is no longer recent: %v", err)
	}
}
