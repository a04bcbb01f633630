package e2e

import (
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"twok/arbiter"
	"twok/arbiter/configmap"
	etcdstore "twok/arbiter/etcd"
	"twok/arbiter/httpcas"
	"twok/arbiter/s3"
	"twok/testing/lab"
)

// backing is a real store that asks for credentials, with a bad link in front of it. What
// the agents use expires and is renewed in files, as it is in the field.
type backing struct {
	kind string
	data string           // an S3 store's directory, in which a directory is a bucket
	reg  arbiter.Register // of the test, past the link
	link *badLink
	// kill and start are the store's process.
	kill  func() error
	start func(context.Context) error
	// After expire the store refuses the agents, after renew it no longer does; nobody is started
	// again.
	expire, renew func() error

	url string   // through the link
	env []string // of the agents
	k   *lab.Kubernetes
	// token is a file with that of the agents at it; with pod they are pods of that cluster
	// instead.
	token string
	pod   *pod
	// admin is the etcd's administrator.
	admin *clientv3.Client
}

// backingKinds are those that need no long build.
var backingKinds = []string{"http", "s3", "etcd"}

// startBacking starts a store of that kind.
func startBacking(t *testing.T, kind string) *backing {
	t.Helper()
	b := &backing{kind: kind}
	map[string]func(*testing.T){"http": b.http, "s3": b.s3, "etcd": b.etcd, "configmap": b.configmap}[kind](t)
	return b
}

// newPair returns a pair on this store, not started yet. The agents reach the store through the
// network too.
func (b *backing) newPair(t *testing.T, minor string, opts ...func(*lab.Config)) *pair {
	t.Helper()
	p := prepare(t, minor, append([]func(*lab.Config){func(c *lab.Config) {
		c.Arbiter, c.Register, c.CutArbiter, c.AgentEnv = b.url, b.reg, b.k == nil, b.env
		if b.pod != nil {
			c.Twok = b.pod.twok
		}
	}}, opts...)...)
	if b.k != nil { // its URL names no address: each site has a kubeconfig of its own, or a pod's environment
		for _, site := range lab.Sites {
			k, err := p.Network.Link(site, lab.ArbiterSite, b.link.l.Addr().String())
			p.Must(err)
			env := b.pod.env(k.Addr())
			if b.pod == nil {
				env, err = b.k.Via(filepath.Join(p.Site(site).Dir, "kubeconfig"), b.token, func(string) (string, error) { return k.Addr(), nil })
				p.Must(err)
			}
			p.Site(site).AgentEnv(env...)
		}
	}
	return p
}

// withEnv calls f with these in the environment. t.Setenv would keep the test from running beside
// others; what they start meanwhile has the like of them set, or asks for none.
func withEnv(env []string, f func() error) error {
	environ.Lock()
	defer environ.Unlock()
	for _, kv := range env {
		name, value, _ := strings.Cut(kv, "=")
		old, was := os.LookupEnv(name)
		if err := os.Setenv(name, value); err != nil {
			return err
		}
		defer func() {
			if was {
				os.Setenv(name, old)
			} else {
				os.Unsetenv(name)
			}
		}()
	}
	return f()
}

var environ sync.Mutex

// file writes one with a secret and returns its path.
func file(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "secret")
	if err := replace(path, text); err != nil {
		t.Fatal(err)
	}
	return path
}

func replace(path, text string) error { return lab.Replace(path, []byte(text)) }

// runs starts the store itself.
func (b *backing) runs(t *testing.T, flags ...string) *lab.Store {
	t.Helper()
	s := lab.RunStore(t, b.kind, flags...)
	b.kill, b.start = s.Kill, s.Start
	return s
}

