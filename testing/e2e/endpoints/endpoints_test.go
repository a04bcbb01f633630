package endpoints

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
	atHome   = "a>a b>b c>c"
	adopted  = "a>a b>c c>c"
	anywhere = "a>a a>b a>c b>a b>b b>c c>a c>b c>c"
)

func nothing() {}

const none = "--endpoint-reconciler-type=none"

func TestThereAndBack(t *testing.T) {
	s := newStand(t, cluster.Options{Members: 3, Real: true}, "10.0.0.1")
	s.neverEmpty("the way there", s.wayThere)
	s.settle()
	s.mistakes()
	s.neverEmpty("the way back", s.wayBack)
}

// fromStart starts the publishers beside apiservers that have never reconciled.
func (s *stand) fromStart() {
	s.shell(s.printed("mkdir") + "sed -i s/observe/enforce/ my-endpoints/*; kubectl apply -k my-endpoints")
	s.mountSettings()
	for _, z := range s.zones {
		s.startPublisher(z)
	}
	s.stockNames(s.zones...)
}

// afterStock measures the faults on stock Kubernetes, and then turns the publishers on.
func afterStock(t *testing.T) *stand {
	s := newStand(t, cluster.Options{Members: 3, Real: true}, "10.0.0.1")
	s.settle()
	s.note("stock, whole: %v", s.follow(nothing))
	for _, f := range s.faults() {
		s.note("stock, %s: %v", f.name, s.suffer(f, nothing))
		s.until("the apiservers are back", func(context.Context) error {
			if l := s.service(); l.ready() != 3 {
				return fmt.Errorf("%d are", l.ready())
			}
			return nil
		})
	}
	s.wayThere()
	return s
}

func TestFaults(t *testing.T) {
	var s *stand
	if *stock {
		s = afterStock(t)
	} else {
		s = newStand(t, cluster.Options{Members: 3, Real: true}, "10.0.0.1", none)
		s.fromStart()
	}
	s.settle()
	before := fmt.Sprint(s.service().Items)
	s.works("twok, whole", atHome, nothing)
	if after := fmt.Sprint(s.service().Items); after != before {
		t.Errorf("at rest the slices have changed from %s to %s", before, after)
	}
	for _, f := range s.faults() {
		o := s.suffer(f, func() { s.shows("a=a !b=b c=c,b"); s.stockNames("a", "c") })
		s.note("twok, %s: %v", f.name, o)
		if s.goes(f.name, o.after, adopted); !o.over || o.failed == 0 || o.sent["b>a"]+o.sent["a>b"] > 0 {
			t.Errorf("%s: %v: %v", f.name, o, o.err)
		}
		s.shows(whole)
	}
	s.settle()
	s.works("twok, a publisher is killed", atHome, func() { s.publishers["b"].End(syscall.SIGKILL, lab.Patience) })
	s.startPublisher("b")
	s.publishProxy()
}

func TestIPv6(t *testing.T) {
	s := newStand(t, cluster.Options{Members: 2, Real: true, V6: true}, "fd00:10::1",
		"--service-cluster-ip-range=fd00:10::/112", "--bind-address=::", none)
	s.fromStart()
	s.settle()
	s.works("whole", "a>a b>b", nothing)
	o := s.follow(func() { s.k.Running["b"].End(syscall.SIGKILL, lab.Patience) })
	s.note("an apiserver is killed: %v", o)
	s.goes("an apiserver is killed", o.after, "a>a b>a")
}

// On a pair with agents, the node dies whose etcd leads.
func TestDeadNodeOfAPair(t *testing.T) {
	o := cluster.Options{Real: true, Mode: "supervise", AgentFlags: []string{"--claim-after", "5s"}}
	o.Members = 2
	s := newStand(t, o, "10.0.0.1", none)
	s.fromStart()
	s.k.Lead("b")
	s.settle()
	_, err := s.WaitWhole(lab.Context(t), nil)
	s.Must(err)
	met := s.follow(s.faults()[2].begin)
	s.note("twok, a node of a pair dies: %v", met)
	if s.goes("a node dies", met.after, "a>a b>a"); !met.over {
		t.Errorf("%v: %v", met, met.err)
	}
}

// fault hits zone b.
type fault struct {
	name       string
	begin, end func()
}

func (s *stand) nft(site, script string) {
	_, err := s.Output(lab.Context(s.t), site, "nft", "-f", s.write("rules.nft", script))
	s.Must(err)
}

func (s *stand) faults() []fault {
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
			if s.startProxy("b"); s.publishers["b"] != nil {
				s.startPublisher("b")
			}
		}},
	}
}

// suffer follows a fault, calls during, and repairs the fault.
func (s *stand) suffer(f fault, during func()) outcome {
	s.t.Helper()
	s.k.Lead("a")
	s.home("b")
	s.settle()
	o := s.follow(f.begin)
	during()
	f.end()
	s.k.WaitReady("b")
	return o
}

// neverEmpty reads the Service as it was at each revision of etcd during a change.
func (s *stand) neverEmpty(what string, change func()) {
	s.t.Helper()
	revision := func() int {
		n, err := strconv.Atoi(s.service().Metadata.ResourceVersion)
		s.Must(err)
		return n
	}
	first := revision()
	change()
	last, least := revision(), s.service().ready()
	var story []string
	for r := first; r <= last; r++ {
		l, err := get[sliceList](lab.Context(s.t), s,
			fmt.Sprintf("%s&resourceVersionMatch=Exact&resourceVersion=%d", inService, r))
		s.Must(err)
		least, story = min(least, l.ready()), append(story, l.String())
	}
	s.note("%s: at least %d ready endpoints in %d revisions: %q", what, least, len(story), slices.Compact(story))
	if least == 0 {
		s.t.Errorf("%s: the Service was empty", what)
	}
}

