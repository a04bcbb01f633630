package proxy

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"twok/testing/lab"
)

// The list has an etcd by mistake, which answers first.
func TestKindFollowsTheCorrectedList(t *testing.T) {
	t.Parallel()
	wrong, right := newFake(t, Etcd, nil), newFake(t, APIServer, nil)
	right.set("/readyz", takes(200*ms))
	p := start(t, configOf(t, wrong.URL+","+right.URL))
	p.awaitState(right, Wrong)
	if err := p.Reconfigure(configOf(t, right.URL)); err != nil {
		t.Fatal(err)
	}
	p.uses(right.addr())
}

func TestMistypedProbePortClosesNoConnection(t *testing.T) {
	t.Parallel()
	member, mistyped := newFake(t, Etcd, nil), newFake(t, Etcd, nil)
	mistyped.Close()
	p := start(t, configOf(t, member.URL))
	c := p.open().reaches(member)
	if err := p.Reconfigure(configOf(t, member.URL+"="+mistyped.URL)); err != nil {
		t.Fatal(err)
	}
	p.awaitState(member, Refused)
	p.open().reaches(member)
	c.lives()
}

func TestFailedServerIsResolvedAgain(t *testing.T) {
	t.Parallel()
	f := newFake(t, Etcd, nil)
	var answer atomic.Value
	answer.Store("127.0.0.1")
	p := start(t, configOf(t, strings.Replace(f.URL, "127.0.0.1", "a.test", 1)), func(p *Proxy) {
		p.refresh = time.Hour
		p.lookup = func(context.Context, string, string) ([]netip.Addr, error) {
			return []netip.Addr{netip.MustParseAddr(answer.Load().(string))}, nil
		}
	})
	p.uses(f.addr())
	answer.Store("127.0.0.2")
	f.Close()
	p.until("the new address is known", func(st Status) bool {
		return slices.ContainsFunc(st.Servers, func(s UpstreamStatus) bool {
			return strings.HasPrefix(s.Address, "127.0.0.2:")
		})
	})
}

func TestRefreshSlowsDownAfterAFailure(t *testing.T) {
	s := source{upstreams: make([]upstream, 1), ended: at(time.Hour)}
	for _, c := range []struct {
		failed time.Time
		ready  bool
		want   time.Duration
	}{
		{time.Time{}, true, refreshInterval},
		{at(time.Hour + time.Second), true, minRefreshInterval},
		{at(time.Hour - 8*time.Second), true, time.Second},
		{epoch, true, refreshInterval},
		{epoch, false, retryInterval},
	} {
		if got := s.due(refreshInterval, minRefreshInterval, c.failed, c.ready).Sub(s.ended); got != c.want {
			t.Errorf("%+v: %v", c, got)
		}
	}
}

// kubelet returns two apiservers, and the settings of a proxy that lists the first one.
func kubelet(t *testing.T) (cfg Config, first, second *fake) {
	ca := lab.NewCA("CA")
	first = newFake(t, APIServer, serving(ca, tls.RequireAndVerifyClientCert))
	second = newFake(t, APIServer, serving(ca, tls.RequireAndVerifyClientCert))
	cfg, dir := configOf(t, first.addr()), t.TempDir()
	cfg.Cert = filepath.Join(dir, "cert")
	cfg.CA = filepath.Join(dir, "ca")
	writeIdentity(t, cfg.Cert, ca.Issue("system:node:n"))
	writeIdentity(t, cfg.CA, ca)
	return cfg, first, second
}

func listing(f *fake) http.HandlerFunc {
	return answers(200, fmt.Sprintf(`{"subsets":[{"addresses":[{"ip":"127.0.0.1"}],"ports":[{"port":%d}]}]}`,
		netip.MustParseAddrPort(f.addr()).Port()))
}

func TestDiscoveredServersOutlastARestart(t *testing.T) {
	t.Parallel()
	cfg, given, found := kubelet(t)
	cfg.Discover = true
	cfg.StateDir = filepath.Join(t.TempDir(), "state")
	given.set(endpointsPath, listing(found))
	p := start(t, cfg, func(p *Proxy) { p.refresh = 10 * ms })
	p.awaitState(found, Ready)
	given.set(endpointsPath, listing(given)) // as while the other one restarts
	p.until("it is unlisted", func(st Status) bool { return len(st.Servers) == 2 && st.Servers[1].Unlisted })
	p.stop()
	given.Close()

	p = startAt(t, p.listen, cfg)
	p.uses(found.addr())
	p.awaitLog("only discovered servers are ready")
	if r := Check(t.Context(), cfg, p.listen); r.Current != found.addr() {
		t.Errorf("check: %+v", r)
	}
}

