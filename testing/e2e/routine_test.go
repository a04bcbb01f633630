package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	pairtoken "twok/internal/pair/token"
	"twok/testing/lab"
)

// A site gets a new disk before the other member has claimed, and its etcd founds a cluster. The
// other member sees that cluster's member list, and takes over all the same.
func TestFoundedBeforeTheClaim(t *testing.T) {
	long(t)
	p := grown(t, "3.7", lab.External)
	a, b := p.Site("a"), p.Site("b")
	p.Writer.Stop()
	b.StopAgent()
	p.Must(a.Kill())
	// While b leads, its heartbeat makes an etcd that has lost its log panic (F23).
	lab.Until(p, "b has no leader", func() bool { return p.Status("b").Leader == 0 })
	p.CutLink() // until the new etcd leads, it would vote for b
	p.Must(os.RemoveAll(a.DataDir))
	p.Must(a.StartEtcd())
	p.Must(a.WaitServing(p.WaitContext()))
	p.HealLink()
	p.Must(b.StartAgent())
	p.reason("b", "removed-by-hand")
	p.Must(a.StartAgent())
	if rec := p.WaitForWhole(); rec.Survivor.Name != "b" {
		t.Errorf("the record names %q", rec.Survivor.Name)
	}
	p.Log(p.Audit())
}

// A real cluster of one member stands where a member of an old pair was, and its agent gets that
// pair's record. It keeps its data and its clients, until a person gives it up.
func TestOwnClusterIsKept(t *testing.T) {
	long(t)
	p := grown(t, "3.7", lab.External)
	a := p.Site("a")
	p.Must(a.Kill())
	p.WaitForWrite("the survivor leads alone")
	p.confirmed()
	p.Writer.Stop()
	p.Must(os.RemoveAll(a.DataDir))
	p.Must(a.StartEtcd())
	p.Must(a.WaitServing(p.WaitContext()))
	for batch := range 50 {
		var puts []clientv3.Op
		for i := range 100 {
			puts = append(puts, clientv3.OpPut(fmt.Sprint("own/", batch, "/", i), "x"))
		}
		lab.Eventually(p, "write", func(ctx context.Context) error {
			_, err := p.Client("a").Txn(ctx).Then(puts...).Commit()
			return err
		})
	}
	etcd := p.etcdPID("a")
	p.Must(a.StartAgent())
	p.reason("a", "own-cluster")
	p.staysAlone("b")
	got, err := p.Client("a").Get(p.WaitContext(), "own/", clientv3.WithPrefix(), clientv3.WithCountOnly())
	p.Must(err)
	if now := p.etcdPID("a"); got.Count != 5000 || now != etcd {
		t.Errorf("%d keys are left; etcd was process %d and is %d", got.Count, etcd, now)
	}

	a.PauseRestarter() // the remedy for a person who wants the pair
	p.Must(a.StopEtcd())
	p.Must(os.Rename(filepath.Join(a.DataDir, "member"), filepath.Join(a.Dir, "given-up")))
	p.Must(a.StartEtcd())
	p.WaitForWhole()
	p.Log(p.Audit())
}

// The survivor's certificate has expired when the other member comes back. Its agent says that, and
// suggests no forced claim.
func TestSurvivorWithExpiredCertificate(t *testing.T) {
	long(t)
	ca, dir := lab.NewCA("CA"), t.TempDir()
	p := start(t, "3.7", func(c *lab.Config) { c.TLS = issue(t, ca, dir) })
	p.Must(p.Site("b").Kill())
	p.WaitForWrite("the survivor leads alone")
	p.confirmed()
	expired := ca.Issue("", lab.ValidFor(-time.Minute))
	p.Must(expired.Write(filepath.Join(dir, "etcd")))
	p.Must(p.Site("b").Start())
	h := p.health("b", "names the error", func(h lab.Health) bool { return h.Reason == "survivor-error" })
	if !strings.Contains(h.Remedy, "expired") || strings.Contains(h.Remedy, "twok arbiter claim") {
		t.Errorf("the remedy is %q", h.Remedy)
	}
	issue(t, ca, dir)
	p.wholeAndAudited()
}

// TestRestoreServesBesideLaterClaim: the old record has a claim that the snapshot knows nothing of.
// With a new cluster token the pair is another cluster, and serves before that record is ended.
func TestRestoreServesBesideLaterClaim(t *testing.T) {
	long(t)
	p := prepare(t, "3.7", external)
	r := newReader(p, "backup.md", "tasks/restore.md")
	p.Must(p.Start(p.WaitContext()))
	p.WaitForWhole()
	r.put("a", "saved")
	r.at("a", r.block("snapshot save"))
	p.Must(p.Site("b").Kill())
	p.confirmed()
	p.Must(p.Site("a").Kill())
	for _, site := range lab.Sites {
		p.Must(os.Rename(p.Site(site).DataDir, p.Site(site).DataDir+".old"))
		r.restoreAt(site)
	}
	for _, site := range lab.Sites {
		p.Must(p.Site(site).Start())
	}
	for _, site := range lab.Sites {
		p.health(site, "in the pair, beside a foreign record", func(h lab.Health) bool {
			return h.Reason == "record-foreign" && (h.Role == "leading" || h.Role == "following")
		})
	}
	r.put("b", "restored")
	r.has("saved", true)
}

// TestRestoreUnderWholeRecord: a restore with the old cluster token, whose snapshot is as new as the
// record. A member that then says that it is armed takes over.
func TestRestoreUnderWholeRecord(t *testing.T) {
	long(t)
	for _, failover := range []bool{false, true} {
		t.Run(fmt.Sprint("after a failover ", failover), func(t *testing.T) {
			t.Parallel()
			p := prepare(t, "3.7", external)
			r := newReader(p, "backup.md", "tasks/restore.md")
			p.Must(p.Start(p.WaitContext()))
			p.WaitForWhole()
			if failover {
				p.Must(p.Site("b").Kill())
				p.role("a", "alone")
				p.Must(p.Site("b").Start())
				p.WaitForWhole()
			}
			r.put("a", "saved")
			r.at("a", r.block("snapshot save"))
			args, oldToken := p.Site("a").EtcdArgs(), "etcd-cluster"
			if i := slices.Index(args, "--initial-cluster-token"); i >= 0 {
				oldToken = args[i+1]
			}
			for _, site := range lab.Sites {
				p.Must(p.Site(site).Kill())
			}
			for _, site := range lab.Sites {
				p.Must(os.Rename(p.Site(site).DataDir, p.Site(site).DataDir+".old"))
				r.restoreAt(site, "restored-1", oldToken)
			}
			for _, site := range lab.Sites {
				p.Must(p.Site(site).Start())
			}
			r.armed()
			lab.Eventually(t, "the token is written again", func(ctx context.Context) error {
				got, err := p.Client("a").Get(ctx, pairtoken.Key)
				if err == nil && got.Kvs[0].ModRevision < 1e9 { // the page's --bump-revision
					err = fmt.Errorf("it is of revision %d", got.Kvs[0].ModRevision)
				}
				return err
			})
			r.armed()
			p.Must(p.Site("b").Kill())
			p.role("a", "alone")
			p.Must(p.Site("b").Start())
			r.has("saved", true)
		})
	}
}