// editManifest runs the page's command on a static pod's manifest, and restarts the apiserver with
// the flags that it has afterwards.
func (s *stand) editManifest(site, command string) {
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
	s.k.Running[site].End(syscall.SIGTERM, lab.Patience)
	s.k.Start(site)
	s.note("the apiserver of %s has restarted with %q", site, s.k.Flags[site])
}

func (s *stand) wayThere() {
	s.shell(s.printed("mkdir"))
	s.mountSettings()
	for _, z := range s.zones {
		s.startPublisher(z)
	}
	for _, z := range s.zones {
		s.says(z, "no publisher has a slice for the apiserver")
		s.until("it prints its slice", func(context.Context) error {
			text, err := os.ReadFile(s.publishers[z].Log)
			if err == nil && !strings.Contains(string(text), "name: kubernetes-"+z+"\n") {
				err = fmt.Errorf("its output is %s", text)
			}
			return err
		})
	}
	s.shows("stock")
	s.inPod("b", true, s.k.Addr("b")+" is ready", "--check")
	s.inPod("b", false, "is not on this machine", "--check", "--node", "a")
	s.inPod("b", false, "connection refused", "--check", "--port", "6444")
	s.inPod("b", false, "through the Service", "--check", "--server=")

	// The commands wait for the publishers, and those wait for the kubelet.
	before, after, _ := strings.Cut(s.printed("mode: enforce"), "for node")
	s.shell(before)
	s.mountSettings()
	s.shell("for node" + after)
	for _, z := range s.zones {
		s.says(z, "an apiserver still reconciles")
	}
	s.shows("stock " + whole)
	s.settle()
	versions := fmt.Sprint(s.service().Items)
	// Of two endpoints with one address kube-proxy takes either, so the ways are left open.
	s.works("an apiserver still reconciles", "", nothing)
	if now := fmt.Sprint(s.service().Items); now != versions {
		s.t.Errorf("somebody fights: %s, then %s", versions, now)
	}
	for _, z := range s.zones {
		s.editManifest(z, s.printed(`a\    - --endpoint`))
	}
	s.shows(whole)
	s.stockNames(s.zones...)
	if out := s.shell(s.printed("custom-columns")); strings.Count(out, "true") != 3 {
		s.t.Errorf("the result is\n%s", out)
	}
}

func (s *stand) wayBack() {
	refused := func(says string) {
		s.t.Helper()
		if out, err := s.try("twok endpoints --remove"); err == nil || !strings.Contains(out, says) {
			s.t.Errorf("--remove: %s%v, want %q", out, err, says)
		}
	}
	refused("the Service would be empty")
	s.shows(whole)
	for _, z := range s.zones {
		s.editManifest(z, s.printed("=none/d"))
	}
	s.note("the apiservers reconcile again: %v", s.follow(nothing))
	refused("a publisher still runs")
	if out := s.shell(s.printed("--remove")); strings.Count(out, "deleted endpointslice") != 3 {
		s.t.Errorf("it printed\n%s", out)
	}
	for _, p := range s.publishers {
		if p.End(syscall.SIGTERM, lab.Patience); !p.Succeeded() {
			s.t.Errorf("the publisher of %s did not end cleanly", p.Log)
		}
	}
	s.shows("stock")
	s.settle()
	s.works("stock again", anywhere, nothing)
}

// stockNames waits until the two objects named kubernetes name these apiservers.
func (s *stand) stockNames(sites ...string) {
	s.t.Helper()
	want := ""
	for _, site := range sites {
		want += s.Host(site) + " "
	}
	s.until("the stock objects name "+want, func(ctx context.Context) error {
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
func (s *stand) publishProxy() {
	const proxies = "a:7445=a b:7445=b c:7445=c"
	s.nft("b", fmt.Sprintf("table inet wall {\nchain in {\ntype filter hook input priority 0;\n"+
		"iifname != lo tcp dport %d drop\n}\n}\n", proxyPort))
	s.works("a firewall closes the proxy's port at b", atHome, func() {
		s.mountSettings("port", strconv.Itoa(proxyPort))
		s.shows("a:7445=a b=b c:7445=c")
		s.says("b", "no other publisher has reached")
	})
	s.works("the proxies are published", atHome, func() {
		s.nft("b", "delete table inet wall\n")
		s.shows(proxies)
	})
	s.stockNames(s.zones...)
	cut := s.faults()[1]
	o := s.suffer(cut, func() {
		// Then the lease of b has stood still for longer than that of a dead node may.
		for end := time.Now().Add(22 * time.Second); time.Now().Before(end); time.Sleep(podEach) {
			if got := s.service().String(); got != proxies {
				s.t.Errorf("the Service is %s", got)
				break
			}
		}
	})
	s.note("twok with the proxy's port, %s: %v", cut.name, o)
	if s.goes(cut.name, o.sent, atHome); !o.over {
		s.t.Errorf("%v: %v", o, o.err)
	}
}
