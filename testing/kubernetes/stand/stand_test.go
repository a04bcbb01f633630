package stand

import (
	"bytes"
	"cmp"
	"context"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"

	"twok/arbiter"
	"twok/internal/pair/failover"
	"twok/internal/pair/maintain"
	"twok/internal/pair/stores"
	"twok/testing/chaos/check"
	"twok/testing/chaos/history"
	"twok/testing/chaos/trace"
	"twok/testing/chaos/workload"
	"twok/testing/lab"
	"twok/testing/lab/cluster"
	"twok/testing/lab/network"
)

func TestMain(m *testing.M) {
	if os.Getenv("TWOK_KUBERNETES") == "" {
		os.Exit(m.Run()) // which leaves out what needs a cluster
	}
	if network.Outside() {
		if err := Tools(context.Background(), os.Stderr); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
	}
	inside, status, err := network.Enter()
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
	}
	if !inside {
		os.Exit(status)
	}
	os.Exit(m.Run())
}

// pair is the shipped one, with clients at both sites.
type pair struct {
	testing.TB
	*Stand
	members map[string]member // by site
	tls     *lab.TLS          // nil: plain text
	rec     *history.Recorder
	load    *workload.Load
	lost    int64 // when the last loss began

	// The arbiter at the third place.
	arbiter          func() // starts it, again after Stop("arbiter")
	url, cert, token string // of the record, and the files with its certificate and the token
}

type member struct {
	host        string // name or address
	health      string // host and port of the agent's, as this site reaches it
	data, trace string // directory and file
}

func (p *pair) must(err error) {
	p.Helper()
	if err != nil {
		p.Fatal(err)
	}
}

func (p *pair) kubectl(args ...string) string {
	p.Helper()
	out, err := p.Kubectl(lab.Context(p), "", args...)
	p.must(err)
	return out
}

const wait = "--timeout=3m"

// store starts the arbiter of a kind, and returns the arguments of its Secret.
func (p *pair) store(kind string) (secret []string) {
	p.Helper()
	dir := p.TempDir()
	in := func(name string) string { return filepath.Join(dir, name) }
	host := p.Gateway(lab.Sites[0])
	switch kind {
	case "http":
		p.must(lab.NewCA("arbiter", lab.ValidAt(host)).Write(in("arbiter")))
		p.url, p.cert, p.token = "https://"+host+":7379/pair", in("arbiter.crt"), in("token")
		p.must(os.WriteFile(p.token, []byte("the token of the arbiter of this pair"), 0o600))
		p.Setenv("TWOK_ARBITER_TOKEN_FILE", p.token)
		p.Setenv("TWOK_ARBITER_CA_FILE", p.cert)
		p.arbiter = func() {
			p.must(p.Start("arbiter", p.Twok, "arbiter", "serve", "--listen", host+":7379",
				"--dir", in("records"), "--cert", p.cert, "--key", in("arbiter.key"), "--tokens-file", p.token))
		}
		p.arbiter()
		p.Cleanup(func() { p.Stop("arbiter") })
		return []string{"--from-file=cert.pem=" + p.cert, "--from-file=" + p.token}
	case "s3":
		s, err := lab.StartStoreAt(lab.Context(p), kind, dir, os.Stderr, &lab.Place{
			Hosts: map[string]string{lab.ArbiterSite: host},
			In:    func(_ string, start func() error) error { return start() },
		})
		p.must(err)
		p.Cleanup(func() { p.must(s.Close()) })
		p.url = s.URL
		for _, kv := range s.Env {
			name, value, _ := strings.Cut(kv, "=")
			p.Setenv(name, value)
		}
		keys := "[default]\naws_access_key_id = " + s.Key + "\naws_secret_access_key = " + s.Secret + "\n"
		p.must(os.WriteFile(in("credentials"), []byte(keys), 0o600))
		return []string{"--from-file=" + in("credentials")}
	case "configmap": // of the cluster itself, whose own etcd is another one
		role, err := os.ReadFile("../../../deploy/arbiters/configmap-role.yaml")
		p.must(err)
		p.must(p.Apply(lab.Context(p), string(role)))
		token, err := p.ServiceAccountToken(lab.Context(p), "pair")
		p.must(err)
		_, port, err := net.SplitHostPort(p.Addr())
		p.must(err)
		p.must(os.WriteFile(in("kubeconfig"), []byte(p.Kubeconfig(host+":"+port, token)), 0o600))
		p.Setenv("KUBECONFIG", in("kubeconfig"))
		p.url = p.URL
		return []string{"--from-file=" + in("kubeconfig")}
	}
	p.Fatalf("no arbiter %q", kind)
	return nil
}

