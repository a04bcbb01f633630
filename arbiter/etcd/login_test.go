package etcd

import (
	"context"
	"net"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"

	"twok/arbiter"
	"twok/testing/lab"
)

// Any change of users or roles outdates every JWT. The next call logs in again, and a swap is
// applied once.
func TestJWTIsOutdated(t *testing.T) {
	lab.EachVersion(t, func(t *testing.T, minor string) {
		t.Parallel()
		key := filepath.Join(t.TempDir(), "jwt.key")
		if err := os.WriteFile(key, []byte("the key of this test's tokens, 32 bytes or more"), 0o600); err != nil {
			t.Fatal(err)
		}
		node := start(t, minor, 1, "--auth-token", "jwt,sign-method=HS256,ttl=1h,priv-key="+key)[0]
		enableAuth(t, node)
		ctx, root := t.Context(), func() *clientv3.Client { return clientAs(t, "root", "root", node) }
		r := open(t, Config{Endpoints: endpoints(node), Key: "pair/1", Login: loginAs("twok", "twok")})
		if err := r.CompareAndSwap(ctx, arbiter.Absent, []byte("one")); err != nil {
			t.Fatal(err)
		}
		must[*clientv3.AuthUserAddResponse](t)(root().UserAdd(ctx, "first", "x"))
		_, v, err := r.Read(ctx)
		if err != nil {
			t.Fatalf("a read after user add: %v", err)
		}
		must[*clientv3.AuthUserAddResponse](t)(root().UserAdd(ctx, "second", "x"))
		if err := r.CompareAndSwap(ctx, v, []byte("two")); err != nil {
			t.Fatalf("a swap after user add: %v", err)
		}
		kv := must[*clientv3.GetResponse](t)(root().Get(ctx, "pair/1")).Kvs[0]
		if string(kv.Value) != "two" || kv.Version != 2 {
			t.Errorf("%q after %d writes, want two after 2", kv.Value, kv.Version)
		}
		must[*clientv3.AuthUserRevokeRoleResponse](t)(root().UserRevokeRole(ctx, "twok", "arbiter"))
		_, _, err = r.Read(ctx)
		refused(t, "the role was taken away", err, arbiter.ErrForbidden, "permission denied")
	})
}

// gatekeeper is an etcd whose logins the test times, and that calls every token of a swap old.
type gatekeeper struct {
	pb.UnimplementedAuthServer
	pb.UnimplementedKVServer
	login         func(context.Context)
	logins, swaps atomic.Int64
}

func (g *gatekeeper) Authenticate(ctx context.Context, _ *pb.AuthenticateRequest) (*pb.AuthenticateResponse, error) {
	g.logins.Add(1)
	g.login(ctx)
	return &pb.AuthenticateResponse{Token: "token"}, nil
}

func (g *gatekeeper) Range(context.Context, *pb.RangeRequest) (*pb.RangeResponse, error) {
	return &pb.RangeResponse{Header: &pb.ResponseHeader{ClusterId: 1}}, nil
}

func (g *gatekeeper) Txn(context.Context, *pb.TxnRequest) (*pb.TxnResponse, error) {
	g.swaps.Add(1)
	return nil, rpctypes.ErrGRPCAuthOldRevision
}

func (g *gatekeeper) register(t *testing.T) *Register {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := grpc.NewServer()
	pb.RegisterAuthServer(s, g)
	pb.RegisterKVServer(s, g)
	go s.Serve(l)
	t.Cleanup(s.Stop)
	return open(t, Config{Endpoints: []string{l.Addr().String()}, Key: "k", Login: loginAs("u", "p")})
}

// A login that takes longer than its call serves the next call. The swap that waited is never sent.
func TestLoginOutlivesItsCall(t *testing.T) {
	ctx, endCall := context.WithCancel(t.Context())
	answer := make(chan struct{})
	g := &gatekeeper{login: func(context.Context) { endCall(); <-answer }}
	r := g.register(t)
	err := r.CompareAndSwap(ctx, arbiter.Absent, []byte("x"))
	close(answer)
	refused(t, "a swap that waits for its login", err, arbiter.ErrUnavailable, "log in", "later call")
	if t.Failed() {
		return
	}
	lab.Until(t, "the token has come", func() bool {
		r.mu.Lock()
		defer r.mu.Unlock()
		return r.token != ""
	})
	if _, _, err := r.Read(t.Context()); err != nil || g.logins.Load() != 1 || g.swaps.Load() != 0 {
		t.Errorf("the next call: %v, after %d logins and %d swaps", err, g.logins.Load(), g.swaps.Load())
	}
}

// A call logs in again only once, and the next call does not begin with the refused token.
func TestOneNewLoginInACall(t *testing.T) {
	g := &gatekeeper{login: func(context.Context) {}}
	r := g.register(t)
	refused(t, "swap", r.CompareAndSwap(t.Context(), arbiter.Absent, nil), arbiter.ErrUnavailable, "logs in again")
	if _, _, err := r.Read(t.Context()); err != nil || g.logins.Load() != 3 || g.swaps.Load() != 2 {
		t.Errorf("%v, after %d logins and %d swaps; want 3 and 2", err, g.logins.Load(), g.swaps.Load())
	}
}
