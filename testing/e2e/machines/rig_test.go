package machines

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"twok/internal/pair/agent"
	"twok/testing/lab"
	"twok/testing/lab/fleet"
	"twok/testing/lab/network"
)

// A test enters its namespaces in a process of its own, and a benchmark in this one.
func TestMain(m *testing.M) {
	switch {
	case network.IsAlone():
		os.Exit(network.RunTests(m, true, func(context.Context) error { return nil }))
	case lab.IsBenchmarking():
		os.Exit(network.RunTests(m, fleet.Enabled(), patroniTools))
	}
	os.Exit(lab.RunParallel(m, 2))
}

// alone is network.Alone. download fills the cache of tools, which cannot be done from within the
// test's network.
func alone(t *testing.T, download func(context.Context) error) bool {
	fleet.Want(t)
	return network.Alone(t, download)
}

func etcdTools(ctx context.Context) (err error) {
	for _, line := range lab.Minors {
		_, etcdErr := lab.Etcd(ctx, line, os.Stderr)
		err = errors.Join(err, etcdErr)
	}
	_, ctlErr := lab.Etcdctl(ctx, "3.7", os.Stderr)
	_, utlErr := lab.Etcdutl(ctx, "3.7", os.Stderr)
	return errors.Join(err, ctlErr, utlErr)
}

// rig is what each test here has: the sites a and b of the members, that of the arbiter, and clients
// whose writes are audited.
type rig struct {
	testing.TB
	net *fleet.Fleet
	// clientURL is where the clients reach a site's member. With peerURL the audit takes the hashes
	// from the peer ports.
	clientURL, peerURL func(site string) string
	tls                *lab.TLS // of the clients; nil: plain text
	account            lab.Login
	writer             *lab.Writer
	hasGuest           bool // QEMU has the address of site a

	arbiterSite string
	began       time.Time
	stopped     bool // the writer
}

// newRig makes the network, whose last site is the arbiter's.
func newRig(t testing.TB, cfg network.Config) *rig {
	if !network.IsAlone() && !lab.IsBenchmarking() {
		t.Fatal("a test with machines begins with: if !alone(t, TOOLS) { return }")
	}
	r := &rig{TB: t, net: fleet.New(t, cfg), arbiterSite: cfg.Sites[len(cfg.Sites)-1], began: time.Now()}
	r.clientURL = func(site string) string {
		if r.tls != nil {
			return "https://" + r.net.Host(site) + ":2379"
		}
		return "http://" + r.net.Host(site) + ":2379"
	}
	r.peerURL = func(string) string { return "" }
	return r
}

func cities(t testing.TB) network.Profile {
	links, err := network.ProfileNamed("cities")
	if err != nil {
		t.Fatal(err)
	}
	return links
}

var year = lab.ValidFor(365 * 24 * time.Hour)

// scp stands for the real one: it copies from what the test has put below /run/HOST.
const scp = "#!/bin/sh\nexec cp -p \"/run/${1%%:*}${1#*:}\" \"$2\"\n"

func (r *rig) must(err error) {
	r.Helper()
	if err != nil {
		r.Fatal(err)
	}
}

func (r *rig) read(path string) []byte {
	r.Helper()
	data, err := os.ReadFile(path)
	r.must(err)
	return data
}

// tool is the path of etcdctl or etcdutl.
func (r *rig) tool(find func(context.Context, string, io.Writer) (string, error)) string {
	r.Helper()
	path, err := find(r.Context(), "3.7", os.Stderr)
	r.must(err)
	return path
}

// step logs where a long test is.
func (r *rig) step(what string) {
	r.Helper()
	r.Logf("=== %v: %s", time.Since(r.began).Round(time.Second), what)
}

// same fails if what a command prints is different after f.
func (r *rig) same(m *lab.Machine, command string, f func()) {
	r.Helper()
	before := m.Run(command)
	f()
	if after := m.Run(command); after != before {
		r.Errorf("%s: %s was\n%s\nand is\n%s", m.Name, command, before, after)
	}
}

