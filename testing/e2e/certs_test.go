package e2e

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"log"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"twok/arbiter/httpcas"
	"twok/testing/lab"
)

// arbiterTLS is an embedded arbiter that asks for client certificates and records whose it saw
// last.
type arbiterTLS struct {
	url string

	mu     sync.Mutex
	issuer string // of the newest client certificate
	seen   int    // handshakes since forget
}

func (a *arbiterTLS) saw(cs tls.ConnectionState) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.issuer = cs.PeerCertificates[0].Issuer.CommonName
	a.seen++
	return nil
}

func (a *arbiterTLS) forget() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.issuer, a.seen = "", 0
}

func (a *arbiterTLS) last() (issuer string, seen int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.issuer, a.seen
}

// serveTLS serves with the files of dir, read at each handshake.
func serveTLS(t *testing.T, files *lab.TLS) *arbiterTLS {
	t.Helper()
	s, err := httpcas.NewServer(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	a := &arbiterTLS{}
	hs := httptest.NewUnstartedServer(s)
	hs.Config = s.HTTPServer(log.New(io.Discard, "", 0))
	hs.TLS = &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
		cfg, err := files.Client() // as a client; the pool and the pair are what is wanted
		if err != nil {
			return nil, err
		}
		pair, err := tls.LoadX509KeyPair(files.Cert, files.Key)
		return &tls.Config{
			Certificates: []tls.Certificate{pair}, ClientCAs: cfg.RootCAs, ClientAuth: tls.RequireAndVerifyClientCert, VerifyConnection: a.saw,
		}, err
	}}
	hs.StartTLS()
	a.url = hs.URL + "/pair"
	t.Cleanup(func() { hs.Close(); s.Close() })
	return a
}

// trust puts these CAs into the one CA file.
func trust(t *testing.T, file string, cas ...lab.Certificate) {
	t.Helper()
	var all []byte
	for _, ca := range cas {
		cert, _ := ca.PEM()
		all = append(all, cert...)
	}
	if err := lab.Replace(file, all); err != nil {
		t.Fatal(err)
	}
}

// TestCertificatesRotated: everything is rotated from one CA to another in a running pair:
// the CA file holds both, then the leaves of clients, peers and the arbiter's client and server are
// new, then the CA file holds the new one alone, then the old leaves expire. No agent is restarted;
// etcd is, once for each CA file, since it reads that at its start only. No role and no generation
// changes, and then a cut fails over.
func TestCertificatesRotated(t *testing.T) {
	long(t)
	on(t, "", rotated)
}

func rotated(t *testing.T, minor string) {
	old, next, dir := lab.NewCA("old CA"), lab.NewCA("new CA"), t.TempDir()
	files := issue(t, old, dir)
	server := serveTLS(t, files)
	reg, err := httpcas.New(httpcas.Config{URL: server.url, TLS: &tls.Config{GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		pair, err := tls.LoadX509KeyPair(files.AgentCert, files.AgentKey)
		return &pair, err
	}}, Roots: func() *x509.CertPool {
		cfg, err := files.Client()
		if err != nil {
			t.Error(err)
			return nil
		}
		return cfg.RootCAs
	}})
	if err != nil {
		t.Fatal(err)
	}
	p := prepare(t, minor, external, slowElections, neverClaims, func(c *lab.Config) {
		c.TLS, c.Arbiter, c.Register, c.CutArbiter = files, server.url, reg, false
		c.AgentEnv = []string{"TWOK_ARBITER_CA_FILE=" + files.CA, "TWOK_ARBITER_CERT_FILE=" + files.AgentCert, "TWOK_ARBITER_KEY_FILE=" + files.AgentKey}
	})
	p.Must(p.Start(p.WaitContext()))
	first := p.WaitForWhole()
	p.load()
	agents := [2]int{p.Site("a").AgentPID(), p.Site("b").AgentPID()}
	unchanged := func(what string) {
		t.Helper()
		rec := p.WaitForWhole()
		if rec.ID != first.ID || rec.Generation != first.Generation || rec.Survivor != first.Survivor || rec.WholeMembers != first.WholeMembers {
			t.Errorf("%s: the record was %+v, is %+v", what, first, rec)
		}
		if now := [2]int{p.Site("a").AgentPID(), p.Site("b").AgentPID()}; now != agents {
			t.Errorf("%s: the agents were %v, are %v", what, agents, now)
		}
		for _, name := range lab.Sites {
			if n := p.did(name, "stop"); n != 0 {
				t.Errorf("%s: the agent of %s stopped etcd %d times", what, name, n)
			}
		}
	}
	// asked waits until the agents have asked the arbiter again, with certificates of that
	// CA.
	asked := func(what, issuer string) {
		t.Helper()
		server.forget()
		lab.Eventually(p, what+": the agents ask the arbiter", func(context.Context) error {
			who, n := server.last()
			if n < 6 { // every second each, in these tests, and the test itself
				return fmt.Errorf("%d times", n)
			}
			if who != issuer {
				return fmt.Errorf("with a certificate of %s", who)
			}
			return nil
		})
	}
	restart := func(what string) {
		t.Helper()
		for _, name := range []string{lab.Other(p.LeaderSite()), p.LeaderSite()} {
			pid := p.etcdPID(name)
			p.Must(p.Site(name).StopEtcd())
			lab.Until(p, what+": etcd runs again", func() bool { now := p.etcdPID(name); return now != 0 && now != pid })
			p.Must(p.Site(name).WaitServing(p.WaitContext()))
			p.WaitForWhole()
		}
		p.load() // the test's own clients read no file again
	}

	trust(t, files.CA, old, next)
	asked("both CAs", "old CA")
	restart("both CAs")
	unchanged("both CAs")

	// The last old leaves end when nobody has them any more: the next step ends within
	// lab.WaitTimeout, or the test does.
	issue(t, old, dir, lab.ValidFor(lab.WaitTimeout))
	expire := time.Now().Add(lab.WaitTimeout)
	asked("the last old leaves", "old CA")
	was := p.etcdStates()
	issue(t, next, dir)
	asked("new leaves", "new CA")
	p.load()
	p.undisturbed("new leaves", was)
	unchanged("new leaves")

	trust(t, files.CA, next)
	asked("the new CA", "new CA")
	restart("the new CA")
	unchanged("the new CA")

	was = p.etcdStates()
	time.Sleep(time.Until(expire.Add(time.Second)))
	p.undisturbed("the old leaves expired", was)
	unchanged("the old leaves expired")
	p.Writer.Stop()
	p.Log(p.Audit())
	p.claimAfter(11 * time.Second)
	p.Write()
	p.failover(lab.CutLink)
	for _, name := range lab.Sites {
		if l := p.logLines(p.Site(name).AgentLog, "failed to reload the certificates"); len(l) > 0 && !strings.Contains(l[0], "does not match") {
			t.Errorf("%s: %q", name, l)
		}
	}
}
