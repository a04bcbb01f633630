package sites

import (
	"errors"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.uber.org/zap"
	"google.golang.org/grpc"

	"twok/testing/lab"
	"twok/testing/lab/behind"
)

// A client behind the proxy that reaches the survivor keeps a lock whose TTL is above the gap. Its
// watch with WithRequireLeader goes on or ends with an error, and is never left silent.
func TestProxyLockBehindProxy(t *testing.T) {
	p := behind.StartPair(t, "", claimAfter)
	via := behind.StartProxy(t, p.Cluster, "office", 7489,
		"--servers", p.Site("a").ClientURL+","+p.Site("b").ClientURL)
	client, err := clientv3.New(clientv3.Config{Endpoints: []string{via.Addr}, Logger: zap.NewNop(),
		DialOptions: []grpc.DialOption{grpc.WithContextDialer(p.From("office"))}})
	p.Must(err)
	defer client.Close()
	ctx := lab.Context(t)
	session, err := concurrency.NewSession(client, concurrency.WithTTL(30))
	p.Must(err)
	lock := concurrency.NewMutex(session, "/lock")
	p.Must(lock.Lock(ctx))
	watch := client.Watch(clientv3.WithRequireLeader(ctx), "/after", clientv3.WithRev(1))

	p.Play(behind.Cuts[0])
	held, err := client.Txn(ctx).If(lock.IsOwner()).Then(clientv3.OpPut("/after", "")).Commit()
	p.Must(err)
	if !held.Succeeded {
		t.Error("the lock was lost")
	}
	if r := <-watch; len(r.Events) != 1 && !errors.Is(r.Err(), rpctypes.ErrNoLeader) {
		t.Errorf("the watch has %v, %v", r.Events, r.Err())
	}
	select {
	case <-session.Done():
		t.Error("the session has ended")
	default:
	}
}
