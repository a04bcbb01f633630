package sites

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"twok/internal/leader"
	"twok/internal/proxy"
	"twok/testing/lab"
	"twok/testing/lab/behind"
	"twok/testing/lab/cluster"
	"twok/testing/lab/placed"
)

// workerSite is a site with clients and proxies, and without a server.
const workerSite = "w"

// Three members with TLS and etcd's own timing have `twok leader`, `twok proxy` and `twok endpoints`
// at each site. Nothing reacts to the links alone, and each command still recovers from a partial partition.
func TestLinksCommands(t *testing.T) {
	onEachProfile(t, func(t *testing.T, profile string, watch time.Duration) {
		s := startSites(t, profile)
		s.checksPass()
		s.nothingReacts(watch)
		s.leaderRecovers()
		s.proxyRecovers()
	})
}

// sites is a cluster with all three commands, and a light load through each proxy.
type sites struct {
	*placed.Rig
	t       *testing.T
	proxies map[string]*behind.Proxy // by a name such as "etcd at b"
	writers map[string]*lab.Writer   // by site
	k       *behind.ControlPlane     // nil: without Kubernetes
	checks  map[string][][]string    // command lines that take --check, by site
}

func startSites(t *testing.T, profile string) *sites {
	s := &sites{
		Rig: placed.Start(t, cluster.Options{
			Members: 3, TLS: true, Links: profile, Sites: []string{workerSite},
		}),
		t:       t,
		proxies: map[string]*behind.Proxy{},
		writers: map[string]*lab.Writer{},
		checks:  map[string][][]string{},
	}
	s.AwaitLinks()
	s.Lead("a")
	if withKubernetes() {
		s.startKubernetes()
	}
	var members []string
	for _, site := range s.Members() {
		members = append(members, s.Site(site).ClientURL)
		s.checks[site] = append(s.checks[site], s.Command(site))
	}
	tls := s.TLS()
	for _, site := range append(s.Members(), workerSite) {
		p := s.startProxy("etcd", site, 23790, "--servers", strings.Join(members, ","),
			"--cert", tls.AgentCert, "--key", tls.AgentKey, "--ca", tls.CA)
		s.writers[site] = s.write(site, "https://"+p.Addr)
	}
	s.LaunchAll()
	return s
}

func (s *sites) startProxy(kind, site string, port int, flags ...string) *behind.Proxy {
	flags = append(flags, "--name", site)
	p := behind.StartProxy(s.t, s.Cluster, site, port, flags...)
	p.Until("all servers are ready", func(st proxy.Status) bool {
		unready := func(x proxy.UpstreamStatus) bool { return !x.Ready }
		return st.Ready && !slices.ContainsFunc(st.Servers, unready)
	})
	s.proxies[kind+" at "+site] = p
	s.checks[site] = append(s.checks[site], append([]string{s.Program, "proxy"}, flags...))
	return p
}

// write starts a few writes a second. Their deadline is long, so that the links alone fail none.
func (s *sites) write(site, endpoint string) *lab.Writer {
	tls, err := s.TLS().Client()
	s.Must(err)
	w, err := lab.StartWriter(lab.WriterConfig{
		Endpoints: []string{endpoint}, Dial: s.From(site), TLS: tls, Clients: 4, Size: 1000,
		Pause: 500 * time.Millisecond, Deadline: 5 * time.Second, Prefix: "/" + site + "/",
	})
	s.Must(err)
	s.t.Cleanup(w.Stop)
	s.WaitForWrite(w)
	return w
}

// startKubernetes starts an apiserver, its proxy and a publisher at each member's site.
func (s *sites) startKubernetes() {
	s.k = behind.NewControlPlane(s.t, s.Cluster)
	tls := s.TLS()
	for _, site := range s.Members() {
		s.k.Flags[site] = []string{"--endpoint-reconciler-type=none", "--etcd-cafile", tls.CA,
			"--etcd-certfile", tls.AgentCert, "--etcd-keyfile", tls.AgentKey}
		s.Lead(site) // a start makes hundreds of reads, which are quickest at the leader
		s.k.Start(site)
	}
	s.Lead("a")
	flags := []string{"--servers", s.k.Servers(), "--cert", s.k.Identity("system:node:x", "system:nodes")}
	s.startProxy("apiservers", workerSite, 7445, flags...)
	admin := s.k.Identity("admin", "system:masters")
	for _, site := range s.Members() {
		s.addNode(site)
		p := s.startProxy("apiservers", site, 7445, flags...)
		config := filepath.Join(s.Options.Dir, site+".conf")
		s.Must(os.WriteFile(config, []byte(s.k.Kubeconfig(p.Addr, admin)), 0o600))
		argv := []string{s.Program, "endpoints", "--kubeconfig", config, "--node", site}
		_, err := s.Run(site, "endpoints", nil, argv...)
		s.Must(err)
		s.checks[site] = append(s.checks[site], argv)
	}
	s.awaitEndpoints("a", "b", "c")
}

func (s *sites) addNode(site string) {
	node := fmt.Sprintf(`{"apiVersion": "v1", "kind": "Node",
		"metadata": {"name": %q, "labels": {"topology.kubernetes.io/zone": %[1]q}},
		"status": {"addresses": [{"type": "InternalIP", "address": %q}]}}`, site, s.Host(site))
	for _, path := range []string{"/api/v1/nodes/" + site, "/api/v1/nodes/" + site + "/status"} {
		_, err := s.k.Request(lab.Context(s.t), "a", http.MethodPatch, path, node)
		s.Must(err)
	}
}

