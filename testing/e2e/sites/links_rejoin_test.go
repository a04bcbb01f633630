package sites

import (
	"os"
	"testing"
	"time"

	"twok/testing/lab"
	"twok/testing/lab/cluster"
)

// With TLS and beyond the farthest profile, a member that has handed over comes back, and none of
// its calls runs out of time. The log has the round trips that this took.
func TestLinksRejoinFromAfar(t *testing.T) {
	if os.Getenv("TWOK_LINKS_FOR") == "" {
		t.Skip("make check STEP=test-links runs this")
	}
	const roundTrip = 250 * time.Millisecond
	p := operated{t: t, Test: cluster.Start(t, cluster.Options{
		Mode: "supervise", Real: true, TLS: true, Links: roundTrip.String(), Sites: []string{workerSite},
		AgentFlags: []string{"--claim-after", "5s", "--on-stop", "hand-over", "--record-interval", "1m"},
	})}
	w := p.Write(workerSite)
	for _, site := range lab.Sites {
		p.Must(p.Site(site).Stop())
		if rec, err := p.Record(lab.Context(t)); err != nil || !rec.HandOver {
			t.Fatalf("%s has stopped without a hand-over: %+v, %v", site, rec, err)
		}
		began := time.Now()
		p.Must(p.Site(site).Start())
		p.awaitWhole()
		took := time.Since(began)
		t.Logf("the rejoin of %s: %.1f s, which is %d round trips", site, took.Seconds(), took/roundTrip)
	}
	p.Audit(w)
}
