package e2e

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"twok/arbiter"
	pairtoken "twok/internal/pair/token"
	"twok/testing/lab"
)

// initialFlags of an etcd that etcdutl needs for a restore.
var initialFlags = []string{"--name", "--data-dir", "--initial-advertise-peer-urls", "--initial-cluster"}

// TestRestoredPair: a pair is lost whole and restored from a snapshot, as etcd's own guide says,
// and gets a record of its own. The snapshot brings the old pair's token along. With another
// cluster token, or once the old pair had more elections than the restored one, the agents see that
// and begin anew.
func TestRestoredPair(t *testing.T) {
	long(t)
	etcdutl, err := lab.Etcdutl(t.Context(), "3.7", os.Stderr)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		name, cluster string
		elections     int
	}{
		{"another cluster", "restored", 0},
		{"an older log", "etcd-cluster", 6},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			p := prepare(t, "3.7", func(c *lab.Config) { c.AgentFlags = append(c.AgentFlags, "--token-interval", "1s") })
			p.Must(p.Start(p.WaitContext()))
			p.WaitForWhole()
			for range c.elections {
				p.MoveLeader(lab.Other(p.LeaderSite()))
			}
			lab.Eventually(p, "the token is of the newest term", func(ctx context.Context) error {
				got, err := p.Client("a").Put(ctx, "kept", "yes")
				if err != nil {
					return err
				}
				get, err := p.Client("a").Get(ctx, pairtoken.Key)
				if err == nil && pairtoken.Stored(get).Term < got.Header.RaftTerm {
					err = fmt.Errorf("it is of %d, the log of %d", pairtoken.Stored(get).Term, got.Header.RaftTerm)
				}
				return err
			})
			snapshot := filepath.Join(t.TempDir(), "snapshot.db")
			r, err := p.Client("a").Snapshot(p.WaitContext())
			p.Must(err)
			f, err := os.Create(snapshot)
			p.Must(err)
			_, err = io.Copy(f, r)
			p.Must(errors.Join(err, r.Close(), f.Close()))
			for _, site := range lab.Sites {
				p.Must(p.Site(site).Stop())
			}
			for _, site := range lab.Sites {
				s := p.Site(site)
				p.Must(os.RemoveAll(s.DataDir))
				args := []string{"snapshot", "restore", snapshot, "--initial-cluster-token", c.cluster}
				for i, a := range s.EtcdArgs() {
					if slices.Contains(initialFlags, a) {
						args = append(args, a, s.EtcdArgs()[i+1])
					}
				}
				if out, err := exec.CommandContext(p.WaitContext(), etcdutl, args...).CombinedOutput(); err != nil {
					t.Fatalf("%v: %v\n%s", args, err, out)
				}
				s.AgentFlags("--arbiter", strings.TrimSuffix(p.Arbiter, "/pair")+"/restored")
				p.Must(s.Start())
			}
			for _, site := range lab.Sites {
				p.health(site, "armed", func(h lab.Health) bool { return h.Armed && h.Whole })
			}
			got, err := p.Client("a").Get(p.WaitContext(), "kept")
			if err != nil || len(got.Kvs) != 1 {
				t.Errorf("%+v %v", got, err)
			}
		})
	}
}

// TestWipedBench: both members are emptied, to start over under the same URL. That looks the same
// as two replaced disks, so no etcd starts, and the agents say why. An operator retires the old
// record, and a new pair begins.
func TestWipedBench(t *testing.T) {
	long(t)
	p := start(t, "3.7")
	survivor := p.LeaderSite()
	p.Must(p.Site(lab.Other(survivor)).Kill())
	p.WaitForWrite("the survivor leads alone")
	p.role(survivor, "alone")
	p.confirmed()
	old := p.record()
	p.Writer.Stop()
	p.Must(p.Site(survivor).Stop())
	for _, site := range lab.Sites {
		p.Must(os.RemoveAll(p.Site(site).DataDir))
		p.Must(p.Site(site).Start())
	}
	for _, site := range lab.Sites {
		p.reason(site, "disk-blank")
	}
	forget := []string{"arbiter", "forget", "--arbiter", p.Arbiter, "--yes", "--accept-data-loss"}
	if code, out, errs := p.run(append(forget, "--override-live-survivor")...); code != 0 {
		t.Fatalf("%d %s%s", code, out, errs)
	}
	rec := p.WaitForWhole()
	if rec.ID == old.ID || rec.Generation != 1 || rec.Survivor != (arbiter.Member{}) {
		t.Errorf("%+v", rec)
	}
	p.Write()
	p.WaitForWrite("a write in the new pair")
}
