package kubernetes

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"twok/internal/linkproxy"
	"twok/testing/lab"
)

// pair is two pods between which the link can be cut, and an arbiter as shipped.
type pair struct {
	*host
	arbiter string // its address
	network *linkproxy.Network
	sites   [2]site
	members [2]*pod
	mode    string // the directory of the settings, below the pods'
	writer  *lab.Writer
	tls     *lab.TLS
}

// site has the addresses of a member: where it listens, and where the other one reaches it.
type site struct{ name, client, peer, health, toClient, toPeer string }

func newPair(t *testing.T, tls *lab.TLS, names ...string) *pair {
	t.Helper()
	etcd, err := lab.Etcd(t.Context(), "3.7", os.Stderr)
	if err != nil {
		t.Fatal(err)
	}
	lab.Twok(t) // is built before an etcd runs
	server := render(t, filepath.Join(manifests, "arbiter-server"))
	procs, err := lab.NewProcesses(nil)
	if err != nil {
		t.Fatal(err)
	}
	p := &pair{
		host:    &host{TB: t, procs: procs, path: filepath.Dir(etcd.Etcd)},
		network: linkproxy.NewNetwork(), tls: tls, mode: "settings",
	}
	t.Cleanup(func() {
		if p.writer != nil {
			p.writer.Stop()
		}
		if err := procs.Close(); err != nil {
			t.Error(err)
		}
		p.network.Close()
	})
	for i, name := range names {
		s := site{name: name, health: lab.FreeAddress(t)}
		s.client, s.peer = lab.FreeAddress(t), lab.FreeAddress(t)
		for to, from := range map[*string]string{&s.toClient: s.client, &s.toPeer: s.peer} {
			link, err := p.network.Link(names[1-i], name, from)
			p.must(err)
			*to = link.Addr()
		}
		p.sites[i] = s
	}
	cert, key := lab.NewCA("arbiter").PEM()
	p.files = map[string]map[string]string{
		"Secret/twok-arbiter": {
			"cert.pem": string(cert), "key.pem": string(key), "token": "a token of thirty-two characters",
		},
	}
	p.arbiter = lab.FreeAddress(t)
	spec := find(t, server, "StatefulSet", "twok-arbiter").Spec.Template.Spec
	arbiter := p.pod("twok-arbiter-0", spec, "0.0.0.0:7379", p.arbiter)
	arbiter.start()
	lab.Until(t, "the arbiter is ready", func() bool { return arbiter.passes(ready) })
	return p
}

// enforce changes the settings as `kubectl edit configmap twok` does.
func (p *pair) enforce() {
	p.Helper()
	for _, m := range p.members {
		m.write(p.mode, "claim-after", "4s")
		m.write(p.mode, "mode", "enforce")
	}
	p.armed("after the change of the settings")
}

// armed waits until both members could take over.
func (p *pair) armed(when string) {
	p.Helper()
	lab.Until(p, "both members are armed "+when, func() bool {
		return p.members[0].health().Armed && p.members[1].health().Armed
	})
}

func (p *pair) url(address string) string {
	if p.tls != nil {
		return "https://" + address
	}
	return "http://" + address
}

// failover cuts the link, and repairs it after during.
func (p *pair) failover(during func()) {
	p.Helper()
	both := func(do func(from, to string)) {
		do(p.sites[0].name, p.sites[1].name)
		do(p.sites[1].name, p.sites[0].name)
	}
	tls, err := p.tls.Client()
	p.must(err)
	p.writer, err = lab.StartWriter(lab.WriterConfig{
		Endpoints: []string{p.url(p.sites[0].client), p.url(p.sites[1].client)}, TLS: tls,
		Deadline: 400 * time.Millisecond, Pause: 10 * time.Millisecond,
	})
	p.must(err)
	written := func(when string) {
		p.Helper()
		select {
		case <-p.writer.NextAck():
		case <-time.After(lab.WaitTimeout):
			p.Fatalf("no write was acknowledged %s", when)
		}
	}
	written("at first")
	both(p.network.Cut)
	written("during the cut")
	during()
	both(p.network.Heal)
	p.armed("after the cut")
}

// audit ends a test: no write is lost.
func (p *pair) audit() {
	p.Helper()
	var members []lab.AuditMember
	for _, s := range p.sites {
		members = append(members, lab.AuditMember{
			Name: s.name, ClientURL: p.url(s.client), PeerURL: p.url(s.peer), TLS: p.tls,
		})
	}
	report, err := lab.Audit(lab.Context(p), p.writer, members)
	if err != nil || !report.OK() || report.Acked == 0 {
		p.Fatalf("%s: %v", report, err)
	}
	p.Log(report)
}

// TestShippedPair runs the containers of the shipped StatefulSets with their own commands, settings
// and files: a pair that observes, and then enforces; a link that is cut; a pod that is deleted
// with its volume.
func TestShippedPair(t *testing.T) {
	lab.WantKubernetes(t)
	for _, c := range []struct {
		name       string
		components []string
	}{{"as it is", nil}, {"without TLS", []string{"insecure"}}, {"as a sidecar", []string{"tls", "sidecar"}}} {
		t.Run(c.name, func(t *testing.T) {
			issuer := lab.NewCA("CA")
			var tls *lab.TLS
			if !slices.Contains(c.components, "insecure") {
				var err error
				if tls, err = issuer.TLS(t.TempDir()); err != nil {
					t.Fatal(err)
				}
			}
			objects := render(t, own(t, "arbiter-http", c.components...))
			p := newPair(t, tls, "etcd-0", "etcd-1")
			ca, _ := issuer.PEM()
			cert, key := issuer.Issue("etcd").PEM()
			p.files["Secret/etcd-tls"] = map[string]string{
				"ca.crt": string(ca), "tls.crt": string(cert), "tls.key": string(key),
			}
			p.files["ConfigMap/twok"] = find(t, objects, "ConfigMap", "twok").Data
			here := []string{"twok-arbiter:7379", p.arbiter}
			for _, s := range p.sites {
				here = append(here, s.name+".etcd-peers:2379", s.toClient, s.name+".etcd-peers:2380", s.toPeer)
			}
			spec := find(t, objects, "StatefulSet", "etcd").Spec.Template.Spec
			for i, s := range p.sites {
				p.members[i] = p.pod(s.name, spec, slices.Concat(here, []string{
					"0.0.0.0:2379", s.client, "127.0.0.1:2379", s.client,
					"0.0.0.0:2380", s.peer, "127.0.0.1:2380", s.peer, "0.0.0.0:7380", s.health,
				})...)
				p.members[i].start()
			}

			// inService is how many members the Service of the clients has.
			inService := func(want int) func() bool {
				return func() bool {
					n := 0
					for _, m := range p.members {
						if m.passes(ready) {
							n++
						}
					}
					return n == want
				}
			}
			lab.Until(t, "both members are ready", inService(2))
			for _, m := range p.members {
				lab.Until(t, m.name+" observes and makes no record", func() bool {
					h := m.health()
					return h.Mode == "observe" && h.Reason == "record-missing"
				})
			}
			p.enforce()
			p.failover(func() { lab.Until(t, "the Service has one member", inService(1)) })
			if c.name != "as a sidecar" { // there nothing keeps etcd from starting with an empty volume
				p.members[1].exec("agent", "--check", "--", "etcd")
				p.members[1].remove()
				p.must(os.RemoveAll(filepath.Join(p.members[1].dir, "data")))
				p.members[1].start()
				p.armed("after the loss of a volume")
			}
			p.audit()
		})
	}
}