// apply applies a user's kustomization of the shipped manifests, and returns what removes it.
// The way may end in "-live", for --takeover.
func (p *pair) apply(kind, way string) (remove func()) {
	p.Helper()
	way, takeover, _ := strings.Cut(way, "-")
	secret := p.store(kind)
	etcd, err := lab.Etcd(p.Context(), Etcd, os.Stderr)
	p.must(err)
	dir := p.TempDir()
	shipped, err := filepath.Abs("../../../deploy/kubernetes")
	p.must(err)
	shipped, err = filepath.Rel(dir, shipped)
	p.must(err)
	text := fmt.Sprintf(`
resources: [%s/arbiter-%s]
images: [{name: localhost/etcd, newTag: %s}]
patches:
  - patch: |
      apiVersion: v1
      kind: ConfigMap
      metadata: {name: twok}
      data: {mode: enforce, arbiter: "%s", trace: /var/lib/etcd/trace, takeover: %s}
`, shipped, kind, etcd.Version, p.url, cmp.Or(takeover, "restart"))
	if way == "sidecar" {
		text += "components: [" + filepath.Join(shipped, way) + "]\n"
	}
	p.must(os.WriteFile(filepath.Join(dir, "kustomization.yaml"), []byte(text), 0o600))
	p.kubectl(append([]string{"create", "secret", "generic", "twok-arbiter"}, secret...)...)
	p.createCertificates()
	p.kubectl("apply", "-k", dir)
	p.Cleanup(func() {
		if p.Failed() {
			p.explain()
		}
	})
	p.kubectl("rollout", "status", "statefulset/etcd", wait)
	p.members = map[string]member{}
	for _, pod := range []string{"etcd-0", "etcd-1"} {
		host := pod + ".etcd-peers.default.svc.cluster.local"
		volume := p.kubectl("get", "pvc", "data-"+pod, "-o", "jsonpath={.spec.volumeName}")
		disk := p.kubectl("get", "pv", volume, "-o", "jsonpath={.spec.local.path}")
		p.members[p.kubectl("get", "pod", pod, "-o", "jsonpath={.spec.nodeName}")] = member{
			host: host, health: host + ":7380",
			data: filepath.Join(disk, "data"), trace: filepath.Join(disk, "trace"),
		}
	}
	return func() {
		p.Helper()
		p.kubectl("delete", "-k", dir)
		p.kubectl("delete", "secret/twok-arbiter", "secret/etcd-tls", "pvc/data-etcd-0", "pvc/data-etcd-1")
		p.kubectl("delete", "pv", "--all")
		for _, site := range lab.Sites {
			p.must(p.disks(lab.Context(p), site))
		}
	}
}