// awaitEndpoints waits until exactly these sites have a ready slice.
func (s *sites) awaitEndpoints(want ...string) {
	const path = "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices"
	lab.Eventually(s.t, fmt.Sprint("the ready endpoints are ", want), func(ctx context.Context) error {
		text, err := s.k.Request(ctx, "c", http.MethodGet, path, "")
		if err != nil {
			return err
		}
		var list struct {
			Items []struct {
				Metadata  struct{ Name string }
				Endpoints []struct{ Conditions struct{ Ready bool } }
			}
		}
		if err := json.Unmarshal([]byte(text), &list); err != nil {
			return err
		}
		var ready []string
		for _, slice := range list.Items {
			site, ours := strings.CutPrefix(slice.Metadata.Name, "kubernetes-")
			if ours && slice.Endpoints[0].Conditions.Ready {
				ready = append(ready, site)
			}
		}
		if !slices.Equal(ready, want) {
			return fmt.Errorf("they are %v", ready)
		}
		return nil
	})
}

// checksPass runs --check of each command, with its default deadlines.
func (s *sites) checksPass() {
	for site, commands := range s.checks {
		for _, argv := range commands {
			out, err := s.Output(lab.Context(s.t), site, slices.Concat(argv, []string{"--check"})...)
			if err != nil {
				s.t.Errorf("%v\n%s", err, out)
			}
		}
	}
}

// reactions counts all that the commands have done so far, by a description.
func (s *sites) reactions() map[string]int {
	counts := map[string]int{"leadership transfers": s.Transfers()}
	for name, p := range s.proxies {
		counts["switches of the proxy for "+name] = int(p.Metric("switches_total"))
		counts["connections closed by the proxy for "+name] =
			int(p.Metric(`closed_total{reason="unready"}`))
	}
	if s.k != nil {
		for _, site := range s.Members() {
			counts["withdrawn endpoints at "+site] = s.logged(site+"-endpoints.log", `"ready":false`)
		}
	}
	return counts
}

// failedProbes counts how often a server was taken for failed, with or without a reaction.
func (s *sites) failedProbes() (n int) {
	for _, p := range s.proxies {
		n += p.CountInLog("a server is not ready")
	}
	return n + s.CountInLog(`-unreached"`)
}

func (s *sites) logged(file, text string) int {
	log, err := os.ReadFile(filepath.Join(s.Options.Dir, file))
	s.Must(err)
	return strings.Count(string(log), text)
}

func (s *sites) term() uint64 {
	st, err := s.Site("c").Status(lab.Context(s.t))
	s.Must(err)
	return st.RaftTerm
}

func (s *sites) nothingReacts(watch time.Duration) {
	before, failedProbes, term := s.reactions(), s.failedProbes(), s.term()
	time.Sleep(watch)
	for what, n := range s.reactions() {
		if n != before[what] {
			s.t.Errorf("%d %s", n-before[what], what)
		}
	}
	var acked, failed int64
	for _, w := range s.writers {
		acked += w.Acked()
		failed += w.Unknown()
	}
	s.t.Logf("in %v: %d elections, %d failed probes; so far %d writes, and %d that failed",
		watch, s.term()-term, s.failedProbes()-failedProbes, acked, failed)
}

// leaderRecovers breaks the link between the leader a and b.
func (s *sites) leaderRecovers() {
	s.Lead("a")
	s.AwaitAllFollow()
	direct, err := s.Site("b").Client()
	s.Must(err)
	defer direct.Close()
	transfers := s.Transfers()
	after := s.partition("a", "b")
	lab.Until(s.t, "the leadership is transferred", func() bool { return s.Transfers() > transfers })
	after("the leadership was transferred")
	lab.Eventually(s.t, "b takes writes", func(ctx context.Context) error {
		_, err := direct.Put(ctx, "/direct", "")
		return err
	})
	after("b takes writes")
	s.AwaitReason("c", leader.Leading)
	s.Must(s.HealAll())
	s.Audit(s.writers["b"])
}

// proxyRecovers breaks the link between the leader c and b. `twok leader` is stopped, because it would
// leave the other commands nothing to do.
func (s *sites) proxyRecovers() {
	s.StopAll()
	s.AwaitLinks()
	time.Sleep(20 * time.Second) // until the proxies have forgotten the last partition's slow answers
	uses := func(member string) {
		s.proxies["etcd at b"].Uses(strings.TrimPrefix(s.Site(member).ClientURL, "https://"))
	}
	uses("b")
	if s.k != nil {
		s.proxies["apiservers at b"].Uses(s.k.Addr("b"))
		s.awaitEndpoints("a", "b", "c")
	}
	after := s.partition("b", "c")
	uses("a")
	after("the proxy for etcd at b uses a")
	if s.k != nil {
		s.proxies["apiservers at b"].Uses(s.k.Addr("a"))
		after("the proxy for apiservers at b uses a")
		s.awaitEndpoints("a", "c")
		after("the endpoint of b is withdrawn")
	}
	s.WaitForWrite(s.writers["b"])
}

// partition returns a function that logs an event with the time since the partition.
func (s *sites) partition(x, y string) (after func(event string)) {
	s.Must(s.Partition(x, y))
	began := time.Now()
	return func(event string) { s.t.Logf("%s after %.1f s", event, time.Since(began).Seconds()) }
}
