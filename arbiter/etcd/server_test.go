package etcd

import (
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"twok/testing/lab"
)

// start starts n members of a new cluster and waits until each answers. They do not wait for the
// disk: no machine loses its power here.
func start(t *testing.T, minor string, n int, flags ...string) []*lab.Node {
	t.Helper()
	nodes := lab.NewNodes(t, minor, n, append([]string{"--bcrypt-cost", "4", "--log-level", "error", "--unsafe-no-fsync"}, flags...)...)
	for _, x := range nodes {
		x.Start()
	}
	for _, x := range nodes {
		x.Serving()
	}
	return nodes
}

// endpoints are the members as Config wants them.
func endpoints(nodes ...*lab.Node) (es []string) {
	for _, x := range nodes {
		_, addr, _ := strings.Cut(x.ClientURL, "://")
		es = append(es, addr)
	}
	return es
}

// clientAs is etcd's own client with a login.
func clientAs(t *testing.T, user, password string, n *lab.Node) *clientv3.Client {
	t.Helper()
	cl, err := clientv3.New(clientv3.Config{Endpoints: []string{n.ClientURL}, Logger: zap.NewNop(), Username: user, Password: password})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { cl.Close() })
	return cl
}

// must ends the test at the first error of what an administrator does.
func must[T any](t *testing.T) func(T, error) T {
	return func(v T, err error) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
}

// enableAuth makes the users root, twok (readwrite on the prefix pair/) and
// stranger (no role), each with its name as password, and asks for one from now on.
func enableAuth(t *testing.T, n *lab.Node) {
	t.Helper()
	cl := n.Client()
	ctx := t.Context()
	for _, user := range []string{"root", "twok", "stranger"} {
		must[*clientv3.AuthUserAddResponse](t)(cl.UserAdd(ctx, user, user))
	}
	must[*clientv3.AuthRoleAddResponse](t)(cl.RoleAdd(ctx, "root"))
	must[*clientv3.AuthUserGrantRoleResponse](t)(cl.UserGrantRole(ctx, "root", "root"))
	must[*clientv3.AuthRoleAddResponse](t)(cl.RoleAdd(ctx, "arbiter"))
	must[*clientv3.AuthRoleGrantPermissionResponse](t)(cl.RoleGrantPermission(ctx, "arbiter", "pair/", clientv3.GetPrefixRangeEnd("pair/"),
		clientv3.PermissionType(clientv3.PermReadWrite)))
	must[*clientv3.AuthUserGrantRoleResponse](t)(cl.UserGrantRole(ctx, "twok", "arbiter"))
	must[*clientv3.AuthEnableResponse](t)(cl.AuthEnable(ctx))
}

func loginAs(user, password string) func() (string, string, error) {
	return func() (string, string, error) { return user, password, nil }
}

// open opens a register whose calls end by their answer, unless cfg says otherwise.
func open(t *testing.T, cfg Config) *Register {
	t.Helper()
	if cfg.Timeout == 0 {
		cfg.Timeout = lab.WaitTimeout
	}
	r, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	return r
}