// createCertificates makes the Secret etcd-tls, with the manual's names and those that the test uses.
func (p *pair) createCertificates() {
	var err error
	p.tls, err = lab.NewCA("CA").TLS(p.TempDir(), func(c *x509.Certificate) {
		c.DNSNames = []string{"etcd", "etcd-0.etcd-peers", "etcd-1.etcd-peers", "localhost",
			"*.etcd-peers.default.svc.cluster.local"}
		// etcd looks for the address of a peer port's client, which is the test's end of each link.
		c.IPAddresses = append(c.IPAddresses, net.IPv4(10, 77, 1, 1), net.IPv4(10, 77, 2, 1))
		for host := range byte(64) { // the audit dials the pods' addresses
			c.IPAddresses = append(c.IPAddresses, net.IPv4(10, 78, 1, host), net.IPv4(10, 78, 2, host))
		}
	})
	p.must(err)
	p.kubectl("create", "secret", "generic", "etcd-tls", "--from-file=ca.crt="+p.tls.CA,
		"--from-file=tls.crt="+p.tls.Cert, "--from-file=tls.key="+p.tls.Key)
}

// pod is the one on a node.
func (p *pair) pod(site string) string {
	name, _, _ := strings.Cut(p.members[site].host, ".")
	return name
}

// explain logs what an operator would inspect after a failure.
func (p *pair) explain() {
	for _, args := range [][]string{
		{"get", "pods,pvc,nodes", "-o", "wide"}, {"describe", "pods"},
		{"logs", "--all-containers", "--tail=60", "--prefix", "-l", "app.kubernetes.io/name=etcd-pair"},
	} {
		out, err := p.Kubectl(context.WithoutCancel(p.Context()), "", args...)
		p.Logf("kubectl %s: %v\n%s", strings.Join(args, " "), err, out)
	}
}

// health is what these tests read of an agent's.
type health struct {
	Armed        bool
	Mode, Reason string
}

// health waits until an agent says what is expected.
func (p *pair) health(site, what string, ok func(health) bool) {
	p.Helper()
	url := "http://" + p.members[site].health + "/health"
	client := http.Client{Transport: &http.Transport{
		DisableKeepAlives: true, DialContext: p.dial(site),
	}}
	lab.Eventually(p, "the agent of "+site+": "+what, func(ctx context.Context) error {
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
		if err != nil {
			return err
		}
		resp, err := client.Do(req)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		var h health
		if err := json.NewDecoder(resp.Body).Decode(&h); err != nil {
			return err
		}
		if !ok(h) {
			return fmt.Errorf("%+v", h)
		}
		return nil
	})
}

// armed waits until both agents are.
func (p *pair) armed() {
	p.Helper()
	for _, site := range lab.Sites {
		p.health(site, "it is armed", func(h health) bool { return h.Armed })
	}
}

// address is what a site's DNS server says.
func (p *pair) address(ctx context.Context, site, host string) (string, error) {
	if net.ParseIP(host) != nil {
		return host, nil
	}
	dns := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "udp", net.JoinHostPort(p.Net.Host(site), "53"))
	}
	r := net.Resolver{PreferGo: true, Dial: dns}
	found, err := r.LookupHost(ctx, host+".")
	if err != nil {
		return "", err
	}
	return found[0], nil
}

// dial connects from a site.
func (p *pair) dial(site string) func(ctx context.Context, network, addr string) (net.Conn, error) {
	return func(ctx context.Context, _, addr string) (net.Conn, error) {
		host, port, err := net.SplitHostPort(addr)
		if err == nil {
			host, err = p.address(ctx, site, host)
		}
		if err != nil {
			return nil, err
		}
		return p.Net.Dial(ctx, site, net.JoinHostPort(host, port))
	}
}

// at is how clients of a site reach its member.
func (p *pair) at(site string) workload.Site {
	p.Helper()
	cfg, err := p.tls.Client()
	p.must(err)
	dial := p.dial(site)
	return workload.Site{
		Name: site, URL: p.scheme() + p.members[site].host + ":2379", TLS: cfg,
		Dial: func(ctx context.Context, addr string) (net.Conn, error) { return dial(ctx, "tcp", addr) },
	}
}

func (p *pair) scheme() string {
	if p.tls != nil {
		return "https://"
	}
	return "http://"
}

