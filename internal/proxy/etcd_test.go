package proxy

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"twok/internal/etcd/api"
	"twok/testing/lab"
)

// trio is three real members. As with kubeadm, the first one has founded the cluster alone.
type trio struct {
	*testing.T
	members []*lab.Node
}

func (c *trio) must(err error) {
	c.Helper()
	if err != nil {
		c.Fatal(err)
	}
}

func startTrio(t *testing.T, minor string, files *lab.TLS, flags ...string) *trio {
	c := &trio{t, lab.NewNodes(t, minor, 3, append(flags, "--strict-reconfig-check=false")...)}
	var initial []lab.Member
	for i, m := range c.members {
		m.TLS = files
		if files != nil {
			m.ClientURL = strings.Replace(m.ClientURL, "http", "https", 1)
			m.PeerURL = strings.Replace(m.PeerURL, "http", "https", 1)
		}
		initial = append(initial, m.Member)
		m.Initial = initial
		m.Joins = i > 0
		if m.Joins {
			c.awaitClusterVersion()
			lab.AddMember(t, c.members[0].Client(), m.PeerURL, false)
		}
		c.start(i)
	}
	for range 20 {
		c.put(c.members[0].ClientURL)
	}
	return c
}

// awaitClusterVersion waits until another member can join. etcd refuses to join a cluster without
// a version, and the first member cannot decide on one while a new voter is missing.
func (c *trio) awaitClusterVersion() {
	first := c.members[0]
	clientTLS, err := first.TLS.Client()
	c.must(err)
	dialer := api.Dialer{PeerTLS: clientTLS}
	lab.Eventually(c.T, "the cluster's version", func(ctx context.Context) error {
		_, version, err := dialer.PeerVersion(ctx, first.ClientURL)
		if version == "not_decided" {
			return errors.New("it is not decided")
		}
		return err
	})
}

func (c *trio) client(url string) *clientv3.Client {
	at := *c.members[0]
	at.ClientURL = url
	return at.Client()
}

func (c *trio) put(url string) {
	c.Helper()
	cl := c.client(url)
	lab.Eventually(c.T, "a write at "+url, func(ctx context.Context) error {
		_, err := cl.Put(ctx, "key", "value")
		return err
	})
}

func (c *trio) start(i int) {
	c.members[i].Start()
	c.members[i].Serving()
}

func (c *trio) wipe(i int) {
	c.members[i].Kill()
	c.must(os.RemoveAll(c.members[i].DataDir))
}

func (c *trio) addr(i int) string {
	_, addr, _ := strings.Cut(c.members[i].ClientURL, "://")
	return addr
}

// config lists all three, and prefers the first.
func (c *trio) config() Config {
	cfg := configOf(c.T, c.members[0].ClientURL+","+c.members[1].ClientURL+","+c.members[2].ClientURL)
	for rendezvousWeight(cfg.Name, c.addr(0)) < max(rendezvousWeight(cfg.Name, c.addr(1)), rendezvousWeight(cfg.Name, c.addr(2))) {
		cfg.Name += "x"
	}
	return cfg
}

func (s *testProxy) uses(addr string) {
	s.t.Helper()
	s.until("it uses "+addr, func(st Status) bool { return st.Ready && st.Current == addr })
}

func (c *trio) enableAuth() {
	cl, ctx := c.client(c.members[0].ClientURL), lab.Context(c.T)
	_, err := cl.UserAdd(ctx, "root", "secret")
	c.must(err)
	_, err = cl.UserGrantRole(ctx, "root", "root")
	c.must(err)
	_, err = cl.AuthEnable(ctx)
	c.must(err)
}

func TestMemberThatFoundsAClusterGetsNoClients(t *testing.T) {
	t.Parallel()
	minors := lab.Minors
	if testing.Short() {
		minors = minors[len(minors)-1:]
	}
	for _, minor := range minors {
		for _, name := range []string{"the same ID", "another ID", "passwords"} {
			t.Run(minor+"/"+name, func(t *testing.T) {
				t.Parallel()
				c := startTrio(t, minor, nil)
				if name == "passwords" {
					c.enableAuth()
				}
				running := start(t, c.config())
				running.uses(c.addr(0))
				c.wipe(0)
				if name == "another ID" {
					c.members[0].Flags = []string{"--initial-cluster-token=another"}
				}
				// With the same IDs, the others' leader could overwrite its short log.
				a := c.members[0]
				a.AdvertisedPeerURL, a.PeerURL = a.PeerURL, "http://"+lab.FreeAddress(t)
				a.Initial = nil
				c.start(0)
				for _, p := range []*testProxy{running, start(t, c.config())} {
					p.until("it warns, and uses another member", func(st Status) bool {
						return st.Ready && strings.Contains(fmt.Sprint(st.Warnings), c.addr(0)+" gets no clients")
					})
					if p != running && strings.Contains(p.logText(), "to:"+c.addr(0)) {
						t.Error("a proxy that has started beside it has used it")
					}
					if order := p.forward.route.Load().order; slices.Contains(order, c.addr(0)) {
						t.Errorf("clients go to %v", order)
					}
				}
				r := Check(t.Context(), c.config(), running.listen)
				if r.OK || !slices.Contains(r.Problems, "the server "+c.addr(0)+" belongs to another cluster") {
					t.Errorf("check: %+v", r)
				}
			})
		}
	}
}

func TestRestoreGetsThrough(t *testing.T) {
	if testing.Short() {
		t.Skip("needs etcdutl")
	}
	t.Parallel()
	c := startTrio(t, "3.7", nil)
	etcdutl, err := lab.Etcdutl(t.Context(), "3.7", t.Output())
	c.must(err)
	a := c.members[0]
	stream, err := c.client(a.ClientURL).SnapshotWithVersion(lab.Context(t))
	c.must(err)
	snapshot, err := os.Create(a.DataDir + ".db")
	c.must(err)
	_, err = snapshot.ReadFrom(stream.Snapshot)
	c.must(err)
	c.must(snapshot.Close())
	c.put(a.ClientURL)
	p := start(t, c.config())
	p.uses(c.addr(0))
	for i := range c.members {
		c.wipe(i)
	}
	out, err := exec.Command(etcdutl, "snapshot", "restore", snapshot.Name(), "--name", a.Name,
		"--data-dir", a.DataDir, "--initial-cluster", a.Name+"="+a.PeerURL,
		"--initial-advertise-peer-urls", a.PeerURL).CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	c.start(0)
	p.awaitLog("switched to another cluster")
	c.put("http://" + p.listen.String())
}

// The certificate of the probes expires, and then the members restart one by one.
func TestProbesLoseTheirCertificate(t *testing.T) {
	t.Parallel()
	ca := lab.NewCA("CA")
	files, err := ca.TLS(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	c := startTrio(t, "3.7", files)
	cfg := c.config()
	cfg.Cert = filepath.Join(t.TempDir(), "probe.pem")
	cfg.CA = files.CA
	writeIdentity(t, cfg.Cert, ca.Issue("probe", lab.ValidFor(4*time.Second)))
	p := start(t, cfg)
	p.awaitLog("the certificate in --cert expired")
	for i, m := range c.members {
		m.Kill()
		c.start(i)
	}
	p.until("all members deny the probes", func(st Status) bool {
		return !slices.ContainsFunc(st.Servers, func(s UpstreamStatus) bool { return s.State != Denied })
	})
	c.put("https://" + p.listen.String())
}