// via leads the URL through the bad link.
func (b *backing) via(t *testing.T, direct string) {
	t.Helper()
	var err error
	b.url, err = lab.ArbiterVia(direct, func(target string) (string, error) {
		b.link = newBadLink(t, target)
		return b.link.l.Addr().String(), nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// http is `twok arbiter serve` with tokens: the server takes another one, and the agents get it
// later.
func (b *backing) http(t *testing.T) {
	theirs, ours := file(t, "first\n"), file(t, "first\n")
	s := b.runs(t, "--tokens-file", theirs)
	reg, err := httpcas.New(httpcas.Config{URL: s.URL, Authorization: func() (string, error) {
		token, err := os.ReadFile(theirs)
		return httpcas.Bearer(strings.TrimSpace(string(token))), err
	}})
	if err != nil {
		t.Fatal(err)
	}
	b.reg, b.env = reg, []string{"TWOK_ARBITER_TOKEN_FILE=" + ours}
	b.expire = func() error { return replace(theirs, "the second\n") }
	b.renew = func() error { return replace(ours, "the second\n") }
	b.via(t, s.URL)
}

// s3 is versitygw, and a profile whose process gives credentials that have to be asked for anew
// each time.
func (b *backing) s3(t *testing.T) {
	s := b.runs(t)
	b.data = filepath.Join(filepath.Dir(s.Log), "store")
	keys := func(secret string) string {
		text, err := json.Marshal(map[string]any{"Version": 1, "AccessKeyId": s.Key, "SecretAccessKey": secret, "Expiration": time.Now()})
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	ours, always := file(t, keys(s.Secret)), file(t, keys(s.Secret))
	config := file(t, "[profile agents]\ncredential_process = cat "+ours+"\n[profile test]\ncredential_process = cat "+always+"\n")
	env := []string{
		"AWS_ACCESS_KEY_ID=", "AWS_SECRET_ACCESS_KEY=", "AWS_CONFIG_FILE=" + config, "AWS_EC2_METADATA_DISABLED=true", "AWS_REGION=us-east-1",
	}
	err := withEnv(append([]string{"AWS_PROFILE=test"}, env...), func() (err error) {
		b.reg, err = s3.New(s3.Config{Bucket: s.Bucket, Key: "pair", Endpoint: "http://" + s.Addr, PathStyle: true})
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	b.env = append([]string{"AWS_PROFILE=agents"}, env...)
	b.expire = func() error { return replace(ours, keys("expired")) }
	b.renew = func() error { return replace(ours, keys(s.Secret)) }
	b.via(t, s.URL)
}

// etcd is one with users. The agents' user may use what grant gave it.
func (b *backing) etcd(t *testing.T) {
	s := b.runs(t, "--bcrypt-cost", "4", "--log-level", "error")
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	login := func(user, password string) *clientv3.Client {
		c, err := clientv3.New(clientv3.Config{Endpoints: []string{s.Addr}, Logger: zap.NewNop(), Username: user, Password: password})
		must(nil, err)
		t.Cleanup(func() { c.Close() })
		return c
	}
	ctx := t.Context()
	b.admin = login("", "")
	must(b.admin.UserAdd(ctx, "root", "root"))
	must(b.admin.UserGrantRole(ctx, "root", "root"))
	must(b.admin.UserAdd(ctx, "agents", "first"))
	must(b.admin.RoleAdd(ctx, "agents"))
	must(b.admin.UserGrantRole(ctx, "agents", "agents"))
	must(nil, b.grant(ctx, "pair", clientv3.GetPrefixRangeEnd("pair")))
	must(b.admin.AuthEnable(ctx))
	b.admin = login("root", "root")
	ours := file(t, "first\n")
	var err error
	b.reg, err = etcdstore.New(etcdstore.Config{Endpoints: []string{s.Addr}, Key: "pair", Login: func() (string, string, error) { return "root", "root", nil }})
	must(nil, err)
	b.env = []string{"TWOK_ARBITER_USER=agents", "TWOK_ARBITER_PASSWORD_FILE=" + ours}
	b.expire = func() error {
		_, err := b.admin.UserChangePassword(ctx, "agents", "the second")
		return err
	}
	b.renew = func() error { return replace(ours, "the second\n") }
	b.via(t, s.URL)
}

// grant lets the agents' user read and write these keys; end is empty for one key.
func (b *backing) grant(ctx context.Context, key, end string) error {
	_, err := b.admin.RoleGrantPermission(ctx, "agents", key, end, clientv3.PermissionType(clientv3.PermReadWrite))
	return err
}

// configmap is a kube-apiserver; the agents' token ends and is renewed.
func (b *backing) configmap(t *testing.T) {
	b.k = kubernetes(t, "")
	b.url, b.kill, b.start = b.k.URL, b.k.Kill, b.k.Start
	b.token = b.k.TokenFile
	b.expire = func() error { return replace(b.k.TokenFile, "expired") }
	b.renew = func() error { return replace(b.k.TokenFile, b.k.Token) }
	// The test reads the record with a token of its own.
	own := file(t, b.k.Token)
	config := filepath.Join(t.TempDir(), "kubeconfig")
	env, err := b.k.Via(config, own, func(target string) (string, error) {
		b.link = newBadLink(t, target)
		b.link.request, b.link.answer = 4000, 6000 // with TLS
		return target, nil
	})
	if err != nil {
		t.Fatal(err)
	}
	name, value, _ := strings.Cut(env[0], "=")
	t.Setenv(name, value)
	if b.reg, err = configmap.New(configmap.Config{Namespace: "twok", Name: "pair"}); err != nil {
		t.Fatal(err)
	}
}