// write starts the clients, each of which asks its own site's member.
func (p *pair) write() {
	p.Helper()
	p.armed()
	p.rec = history.NewRecorder()
	var err error
	p.load, err = workload.Start(workload.Config{
		Sites: []workload.Site{p.at("a"), p.at("b")}, Seed: 1, Pause: 50 * time.Millisecond,
	}, p.rec)
	p.must(err)
	p.Cleanup(func() { p.load.Stop(); p.load.StopWatches() })
	p.writes(0, lab.Sites[:]...)
}

// writes waits for a write at each of the sites that began after since, and returns when the first
// one was acknowledged. No site: any.
func (p *pair) writes(since int64, sites ...string) time.Duration {
	p.Helper()
	ctx := lab.Context(p)
	var first int64
	for _, site := range append(sites, "")[:max(1, len(sites))] {
		for {
			n, more := p.rec.Count(func(o *history.Op) bool {
				is := o.Call > since && o.Wrote() && (site == "" || o.Site == site)
				if is && (first == 0 || o.Return < first) {
					first = o.Return
				}
				return is
			})
			if n > 0 {
				break
			}
			select {
			case <-more:
			case <-ctx.Done():
				p.Fatalf("no write at site %q: %v", site, ctx.Err())
			}
		}
	}
	return time.Duration(first - since)
}

// whole waits until both members vote and serve, and returns how long that took.
func (p *pair) whole(since int64) time.Duration {
	p.Helper()
	for _, site := range lab.Sites {
		at := p.at(site)
		lab.Eventually(p, "both members vote, says "+site, func(ctx context.Context) error {
			c, err := clientv3.New(clientv3.Config{
				Endpoints: []string{at.URL}, TLS: at.TLS, Logger: zap.NewNop(),
				DialOptions: []grpc.DialOption{grpc.WithContextDialer(at.Dial)},
			})
			if err != nil {
				return err
			}
			defer c.Close()
			list, err := c.MemberList(ctx)
			if err != nil {
				return err
			}
			if len(list.Members) != 2 || list.Members[0].IsLearner || list.Members[1].IsLearner {
				return fmt.Errorf("the members are %v", list.Members)
			}
			return nil
		})
	}
	return time.Duration(p.rec.Now() - since)
}

// checkHistory stops the clients and the pair, and runs the harness's checks.
func (p *pair) checkHistory(end func(context.Context) error) {
	p.Helper()
	ctx := lab.Context(p)
	p.load.Stop()
	p.must(p.load.Drain(ctx))
	p.load.StopWatches()
	register, err := stores.Open(p.url, nil)
	p.must(err)
	source := cluster.Pair{
		Record: func(ctx context.Context) (arbiter.Record, error) {
			data, _, err := register.Read(ctx)
			if err != nil {
				return arbiter.Record{}, err
			}
			return arbiter.Decode(data)
		},
		End: func() error { // without a hand-over, so that both disks hold everything
			pause := func(r arbiter.Record, st failover.Stamp) (arbiter.Record, error) {
				return failover.Pause(r, 0, "the end of the test", st), nil
			}
			_, err := maintain.Change(ctx, register, pause)
			return errors.Join(err, end(ctx))
		},
	}
	for i, site := range lab.Sites {
		m := p.members[site]
		host, err := p.address(ctx, site, m.host)
		p.must(err)
		source.Members[i] = cluster.Member{DataDir: m.data, Trace: m.trace, AuditMember: lab.AuditMember{
			Name: site, TLS: p.tls,
			ClientURL: p.scheme() + host + ":2379", PeerURL: p.scheme() + host + ":2380",
		}}
	}
	h := p.rec.History()
	h.Final, err = source.Collect(ctx)
	p.must(err)
	traces, err := trace.ReadFiles(source.Members[0].Trace, source.Members[1].Trace, "")
	p.must(err)
	if err := trace.Replay(traces); err != nil {
		p.Errorf("the agents' traces: %v", err)
	}
	if r := check.Run(h, check.Options{}); r.OK() {
		p.Log(r)
	} else {
		p.Errorf("the checks: %s", r)
	}
}

