package sites

import (
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"twok/internal/proxy"
	"twok/testing/lab"
	"twok/testing/lab/behind"
	"twok/testing/lab/cluster"
)

// One story, because three apiservers take long to start. The client and its proxy are at site b.
func TestProxyAPIServers(t *testing.T) {
	lab.WantKubernetes(t)
	c := cluster.Start(t, cluster.Options{Members: 3, Real: true})
	k := behind.NewControlPlane(t, c.Cluster)
	k.Start("a", "b", "c")

	cert, key := lab.NewCA("another CA").Files(t)
	check(t, c, true, "go to the apiserver at "+k.Addr("a"), "--servers", k.Servers())
	check(t, c, false, "401 Unauthorized", "--servers", k.Servers(), "--cert", cert, "--key", key)
	check(t, c, false, "speaks TLS", "--servers", "http://"+k.Addr("b"))
	check(t, c, false, "one proxy for each kind", "--servers", k.Addr("a")+","+c.Site("a").ClientURL)
	check(t, c, false, "this proxy itself", "--servers", c.Host("a")+":7443", "--listen", "0.0.0.0:7443")

	// The proxy knows one server, and finds the others when the kubelet has its certificate.
	late := filepath.Join(t.TempDir(), "kubelet-client-current.pem")
	p := behind.StartProxy(t, c.Cluster, "b", 7445, "--servers", k.Addr("b"),
		"--cert", late, "--ca", k.CA, "--discover", "--home-after", "8s")
	lease := k.Renew("b", p.Addr)
	c.Must(os.Symlink(k.Identity("system:node:b", "system:nodes"), late))
	p.Until("it discovers the others", func(st proxy.Status) bool {
		return len(st.Servers) == 3 &&
			!slices.ContainsFunc(st.Servers, func(s proxy.UpstreamStatus) bool { return !s.Ready })
	})
	const closed = `closed_total{reason="unready"}`
	awaitFailback := func() {
		t.Helper()
		p.Until("all connections are at b", func(st proxy.Status) bool {
			return st.Current == k.Addr("b") && st.Connections > 0 && st.Servers[0].Connections == st.Connections
		})
		lease.Gaps(time.Now())
	}
	awaitFailback()

	// b loses its quorum. a is ready too, but behind the partition.
	k.Lead("a")
	c.Must(c.Partition("a", "b"))
	renewal, watch := lease.Gaps(time.Now())
	t.Logf("partition: no renewal for %v, no event for %v", renewal, watch)
	p.Uses(k.Addr("c"))
	if p.Metric(closed) == 0 || p.Metric("switches_total") != 1 {
		t.Errorf("%v connections were closed in %v switches", p.Metric(closed), p.Metric("switches_total"))
	}
	c.Must(c.HealAll())
	awaitFailback()
	if p.Metric(`closed_total{reason="home"}`) == 0 {
		t.Error("the proxy has moved no connection home")
	}

	before, switches := p.Metric(closed), p.Metric("switches_total")
	probes := func() (all, late float64) {
		all = p.Metric("probe_duration_seconds_count")
		return all, all - p.Metric(`probe_duration_seconds_bucket{le="1"}`)
	}
	all0, late0 := probes()
	stop, began := k.Overload("b"), time.Now()
	time.Sleep(30 * time.Second)
	answered := stop()
	all1, late1 := probes()
	renewal, _ = lease.Gaps(began)
	t.Logf("overload: %d requests, %v of %v probes took over 1 s, no renewal for %v",
		answered, late1-late0, all1-all0, renewal)
	if answered == 0 || p.Metric(closed) != before || p.Metric("switches_total") != switches {
		t.Errorf("clients have left a server that was only busy, or it has answered nothing")
	}

	awaitFailback()
	before = p.Metric(closed)
	began = time.Now()
	k.Running["b"].Signal(syscall.SIGTERM)
	p.Until("b is ending, and keeps its connections", func(st proxy.Status) bool {
		return st.Servers[0].State == proxy.Ending && st.Servers[0].Connections > 0 &&
			st.Ready && st.Current != k.Addr("b")
	})
	k.Running["b"].Wait()
	lease.Gaps(time.Now())
	renewal, watch = lease.Gaps(began)
	t.Logf("shutdown: no renewal for %v, no event for %v", renewal, watch)
	if p.Metric(closed) != before {
		t.Error("the proxy has closed connections of a server that was shutting down")
	}
}
