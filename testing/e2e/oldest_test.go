package e2e

import (
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"

	"twok/internal/daemon/check"
	"twok/testing/lab"
)

// oldest leaves a test to make check STEP=test-oldest, which builds the old releases first.
func oldest(t *testing.T) {
	t.Helper()
	if os.Getenv("TWOK_OLDEST") == "" {
		t.Skip("make check STEP=test-oldest runs this")
	}
}

// The oldest release of each line that twok supports: a failover, a rejoin under a new ID, and with
// that member again, because what a promotion left in the data decides the second one.
func TestOldestReleases(t *testing.T) {
	oldest(t)
	for _, version := range lab.Oldest[1:] {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			p := start(t, version, external)
			for range 2 {
				p.failover(lab.CutKillLeader)
				for _, site := range lab.Sites {
					if _, r := p.check(site); r.get("stored-members").State != check.OK {
						t.Errorf("%s: %+v", site, r.get("stored-members"))
					}
				}
			}
		})
	}
}

// etcd 3.5.19 does not write a promotion into its database, where a claim would look for it. The
// agents compare the lists, whatever they know of versions, and are not armed. With 3.5.20 they
// are, and the failover works.
func TestPromotionThatIsNotStored(t *testing.T) {
	oldest(t)
	t.Parallel()
	p := prepare(t, lab.Oldest[0], external)
	bins := []switchable{p.switchable("a", lab.Oldest[0]), p.switchable("b", lab.Oldest[0])}
	p.Must(p.StartArbiter(p.WaitContext()))
	a, b := p.Site("a"), p.Site("b")
	p.Must(a.StartEtcd())
	p.Must(b.StartEtcd())
	p.Must(p.WaitServing(p.WaitContext()))
	lab.RemoveMember(p, p.Client("a"), p.ID("b"))
	p.Must(b.Kill())
	p.Must(os.RemoveAll(b.DataDir))
	id := lab.AddMember(p, p.Client("a"), b.AdvertisedPeerURL, true)
	b.EtcdFlags("--initial-cluster-state", "existing")
	p.Must(b.StartEtcd())
	lab.PromoteMember(p, p.Client("a"), id)
	p.Must(p.WaitServing(p.WaitContext()))
	for _, site := range lab.Sites {
		p.Must(p.Site(site).StartAgent())
		p.shows(site, http.StatusServiceUnavailable, func(st checkStatus) bool {
			return !st.Armed && slices.ContainsFunc(st.Warnings, func(w string) bool { return strings.HasPrefix(w, "stored-members: etcd reports") })
		})
	}
	for i, site := range lab.Sites {
		bins[i].point(lab.Binary(p, lab.Oldest[1]))
		p.Must(p.Site(site).StopEtcd())
		p.Must(p.WaitServing(p.WaitContext()))
	}
	p.WaitForWhole()
	p.Write()
	p.failover(lab.CutKillLeader)
}
