package api

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"twok/testing/lab"
)

func TestRenewal(t *testing.T) {
	now := time.Unix(1000, 0)
	jwt := func(claims string) string {
		return "e30." + base64.RawURLEncoding.EncodeToString([]byte(claims)) + ".c2ln"
	}
	for token, want := range map[string]time.Time{
		jwt(`{"exp":1300}`): time.Unix(1150, 0),
		jwt(`{"exp":900}`):  {}, jwt(`[`): {}, "simple.17": {}, "": {},
	} {
		if got := renewal(token, now); !got.Equal(want) {
			t.Errorf("%q: %v, want %v", token, got, want)
		}
	}
}

// startWithAuth starts a member on an empty disk, writes so many keys, and turns authentication on.
// The user reader has no role.
func startWithAuth(t *testing.T, n *lab.Node, keys int, flags ...string) *lab.Process {
	must := func(_ fmt.Stringer, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	n.DataDir = t.TempDir()
	etcd := n.Start(append(flags, "--bcrypt-cost", "4")...)
	n.Serving()
	conn, ctx := dialFor(t, &Dialer{}, n).ActiveConnection(), lab.Context(t)
	for range keys {
		must(pb.NewKVClient(conn).Put(ctx, &pb.PutRequest{Key: []byte("k")}))
	}
	auth := pb.NewAuthClient(conn)
	must(auth.UserAdd(ctx, &pb.AuthUserAddRequest{Name: "root", Password: "secret"}))
	must(auth.UserAdd(ctx, &pb.AuthUserAddRequest{Name: "reader", Password: "secret"}))
	must(auth.UserGrantRole(ctx, &pb.AuthUserGrantRoleRequest{User: "root", Role: "root"}))
	must(auth.AuthEnable(ctx, &pb.AuthEnableRequest{}))
	return etcd
}

func dialFor(t *testing.T, d *Dialer, n *lab.Node) *clientv3.Client {
	c, err := d.Client(n.ClientURL)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

// counted returns a dialer with this account, and the number of its logins.
func counted(user, password string) (*Dialer, *atomic.Int32) {
	logins := new(atomic.Int32)
	return &Dialer{Login: &Login{User: user, Password: func() (string, error) {
		logins.Add(1)
		return password, nil
	}}}, logins
}

func TestOneLoginServesAllCalls(t *testing.T) {
	n := lab.NewNode(t, "3.7")
	startWithAuth(t, n, 0)
	for _, c := range []struct {
		user, password string
		want           error
	}{
		{"root", "secret", nil},
		{"root", "wrong", rpctypes.ErrAuthFailed},
		{"reader", "secret", rpctypes.ErrPermissionDenied},
	} {
		d, logins := counted(c.user, c.password)
		var clients sync.WaitGroup
		for range 4 {
			client := dialFor(t, d, n)
			clients.Go(func() {
				for range 5 {
					if _, err := client.Get(lab.Context(t), "k"); !errors.Is(err, c.want) {
						t.Errorf("%+v: %v", c, err)
					}
					time.Sleep(loginInterval / 2)
				}
			})
		}
		clients.Wait()
		if logins.Load() != 1 {
			t.Errorf("%+v: %d logins", c, logins.Load())
		}
	}
}

func TestLoginThatOutlastsItsCall(t *testing.T) {
	n := lab.NewNode(t, "3.7")
	startWithAuth(t, n, 0)
	for password, want := range map[string]bool{"secret": true, "wrong": false} {
		release := make(chan struct{})
		login := &Login{User: "root", Password: func() (string, error) {
			<-release
			return password, nil
		}}
		client := dialFor(t, &Dialer{Login: login}, n)
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		_, err := client.Get(ctx, "k")
		cancel()
		close(release)
		if !errors.Is(err, context.DeadlineExceeded) {
			t.Fatalf("%s: %v", password, err)
		}
		if got := login.AwaitLate(lab.Context(t)); got != want || login.AwaitLate(lab.Context(t)) {
			t.Errorf("%s: got %t, or the same login twice", password, got)
		}
	}
}

// A member whose log is shorter than before lets a call with an old token wait.
func TestLoginAfterRestore(t *testing.T) {
	n := lab.NewNode(t, "3.7")
	etcd := startWithAuth(t, n, 50)
	d, logins := counted("root", "secret")
	c := dialFor(t, d, n)
	if _, err := c.Get(lab.Context(t), "k"); err != nil {
		t.Fatal(err)
	}
	etcd.End(syscall.SIGKILL, time.Minute)
	startWithAuth(t, n, 0)
	lab.Eventually(t, "a read", func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		_, err := c.Get(ctx, "k")
		return err
	})
	if logins.Load() < 2 {
		t.Errorf("the old token was taken")
	}
}
