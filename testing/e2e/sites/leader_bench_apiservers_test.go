package sites

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"twok/internal/leader"
	"twok/testing/lab/behind"
	"twok/testing/lab/cluster"
	"twok/testing/lab/placed"
)

// The longest gap of a Lease that a client at b renews each second, when b is cut off from the
// leader a. Cuts with the proxy alone and with `twok leader` too take turns. In the second kind all
// three apiservers must be ready again while the cut lasts.
func BenchmarkLeaderApiservers(b *testing.B) {
	r := placed.Start(b, cluster.Options{Members: 3})
	k := behind.NewControlPlane(b, r.Cluster)
	k.Start("a", "b", "c")
	gaps := map[string][]float64{}
	cut := func(name string, transfers bool) {
		r.AwaitLinks()
		r.Lead("a")
		k.WaitReady("b")
		if transfers {
			r.LaunchAll()
		}
		p := behind.StartProxy(b, r.Cluster, "b", 7445, "--servers", k.Servers())
		defer p.Stop()
		p.Uses(k.Addr("b"))
		time.Sleep(rand.N(time.Second)) // so that probes, renewals and the cut are not in step
		leases := map[string]*behind.Lease{name: k.Renew("b", p.Addr)}
		if transfers {
			leases["leader-alone"] = k.Renew("b", k.Addr("b"))
		}
		time.Sleep(rand.N(time.Second))
		r.Must(r.Partition("a", "b"))
		at := time.Now()
		if transfers { // the transfer may interrupt a client that has left b already
			r.AwaitReason("c", leader.Leading)
			time.Sleep(1500 * time.Millisecond)
		}
		for name, l := range leases {
			l.Gaps(time.Now().Add(-500 * time.Millisecond))
			renewal, _ := l.Gaps(at)
			gaps[name] = append(gaps[name], renewal.Seconds())
			l.Stop()
		}
		if transfers {
			for _, site := range r.Members() {
				k.WaitReady(site)
			}
		}
		r.StopAll()
		r.Must(r.HealAll())
	}
	for b.Loop() {
		cut("proxy-alone", false)
		cut("proxy-and-leader", true)
		for name, all := range gaps {
			fmt.Printf("%s %s: %.2f\n", b.Name(), name, all)
		}
	}
	b.ReportMetric(0, "ns/op")
	for name, all := range gaps {
		b.ReportMetric(median(all), name+"-s")
	}
}