// scaleDown ends both members.
func (p *pair) scaleDown(ctx context.Context) error {
	_, err := p.Kubectl(ctx, "", "scale", "statefulset/etcd", "--replicas=0")
	if err == nil {
		_, err = p.Kubectl(ctx, "", "wait", "--for=delete", "pod/etcd-0", "pod/etcd-1", wait)
	}
	return err
}

// loss injects a fault. It logs the time until the first write, and the time from the fault's end
// until both members vote.
func (p *pair) loss(what string, begin, end func()) {
	p.Helper()
	begin()
	p.lost = p.rec.Now()
	first := p.writes(p.lost)
	end()
	ended := p.rec.Now()
	whole := p.whole(ended)
	p.Logf("%s: first write after %.1f s, both vote %.1f s after its end",
		what, first.Seconds(), whole.Seconds())
}

// survivor is the site that has written since the cut.
func (p *pair) survivor() string {
	p.Helper()
	n, _ := p.rec.Count(func(o *history.Op) bool {
		return o.Call > p.lost && o.Wrote() && o.Site == "a"
	})
	if n > 0 {
		return "a"
	}
	return "b"
}

func (p *pair) cut() { p.Helper(); p.must(p.Net.Cut(network.Both("a", "b", network.All)...)) }

func (p *pair) heal() { p.Helper(); p.must(p.Net.Heal("a", "b")) }

// pause logs the longest time without an acknowledged write at any site while f runs. It is for
// events that twok does not treat as a loss.
func (p *pair) pause(what string, f func()) {
	p.Helper()
	began := p.rec.Now()
	f()
	p.whole(began)
	p.writes(p.rec.Now(), lab.Sites[:]...)
	var acks []int64
	p.rec.Count(func(o *history.Op) bool {
		if o.Wrote() && o.Return > began {
			acks = append(acks, o.Return)
		}
		return false
	})
	slices.Sort(acks)
	var longest int64
	for _, at := range acks {
		longest, began = max(longest, at-began), at
	}
	p.Logf("%s: at most %.1f s without a write", what, time.Duration(longest).Seconds())
}

// handedOver fails unless the record's history is so many hand-overs, and nothing else.
func (p *pair) handedOver(n int) {
	p.Helper()
	register, err := stores.Open(p.url, nil)
	p.must(err)
	data, _, err := register.Read(lab.Context(p))
	p.must(err)
	rec, err := arbiter.Decode(data)
	p.must(err)
	if rec.HistoryCount() != n || !failover.IsHandOver(rec.History[0]) || failover.LastFailover(rec).First != 0 {
		p.Errorf("the history should be %d hand-overs: %+v", n, rec.History[:rec.HistoryCount()])
	}
}

// processes are those in a node's pods whose command line has this text.
func (p *pair) processes(site, command string) (pids []int) {
	p.Helper()
	files, err := filepath.Glob("/proc/[0-9]*/cmdline")
	p.must(err)
	for _, file := range files {
		line, _ := os.ReadFile(file) // it may have ended
		group, _ := os.ReadFile(filepath.Join(filepath.Dir(file), "cgroup"))
		if bytes.Contains(line, []byte(command)) && bytes.Contains(group, []byte("/twok-stand/"+site+"/")) {
			pid, err := strconv.Atoi(filepath.Base(filepath.Dir(file)))
			p.must(err)
			pids = append(pids, pid)
		}
	}
	return pids
}

// kill ends the agent in a node's pod by SIGKILL.
func (p *pair) kill(site string) {
	p.Helper()
	pids := p.processes(site, "/twok\x00agent")
	if len(pids) != 1 {
		p.Fatalf("%d agents run at %s", len(pids), site)
	}
	p.must(syscall.Kill(pids[0], syscall.SIGKILL))
}

