package e2e

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"twok/testing/lab"
)

// issue writes the files of a pair, or replaces its two certificates.
func issue(t *testing.T, ca lab.Certificate, dir string, edit ...func(*x509.Certificate)) *lab.TLS {
	t.Helper()
	files, err := ca.TLS(dir, edit...)
	if err != nil {
		t.Fatal(err)
	}
	return files
}

// TestTLSAndAuth: certificates on all ports and auth by their common name. New leaf certificates
// change nothing, and a failover and a rejoin work with them, and another one with the next.
func TestTLSAndAuth(t *testing.T) {
	long(t)
	on(t, "3.6", func(t *testing.T, minor string) {
		ca, dir := lab.NewCA("CA"), t.TempDir()
		files := issue(t, ca, dir)
		p := start(t, minor, neverClaims, func(c *lab.Config) { c.TLS = files })
		enableAuth(p, ca.Issue("nobody"))
		before := p.WaitForWhole()
		a, b := p.pids()
		issue(t, ca, dir)
		p.WaitForWrite("a write after the rotation")
		p.consistently("the rotation changes nothing", 2*time.Second, func(context.Context) error {
			if a2, b2 := p.pids(); a2 != a || b2 != b {
				return fmt.Errorf("the etcds were %d and %d, are %d and %d", a, b, a2, b2)
			}
			return nil
		})
		if rec := p.WaitForWhole(); rec.Generation != before.Generation {
			t.Errorf("generation %d became %d", before.Generation, rec.Generation)
		}
		p.claimAfter(3 * time.Second)
		p.failover(lab.CutLink)
		issue(t, ca, dir)
		p.failover(lab.CutKillLeader)
		p.reported("a", "b")
	})
}

// enableAuth makes the common name of a certificate the user. The one of other is refused from then
// on.
func enableAuth(p *pair, other lab.Certificate) {
	p.Helper()
	cl := p.Client("a")
	ctx := p.WaitContext()
	_, err := cl.UserAddWithOptions(ctx, "root", "", &clientv3.UserAddOptions{NoPassword: true})
	p.Must(err)
	_, err = cl.UserGrantRole(ctx, "root", "root")
	if err != nil { // etcd before 3.6 wants the role to be there
		_, err = cl.RoleAdd(ctx, "root")
		p.Must(err)
		_, err = cl.UserGrantRole(ctx, "root", "root")
	}
	p.Must(err)
	_, err = cl.AuthEnable(ctx)
	p.Must(err)

	cfg, err := p.Config.TLS.Client()
	p.Must(err)
	cfg.Certificates = []tls.Certificate{other.Certificate}
	refused, err := lab.Dial(p.Site("a").ClientURL, cfg)
	p.Must(err)
	defer refused.Close()
	lab.Eventually(p, "auth refuses an unknown name", func(ctx context.Context) error {
		_, err := refused.Put(ctx, "/nobody", "x")
		if errors.Is(err, rpctypes.ErrPermissionDenied) {
			return nil
		}
		return fmt.Errorf("the answer is %v", err)
	})
}
