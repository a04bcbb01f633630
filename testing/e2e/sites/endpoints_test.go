package sites

import (
	"context"
	"flag"
	"fmt"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"sigs.k8s.io/yaml"

	"twok/testing/lab"
	"twok/testing/lab/cluster"
	"twok/testing/lab/network"
)

var stock = flag.Bool("stock", false, "first measure the faults on stock Kubernetes")

const (
	whole    = "a=a b=b c=c"
	ownZones = "a>a b>b c>c"
	adopted  = "a>a b>c c>c"
	anywhere = "a>a a>b a>c b>a b>b b>c c>a c>b c>c"
)

func nothing() {}

const none = "--endpoint-reconciler-type=none"

func TestEndpointsThereAndBack(t *testing.T) {
	s := newTestCluster(t, cluster.Options{Members: 3, Real: true}, "10.0.0.1")
	s.neverEmpty("turning it on", s.turnOn)
	s.settle()
	s.mistakes()
	s.neverEmpty("turning it off", s.turnOff)
}

// fromStart starts the publishers beside apiservers that have never reconciled.
func (s *testCluster) fromStart() {
	s.shell(s.docCommands("mkdir") + "sed -i s/observe/enforce/ my-endpoints/*; kubectl apply -k my-endpoints")
	s.mountSettings()
	for _, z := range s.zones {
		s.startPublisher(z)
	}
	s.awaitDefaultObjects(s.zones...)
}

// afterStock measures the faults on stock Kubernetes, and then turns the publishers on.
func afterStock(t *testing.T) *testCluster {
	s := newTestCluster(t, cluster.Options{Members: 3, Real: true}, "10.0.0.1")
	s.settle()
	s.logf("stock, whole: %v", s.measure(nothing))
	for _, f := range s.faults() {
		s.logf("stock, %s: %v", f.name, s.runFault(f, nothing))
		s.until("the apiservers are back", func(context.Context) error {
			if l := s.service(); l.ready() != 3 {
				return fmt.Errorf("%d are", l.ready())
			}
			return nil
		})
	}
	s.turnOn()
	return s
}

func TestEndpointsFaults(t *testing.T) {
	var s *testCluster
	if *stock {
		s = afterStock(t)
	} else {
		s = newTestCluster(t, cluster.Options{Members: 3, Real: true}, "10.0.0.1", none)
		s.fromStart()
	}
	s.settle()
	before := fmt.Sprint(s.service().Items)
	s.works("twok, whole", ownZones, nothing)
	if after := fmt.Sprint(s.service().Items); after != before {
		t.Errorf("at rest the slices have changed from %s to %s", before, after)
	}
	for _, f := range s.faults() {
		o := s.runFault(f, func() { s.awaitService("a=a !b=b c=c,b"); s.awaitDefaultObjects("a", "c") })
		s.logf("twok, %s: %v", f.name, o)
		s.checkRoutes(f.name, o.after, adopted)
		if !o.over || o.failed == 0 || o.sent["b>a"]+o.sent["a>b"] > 0 {
			t.Errorf("%s: %v: %v", f.name, o, o.err)
		}
		s.awaitService(whole)
	}
	s.settle()
	s.works("twok, a publisher is killed", ownZones, func() { s.publishers["b"].End(syscall.SIGKILL, lab.WaitTimeout) })
	s.startPublisher("b")
	s.publishProxy()
}

func TestEndpointsIPv6(t *testing.T) {
	s := newTestCluster(t, cluster.Options{Members: 2, Real: true, V6: true}, "fd00:10::1",
		"--service-cluster-ip-range=fd00:10::/112", "--bind-address=::", none)
	s.fromStart()
	s.settle()
	s.works("whole", "a>a b>b", nothing)
	o := s.measure(func() { s.k.Running["b"].End(syscall.SIGKILL, lab.WaitTimeout) })
	s.logf("an apiserver is killed: %v", o)
	s.checkRoutes("an apiserver is killed", o.after, "a>a b>a")
}

// On a pair with agents, the node dies whose etcd leads.
func TestEndpointsDeadNodeOfAPair(t *testing.T) {
	o := cluster.Options{Real: true, Mode: "supervise", AgentFlags: []string{"--claim-after", "5s"}}
	o.Members = 2
	s := newTestCluster(t, o, "10.0.0.1", none)
	s.fromStart()
	s.k.Lead("b")
	s.settle()
	_, err := s.WaitWhole(lab.Context(t), nil)
	s.Must(err)
	seen := s.measure(s.faults()[2].begin)
	s.logf("twok, a node of a pair dies: %v", seen)
	s.checkRoutes("a node dies", seen.after, "a>a b>a")
	if !seen.over {
		t.Errorf("%v: %v", seen, seen.err)
	}
}

// fault hits zone b.
type fault struct {
	name       string
	begin, end func()
}

func (s *testCluster) nft(site, script string) {
	_, err := s.Output(lab.Context(s.t), site, "nft", "-f", s.write("rules.nft", script))
	s.Must(err)
}