// evict is what `kubectl drain` asks for, and says whether the pod goes.
func (p *pair) evict(pod string) bool {
	p.Helper()
	code, answer, err := p.RequestAs(lab.Context(p), p.Token, http.MethodPost,
		"/api/v1/namespaces/default/pods/"+pod+"/eviction",
		`{"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": "`+pod+`"}}`)
	p.must(err)
	if code != http.StatusCreated && code != http.StatusTooManyRequests {
		p.Fatalf("the eviction of %s: status %d: %s", pod, code, answer)
	}
	return code == http.StatusCreated
}

// losses are what `make check STEP=test-kubernetes-full` plays.
func losses(p *pair) {
	p.loss("link cut", p.cut, p.heal)
	p.armed()
	lose := func() { p.cut(); p.must(p.Lose("a")) }
	boot := func() { p.heal(); p.must(p.Boot("a")) }
	p.loss("node lost", lose, boot)
}

// thriceLive is three partitions in a row, in none of which the kubelet has to start an etcd.
func thriceLive(p *pair) {
	for range 3 {
		containers := func(site string) string {
			return p.kubectl("get", "pod", p.pod(site), "-o", "jsonpath={.status.containerStatuses[0].containerID}")
		}
		before := map[string]string{"a": containers("a"), "b": containers("b")}
		var survivor string
		p.loss("link cut", p.cut, func() { survivor = p.survivor(); p.heal() })
		p.armed()
		if now := containers(survivor); now != before[survivor] {
			p.Errorf("the survivor's etcd was the container %s, and is %s", before[survivor], now)
		}
	}
}

// scenarios are the others, for TWOK_KUBERNETES=full.
var scenarios = []struct {
	name string
	play func(*pair)
}{
	{"thrice", func(p *pair) {
		for range 3 {
			p.loss("link cut", p.cut, p.heal)
			p.armed()
		}
	}},
	{"one-way", func(p *pair) {
		for _, r := range network.Both("a", "b", network.All) {
			p.loss("link cut from "+r.From+" to "+r.To, func() { p.must(p.Net.Cut(r)) }, p.heal)
			p.armed()
		}
	}},
	{"agent", func(p *pair) {
		p.loss("link cut, agents killed", func() { p.cut(); p.kill("a"); p.kill("b") }, p.heal)
	}},
	{"arbiter", func(p *pair) {
		p.loss("link cut, arbiter back after 40 s", func() {
			p.cut()
			p.Stop("arbiter")
			time.Sleep(40 * time.Second)
			p.arbiter()
		}, p.heal)
	}},
	{"pod", func(p *pair) {
		for _, site := range lab.Sites {
			p.pause("pod deleted", func() { p.kubectl("delete", "pod", p.pod(site)) })
			p.armed()
		}
		p.handedOver(2)
	}},
	{"rollout", func(p *pair) {
		// Pods that are not available yet are restarted at once, all of them.
		p.kubectl("wait", "--for=jsonpath={.status.availableReplicas}=2", "statefulset/etcd", wait)
		p.pause("rollout restart", func() {
			p.kubectl("rollout", "restart", "statefulset/etcd")
			p.kubectl("rollout", "status", "statefulset/etcd", wait)
		})
		p.handedOver(2)
	}},
	{"evict", func(p *pair) {
		p.loss("link cut", p.cut, func() {
			survivor := p.survivor()
			lab.Until(p, "the survivor alone is ready", func() bool {
				ready := func(site string) string {
					return p.kubectl("get", "pod", p.pod(site),
						"-o", `jsonpath={.status.conditions[?(@.type=="Ready")].status}`)
				}
				return ready(survivor) == "True" && ready(lab.Other(survivor)) == "False"
			})
			if p.evict(p.pod(survivor)) {
				p.Errorf("the survivor was evicted")
			}
			p.heal()
		})
	}},
	{"older-data", func(p *pair) { // as kubeadm does it after an upgrade of etcd that failed
		data := p.members["a"].data
		replace := func(from, to string) {
			out, err := exec.Command("cp", "-r", "--preserve", from+"/.", to).CombinedOutput()
			if err != nil {
				p.Fatalf("copy %s: %v: %s", from, err, out)
			}
		}
		replace(data, data+".copy")
		p.writes(p.rec.Now(), lab.Sites[:]...)
		p.pause("node lost and back with older data", func() {
			p.must(p.Lose("a"))
			replace(data+".copy", data)
			p.must(p.Boot("a"))
		})
	}},
	{"settings", func(p *pair) {
		for _, mode := range []string{"observe", "enforce"} {
			p.kubectl("patch", "configmap/twok", "-p", `{"data": {"mode": "`+mode+`"}}`)
			for _, site := range lab.Sites {
				p.health(site, "its mode is "+mode, func(h health) bool { return h.Mode == mode })
			}
		}
		restarts := "jsonpath={.items[*].status.containerStatuses[*].restartCount}"
		if n := p.kubectl("get", "pods", "-o", restarts); n != "0 0" {
			p.Errorf("the containers were restarted: %s", n)
		}
	}},
}

