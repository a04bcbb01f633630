package sites

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"twok/testing/lab"
	"twok/testing/lab/behind"
	"twok/testing/lab/cluster"
)

func must(b *testing.B, err error) {
	b.Helper()
	if err != nil {
		b.Fatal(err)
	}
}

// haproxy returns the command of an HAProxy with this configuration.
func haproxy(b *testing.B, global, rest string) []string {
	program, err := lab.HAProxy(b.Context(), os.Stderr)
	must(b, err)
	file := filepath.Join(b.TempDir(), "haproxy.cfg")
	must(b, os.WriteFile(file, []byte("global\n"+global+"\ndefaults\n mode tcp\n timeout connect 5s\n"+
		" timeout client 1h\n timeout server 1h\n"+rest+"\n"), 0o600))
	return []string{program, "-db", "-f", file}
}

// figures are the results of all rounds, by unit.
type figures map[string][]float64

func (f figures) add(unit string, x float64) { f[unit] = append(f[unit], x) }

func (f figures) median(unit string) float64 {
	s := slices.Sorted(slices.Values(f[unit]))
	return (s[(len(s)-1)/2] + s[len(s)/2]) / 2
}

// report gives the medians as the benchmark's result, and prints every figure.
func (f figures) report(b *testing.B) {
	b.ReportMetric(0, "ns/op")
	for unit, all := range f {
		b.ReportMetric(f.median(unit), unit)
		fmt.Printf("%s %s: %.2f\n", b.Name(), unit, all)
	}
}

// The longest gap of a client at b, when b is cut off from the leader a. Each proxy has a client of
// its own, and all are in the same cut. In a crowd ten more proxies probe b, which then answers
// most probes from its cache.
func BenchmarkProxyPartition(b *testing.B) {
	for name, crowd := range map[string]int{"alone": 0, "crowd": 10} {
		b.Run(name, func(b *testing.B) {
			c := cluster.Start(b, cluster.Options{Members: 3, Real: true})
			k := behind.NewControlPlane(b, c.Cluster)
			k.Start("a", "b", "c")
			kubelet := k.Identity("system:node:b", "system:nodes")
			for i := range crowd {
				// They know no other server, so they still probe b each second after a cut.
				behind.StartProxy(b, c.Cluster, "b", 8000+2*i, "--servers", k.Addr("b"), "--cert", kubelet)
				time.Sleep(rand.N(200 * time.Millisecond))
			}
			f := figures{}
			for b.Loop() {
				partition(b, c, k, kubelet, f)
			}
			f.report(b)
			b.ReportMetric(f.median("twok-s")/f.median("haproxy-tuned-s"), "twok/tuned")
		})
	}
}

func partition(b *testing.B, c *cluster.Test, k *behind.ControlPlane, kubelet string, f figures) {
	k.Lead("a")
	// Random pauses keep probes, renewals and the cut from falling into step.
	pause := func() { time.Sleep(rand.N(time.Second)) }
	p := behind.StartProxy(b, c.Cluster, "b", 7445, "--servers", k.Servers(), "--cert", kubelet)
	defer p.Stop()
	addrs := map[string]string{"twok": p.Addr, "haproxy": "127.0.0.1:7451", "haproxy-tuned": "127.0.0.1:7452"}
	for name, timing := range map[string]string{"haproxy": "", "haproxy-tuned": "inter 1s fastinter 100ms fall 2"} {
		pause()
		// The order of the backups spares HAProxy the server behind the cut.
		x, err := c.Run("b", name, nil, haproxy(b, " maxconn 100", fmt.Sprintf(`listen api
 bind %s
 option httpchk GET /readyz
 default-server check check-ssl verify none on-marked-down shutdown-sessions %s
 server b %s
 server c %s backup
 server a %s backup`, addrs[name], timing, k.Addr("b"), k.Addr("c"), k.Addr("a")))...)
		must(b, err)
		defer x.End(syscall.SIGTERM, lab.WaitTimeout)
	}
	p.Uses(k.Addr("b"))
	leases := map[string]*behind.Lease{}
	for name, addr := range addrs {
		pause()
		leases[name] = k.Renew("b", addr)
		defer leases[name].Stop()
	}
	pause()
	c.Must(c.Partition("a", "b"))
	cut := time.Now()
	for name, l := range leases {
		renewal, watch := l.Gaps(cut)
		f.add(name+"-s", renewal.Seconds())
		f.add(name+"-watch-s", watch.Seconds())
	}
	c.Must(c.HealAll())
	k.WaitReady("b")
}

// The processor time that an apiserver and all etcd members need for the probes of one proxy. Forty
// proxies at five times the usual rate stand for 200 nodes.
func BenchmarkProxyProbeCost(b *testing.B) {
	const proxies, rate, lasts = 40, 5, 10 * time.Second
	c := cluster.Start(b, cluster.Options{Members: 3, Real: true})
	k := behind.NewControlPlane(b, c.Cluster)
	k.Start("b")
	k.Lead("a")
	pids := []int{k.Running["b"].PID()}
	for _, site := range c.Members() {
		pid, err := c.Site(site).EtcdPID()
		must(b, err)
		pids = append(pids, pid)
	}
	used := func() (all time.Duration) {
		for _, pid := range pids {
			u, err := lab.UsageOf(pid)
			must(b, err)
			all += u.CPU
		}
		return all
	}
	during := func() time.Duration {
		before := used()
		time.Sleep(lasts)
		return used() - before
	}
	f := figures{}
	for b.Loop() {
		idle := during()
		for unit, cert := range map[string]string{
			"readyz-ms/probe": "", "read-ms/probe": k.Identity("system:node:b", "system:nodes"),
		} {
			var all []*behind.Proxy
			for i := range proxies {
				all = append(all, behind.StartProxy(b, c.Cluster, "b", 8000+2*i, "--servers", k.Addr("b"),
					"--cert", cert, "--interval", fmt.Sprint(time.Second/rate)))
			}
			probes := func() (n float64) {
				for _, p := range all {
					n += p.Metric("probe_duration_seconds_count")
				}
				return n
			}
			before := probes()
			f.add(unit, float64((during()-idle).Milliseconds())/(probes()-before))
			for _, p := range all {
				p.Stop()
			}
		}
	}
	f.report(b)
}

// Clients of a pair, counted from the survivor's first write. Each round has every cut with a short
// claim-after, or the cut of the link with the default.
func BenchmarkProxyPair(b *testing.B) {
	for name, x := range map[string]struct {
		claimAfter time.Duration
		cuts       []behind.Cut
	}{"every-cut": {6 * time.Second, behind.Cuts}, "default": {20 * time.Second, behind.Cuts[:1]}} {
		b.Run(name, func(b *testing.B) {
			p, f := behind.StartPair(b, "", x.claimAfter), figures{}
			for b.Loop() {
				for _, cut := range x.cuts {
					time.Sleep(rand.N(time.Second))
					o := p.Play(cut)
					f.add("takeover-s", o.Takeover.Seconds())
					f.add("write-s", o.Write.Seconds())
					f.add("watch-s", o.Watch.Seconds())
					f.add("stale-s", o.Stale.Seconds())
					f.add("stale-direct-s", o.StaleDirect.Seconds())
				}
			}
			f.add("acknowledged", float64(p.Audit()))
			f.report(b)
		})
	}
}