func (s *testCluster) faults() []fault {
	nft := func(script string) func() {
		return func() { s.nft("b", script) }
	}
	drops := ""
	for _, z := range s.zones {
		u, err := url.Parse(s.Site(z).PeerURL)
		s.Must(err)
		drops += fmt.Sprintf("tcp sport %[1]s drop\ntcp dport %[1]s drop\n", u.Port())
	}
	return []fault{
		{"an apiserver loses its quorum",
			nft("table inet quorum {\nchain in {\ntype filter hook input priority 0;\n" + drops + "}\n}\n"),
			nft("delete table inet quorum\n")},
		{"the link a-b is cut", func() {
			var rules []network.Rule
			for _, a := range []string{"a", "wa"} {
				for _, b := range []string{"b", "wb"} {
					rules = append(rules, network.Both(a, b, network.All)...)
				}
			}
			s.Must(s.Cut(rules...))
		}, func() { s.Must(s.HealAll()) }},
		{"a node dies", func() {
			s.Must(s.Isolate("b")) // a dead machine refuses nothing
			s.Must(s.Site("b").Kill())
		}, func() {
			s.Must(s.HealAll())
			s.Must(s.Site("b").Start())
			s.k.Start("b")
			s.startProxy("b")
			if s.publishers["b"] != nil {
				s.startPublisher("b")
			}
		}},
	}
}

// runFault measures a fault, calls during, and repairs the fault.
func (s *testCluster) runFault(f fault, during func()) outcome {
	s.t.Helper()
	s.k.Lead("a")
	s.useLocalAPIServer("b")
	s.settle()
	o := s.measure(f.begin)
	during()
	f.end()
	s.k.WaitReady("b")
	return o
}

// neverEmpty reads the Service as it was at each revision of etcd during a change.
func (s *testCluster) neverEmpty(what string, change func()) {
	s.t.Helper()
	revision := func() int {
		n, err := strconv.Atoi(s.service().Metadata.ResourceVersion)
		s.Must(err)
		return n
	}
	first := revision()
	change()
	last, least := revision(), s.service().ready()
	var history []string
	for r := first; r <= last; r++ {
		l, err := get[sliceList](lab.Context(s.t), s,
			fmt.Sprintf("%s&resourceVersionMatch=Exact&resourceVersion=%d", inService, r))
		s.Must(err)
		least = min(least, l.ready())
		history = append(history, l.String())
	}
	s.logf("%s: at least %d ready endpoints in %d revisions: %q", what, least, len(history), slices.Compact(history))
	if least == 0 {
		s.t.Errorf("%s: the Service was empty", what)
	}
}

// editManifest runs the page's command on a static pod's manifest, and restarts the apiserver with
// the flags that it has afterwards.
func (s *testCluster) editManifest(site, command string) {
	s.t.Helper()
	text := "spec:\n  containers:\n  - command:\n    - kube-apiserver\n" // kubeadm's layout
	for _, f := range s.k.Flags[site] {
		text += "    - " + f + "\n"
	}
	path := s.write("kube-apiserver.yaml", text)
	s.shell(strings.ReplaceAll(command, "/etc/kubernetes/manifests", s.dir))
	edited, err := os.ReadFile(path)
	s.Must(err)
	var manifest struct {
		Spec struct{ Containers []struct{ Command []string } }
	}
	s.Must(yaml.Unmarshal(edited, &manifest))
	s.k.Flags[site] = manifest.Spec.Containers[0].Command[1:]
	s.k.Running[site].End(syscall.SIGTERM, lab.WaitTimeout)
	s.k.Start(site)
	s.logf("the apiserver of %s has restarted with %q", site, s.k.Flags[site])
}

func (s *testCluster) turnOn() {
	s.shell(s.docCommands("mkdir"))
	s.mountSettings()
	for _, z := range s.zones {
		s.startPublisher(z)
	}
	for _, z := range s.zones {
		s.awaitProblem(z, "no publisher has a slice for the apiserver")
		s.until("it prints its slice", func(context.Context) error {
			text, err := os.ReadFile(s.publishers[z].Log)
			if err == nil && !strings.Contains(string(text), "name: kubernetes-"+z+"\n") {
				err = fmt.Errorf("its output is %s", text)
			}
			return err
		})
	}
	s.awaitService("default")
	s.inPod("b", true, s.k.Addr("b")+" is ready", "--check")
	s.inPod("b", false, "is not on this machine", "--check", "--node", "a")
	s.inPod("b", false, "connection refused", "--check", "--port", "6444")
	s.inPod("b", false, "through the Service", "--check", "--server=")

	// The commands wait for the publishers, and those wait for the kubelet.
	before, after, _ := strings.Cut(s.docCommands("mode: enforce"), "for node")
	s.shell(before)
	s.mountSettings()
	s.shell("for node" + after)
	for _, z := range s.zones {
		s.awaitProblem(z, "an apiserver still reconciles")
	}
	s.awaitService("default " + whole)
	s.awaitWritesAfterDefault()
	s.settle()
	versions := fmt.Sprint(s.service().Items)
	// Of two endpoints with one address kube-proxy takes either, so the routes are left open.
	s.works("an apiserver still reconciles", "", nothing)
	if now := fmt.Sprint(s.service().Items); now != versions {
		s.t.Errorf("somebody fights: %s, then %s", versions, now)
	}
	for _, z := range s.zones {
		s.editManifest(z, s.docCommands(`a\    - --endpoint`))
	}
	s.awaitService(whole)
	s.awaitDefaultObjects(s.zones...)
	if out := s.shell(s.docCommands("custom-columns")); strings.Count(out, "true") != 3 {
		s.t.Errorf("the result is\n%s", out)
	}
}