func pid(unit string) string { return "systemctl show --property MainPID " + unit }

// partition cuts the link between the members.
func (r *rig) partition() { r.must(r.net.Set(network.Both("a", "b", network.All)...)) }

// isolate cuts a member's site off from both others.
func (r *rig) isolate(site string) {
	r.must(r.net.Set(append(network.Both("a", "b", network.All),
		network.Both(site, r.arbiterSite, network.All)...)...))
}

func (r *rig) heal() { r.must(r.net.Set()) }

// dial returns a client of a site's member, which the caller closes.
func (r *rig) dial(site string) *clientv3.Client {
	r.Helper()
	config, err := r.tls.Client()
	r.must(err)
	c, err := r.account.Dial(nil, r.clientURL(site), config)
	r.must(err)
	return c
}

// startWriter starts clients of these sites, and waits for their first write.
func (r *rig) startWriter(cfg lab.WriterConfig, sites ...string) {
	r.Helper()
	for _, site := range sites {
		cfg.Endpoints = append(cfg.Endpoints, r.clientURL(site))
	}
	cfg.Login = r.account
	var err error
	cfg.TLS, err = r.tls.Client()
	r.must(err)
	r.writer, err = lab.StartWriter(cfg)
	r.must(err)
	r.Cleanup(r.writer.Stop)
	r.written()
}

func (r *rig) stopWriter() {
	r.writer.Stop()
	r.stopped = true
}

// written waits for a write that begins after the call.
func (r *rig) written() {
	r.Helper()
	select {
	case <-r.writer.NextAck():
	case <-time.After(lab.WaitTimeout):
		r.Fatal("no write is acknowledged")
	}
}

// audit ends the test unless the clients can write, and both members have each acknowledged write.
func (r *rig) audit() {
	r.Helper()
	if !r.stopped {
		r.written()
	}
	var members []lab.AuditMember
	for _, site := range lab.Sites {
		members = append(members, lab.AuditMember{Name: site, TLS: r.tls, Login: r.account,
			ClientURL: r.clientURL(site), PeerURL: r.peerURL(site)})
	}
	report, err := lab.Audit(lab.Context(r), r.writer, members)
	r.must(err)
	r.Log(report)
	if !report.OK() || report.Acked == 0 {
		r.Fatal("the audit failed")
	}
}

// until waits for a status of a site's agent.
func (r *rig) until(site, what string, is func(agent.Status) bool) (st agent.Status) {
	r.Helper()
	limit, pause := lab.WaitTimeout, 100*time.Millisecond
	if r.hasGuest { // each answer takes time from the guest's one CPU
		limit, pause = 2*limit, time.Second
	}
	client := http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{DisableKeepAlives: true,
		DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) {
			if r.hasGuest {
				return new(net.Dialer).DialContext(ctx, "tcp", r.net.Host(site)+":7380")
			}
			return r.net.Dial(ctx, site, addr)
		}}}
	ask := func() error {
		resp, err := client.Get("http://127.0.0.1:7380/health")
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		st = agent.Status{}
		if err := json.NewDecoder(resp.Body).Decode(&st); err != nil || is(st) {
			return err
		}
		return fmt.Errorf("%s, %s: %s; %q", st.Role, st.Reason, st.Remedy, st.Warnings)
	}
	ctx, cancel := context.WithTimeout(r.Context(), limit)
	defer cancel()
	r.must(lab.Retry(ctx, site+" "+what, func(context.Context) error {
		err := ask()
		if err != nil {
			time.Sleep(pause)
		}
		return err
	}))
	return st
}

func isAlone(st agent.Status) bool { return st.Role == "alone" }

// armed waits until both agents are armed, and returns the status of b.
func (r *rig) armed() (st agent.Status) {
	r.Helper()
	for _, site := range lab.Sites {
		st = r.until(site, "is armed", func(st agent.Status) bool {
			return st.Armed && st.Whole && len(st.Checks) > 0
		})
	}
	return st
}