// TestKubernetesStand: the shipped manifests on real nodes lose no write, whatever happens.
func TestKubernetesStand(t *testing.T) {
	lab.WantKubernetes(t)
	// As after a run that was killed.
	if err := os.MkdirAll(strings.Replace(cgroups(), "*", "cpu", 1)+"/a/kubepods", 0o755); err != nil {
		t.Fatal(err)
	}
	s, err := New(t.Context(), os.Stderr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := s.Close(); err != nil {
			t.Error(err)
		}
		left, err := filepath.Glob(cgroups())
		if _, serr := os.Stat(s.Dir); err != nil || len(left) > 0 || !errors.Is(serr, fs.ErrNotExist) {
			t.Errorf("the cluster left the cgroups %q, and %s: %v, %v", left, s.Dir, err, serr)
		}
	})
	play := func(name, arbiter, way string, f func(*pair)) bool {
		return t.Run(name+"/"+arbiter+"/"+way, func(t *testing.T) {
			p := &pair{TB: t, Stand: s}
			remove := p.apply(arbiter, way)
			p.write()
			f(p)
			p.writes(p.rec.Now(), lab.Sites[:]...)
			p.checkHistory(p.scaleDown)
			remove()
		})
	}
	if os.Getenv("TWOK_KUBERNETES") == "failover" { // make check STEP=test-pods
		play("failover", "http", "wrapped", func(p *pair) { p.loss("link cut", p.cut, p.heal) })
		return
	}
	// After a failure the cluster is not what the next scenario needs.
	ok := play("losses", "http", "wrapped", losses)
	if os.Getenv("TWOK_KUBERNETES") != "full" {
		return
	}
	for _, arbiter := range []string{"s3", "configmap"} {
		ok = ok && play("losses", arbiter, "wrapped", losses)
	}
	ok = ok && play("losses", "http", "sidecar", losses)
	ok = ok && play("thrice", "http", "sidecar-live", thriceLive)
	for _, way := range []string{"wrapped", "sidecar"} {
		for _, x := range scenarios {
			ok = ok && play(x.name, "http", way, x.play)
		}
		ok = ok && play("removal", "http", way, func(p *pair) { p.removeFromPods(way) })
	}
	t.Run("control-plane", func(t *testing.T) {
		p := &pair{TB: t, Stand: s}
		p.store("http")
		p.controlPlane()
		p.write()
		p.controlPlaneCut()
		p.armed()
		p.removeTooEarly()
		p.removeFromControlPlane()
		p.writes(p.rec.Now(), lab.Sites[:]...)
		p.checkHistory(p.stopControlPlane)
	})
}