// awaitWritesAfterDefault waits for the one write of each slice that follows a change of the
// default slice, which is the first in the list.
func (s *testCluster) awaitWritesAfterDefault() {
	s.t.Helper()
	s.until("the slices are newer than the default slice", func(context.Context) error {
		items := s.service().Items
		var versions []int
		for _, x := range items {
			n, err := strconv.Atoi(x.Metadata.ResourceVersion)
			s.Must(err)
			versions = append(versions, n)
		}
		if versions[0] != slices.Min(versions) {
			return fmt.Errorf("they are %v", items)
		}
		return nil
	})
}

func (s *testCluster) turnOff() {
	refused := func(want string) {
		s.t.Helper()
		if out, err := s.try("twok endpoints --remove"); err == nil || !strings.Contains(out, want) {
			s.t.Errorf("--remove: %s%v, want %q", out, err, want)
		}
	}
	refused("the Service would be empty")
	s.awaitService(whole)
	for _, z := range s.zones {
		s.editManifest(z, s.docCommands("=none/d"))
	}
	s.logf("the apiservers reconcile again: %v", s.measure(nothing))
	refused("a publisher is still running")
	if out := s.shell(s.docCommands("--remove")); strings.Count(out, "deleted endpointslice") != 3 {
		s.t.Errorf("it printed\n%s", out)
	}
	for _, p := range s.publishers {
		p.End(syscall.SIGTERM, lab.WaitTimeout)
		if !p.Succeeded() {
			s.t.Errorf("the publisher of %s did not end cleanly", p.Log)
		}
	}
	s.awaitService("default")
	s.settle()
	s.works("stock again", anywhere, nothing)
}

// awaitDefaultObjects waits until the two objects named kubernetes name these apiservers.
func (s *testCluster) awaitDefaultObjects(sites ...string) {
	s.t.Helper()
	want := ""
	for _, site := range sites {
		want += s.Host(site) + " "
	}
	s.until("the default objects name "+want, func(ctx context.Context) error {
		l, err := get[struct {
			Subsets []struct {
				Addresses []struct{ IP string }
				Ports     []struct{ Port int }
			}
		}](ctx, s, "/api/v1/namespaces/default/endpoints/kubernetes")
		if err != nil {
			return err
		}
		x, err := get[struct {
			Endpoints []struct{ Addresses []string }
			Ports     []struct{ Port int }
		}](ctx, s, slicesPath+"/kubernetes")
		got := strings.Join(strings.FieldsFunc(fmt.Sprint(l, x), func(r rune) bool {
			return strings.ContainsRune("{}[] ", r)
		}), " ")
		if err == nil && got != want+"6443 "+want+"6443" {
			err = fmt.Errorf("they have %s", got)
		}
		return err
	})
}

// publishProxy changes the port to the proxies'. The proxy hides the faults of its own
// apiserver, so no slice changes.
func (s *testCluster) publishProxy() {
	const proxies = "a:7445=a b:7445=b c:7445=c"
	s.nft("b", fmt.Sprintf("table inet wall {\nchain in {\ntype filter hook input priority 0;\n"+
		"iifname != lo tcp dport %d drop\n}\n}\n", proxyPort))
	s.works("a firewall closes the proxy's port at b", ownZones, func() {
		s.mountSettings("port", strconv.Itoa(proxyPort))
		s.awaitService("a:7445=a b=b c:7445=c")
		s.awaitProblem("b", "no other publisher has reached")
	})
	s.works("the proxies are published", ownZones, func() {
		s.nft("b", "delete table inet wall\n")
		s.awaitService(proxies)
	})
	s.awaitDefaultObjects(s.zones...)
	cut := s.faults()[1]
	o := s.runFault(cut, func() {
		// Then the lease of b has stood still for longer than that of a dead node may.
		for end := time.Now().Add(22 * time.Second); time.Now().Before(end); time.Sleep(podInterval) {
			if got := s.service().String(); got != proxies {
				s.t.Errorf("the Service is %s", got)
				break
			}
		}
	})
	s.logf("twok with the proxy's port, %s: %v", cut.name, o)
	s.checkRoutes(cut.name, o.sent, ownZones)
	if !o.over {
		s.t.Errorf("%v: %v", o, o.err)
	}
}