func TestStateFileThatIsNoGood(t *testing.T) {
	t.Parallel()
	cfg, given, found := kubelet(t)
	cfg.Discover = true
	cfg.StateDir = filepath.Join(t.TempDir(), "a file")
	if err := os.WriteFile(cfg.StateDir, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	given.set(endpointsPath, listing(found))
	p := start(t, cfg, func(p *Proxy) { p.refresh = 10 * ms })
	p.awaitLog("will not survive a restart")
	p.awaitState(found, Ready)
	if err := os.Remove(cfg.StateDir); err != nil {
		t.Fatal(err)
	}
	p.until("the warning is over", func(st Status) bool { return len(st.Warnings) == 0 })
}

func TestUnlistedServersAreForgotten(t *testing.T) {
	a := []upstream{discoveredUpstream(netip.MustParseAddrPort("10.0.0.1:6443"))}
	b := []upstream{discoveredUpstream(netip.MustParseAddrPort("10.0.0.2:6443"))}
	known := mergeDiscovered(a, b, epoch)
	if got := mergeDiscovered(known, b, at(unlistedRetention-time.Second)); len(got) != 2 {
		t.Errorf("before the end: %v", got)
	}
	if got := mergeDiscovered(known, b, at(unlistedRetention)); !slices.Equal(got, b) {
		t.Errorf("at the end: %v", got)
	}
	if got := mergeDiscovered(known, a, at(time.Hour)); got[0] != a[0] {
		t.Errorf("listed again: %v", got)
	}
}

func serviceWith(uid string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, `{"metadata":{"uid":"`+uid+`"}}`) }
}

// /readyz stays 200, as it does for a proxy that is answered from the cache.
func TestReadShowsWhatReadyzHides(t *testing.T) {
	t.Parallel()
	for want, answer := range map[HealthState]http.HandlerFunc{
		Stuck: takes(time.Hour), Failing: answers(500, ""), Foreign: answers(404, ""),
	} {
		t.Run(string(want), func(t *testing.T) {
			t.Parallel()
			cfg, first, second := kubelet(t)
			cfg.Servers = configOf(t, first.addr()+","+second.addr()).Servers
			first.set(servicePath, serviceWith("one"))
			second.set(servicePath, serviceWith("one"))
			p := start(t, cfg)
			p.awaitState(first, Ready)
			p.awaitState(second, Ready) // until then the proxy still chooses its cluster, by its age
			first.set(servicePath, serviceWith("another"))
			first.set(leasesPath+"n", answer)
			p.awaitState(first, want)
			p.uses(second.addr())
		})
	}
}

// The lists of all kubelets fill the queue in which the read of the Service waits.
func TestQueueAtTheAPIServerIsNoFailure(t *testing.T) {
	t.Parallel()
	cfg, f, _ := kubelet(t)
	f.set(servicePath, serviceWith("one"))
	p := start(t, cfg)
	p.awaitState(f, Ready)
	var queued atomic.Int64
	f.set(servicePath, func(_ http.ResponseWriter, r *http.Request) {
		queued.Add(1)
		<-r.Context().Done()
	})
	lab.Until(t, "it asks for the Service again", func() bool { return queued.Load() > 0 })
	f.awaitProbes(t, 2)
	if strings.Contains(p.logText(), "not ready") {
		t.Error("the queue was taken for a failure")
	}
}

func TestAPIServerOnAnEmptyEtcdFails(t *testing.T) {
	t.Parallel()
	cfg, f, _ := kubelet(t)
	f.set(servicePath, serviceWith("one"))
	p := start(t, cfg)
	p.awaitState(f, Ready)
	f.set(servicePath, answers(404, ""))
	f.set(leasesPath+"n", answers(404, ""))
	p.awaitLog("it has lost the Service")
	f.set(servicePath, serviceWith("one"))
	p.awaitState(f, Ready)
}

func TestRefusedReadIsNoFailure(t *testing.T) {
	t.Parallel()
	for _, status := range []int{403, 429} {
		cfg, f, _ := kubelet(t)
		f.set(servicePath, answers(status, ""))
		f.set(leasesPath+"n", answers(status, ""))
		f.set("/readyz", func(_ http.ResponseWriter, r *http.Request) {
			if r.URL.RawQuery != "" {
				t.Errorf("%d: nothing checks etcd: %s", status, r.URL)
			}
		})
		p := start(t, cfg)
		f.awaitProbes(t, 2)
		if strings.Contains(p.logText(), "not ready") {
			t.Errorf("%d was taken for a failure", status)
		}
	}
}

func TestExpiryWarning(t *testing.T) {
	const day = 24 * time.Hour
	for _, c := range []struct {
		life, left time.Duration
		want       string
	}{
		{365 * day, 36 * day, ""}, // a kubelet has renewed it by now
		{365 * day, 13 * day, "expires at"},
		{day, 2 * time.Hour, ""},
		{day, time.Hour, "expires at"},
		{day, -time.Second, "expired at"},
	} {
		leaf := &x509.Certificate{NotBefore: at(c.left - c.life), NotAfter: at(c.left)}
		got := expiryWarnings(identity{cert: &tls.Certificate{Leaf: leaf}}, epoch)
		if (len(got) > 0) != (c.want != "") || !strings.Contains(fmt.Sprint(got), c.want) {
			t.Errorf("%+v: %v", c, got)
		}
	}
}
