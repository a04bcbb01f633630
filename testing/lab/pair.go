package lab

import (
	"context"
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"twok/arbiter"
)

// Twok returns the path of the program, built with the tag failpoints.
func Twok(t testing.TB) string {
	t.Helper()
	return Program(t, "cmd/twok")
}

// Program returns the path of the program in this directory of the repository, built with the tag
// failpoints. It uses the one beside TWOK_TEST_PROGRAM, which `make test` builds in advance, and
// otherwise builds it now.
func Program(t testing.TB, dir string) string {
	t.Helper()
	once, _ := programs.LoadOrStore(dir, sync.OnceValues(func() (string, error) { return BuildProgram(dir) }))
	path, err := once.(func() (string, error))()
	if err != nil {
		t.Fatal(err)
	}
	return path
}

var programs sync.Map // by directory

// BuildProgram is Program for a caller that is no test.
func BuildProgram(dir string) (string, error) {
	if twok := os.Getenv("TWOK_TEST_PROGRAM"); twok != "" {
		path := filepath.Join(filepath.Dir(twok), filepath.Base(dir))
		if _, err := os.Stat(path); err == nil {
			return path, nil
		}
	}
	root, err := Root()
	if err != nil {
		return "", err
	}
	cache, err := CacheDir("test-program")
	if err != nil {
		return "", err
	}
	// Each checkout has programs of its own. Packages that are tested at the same time build them
	// once.
	path := filepath.Join(cache, fmt.Sprintf("%s-%x", filepath.Base(dir), sha256.Sum256([]byte(root)))[:len(filepath.Base(dir))+17])
	unlock, err := Lock(context.Background(), path+".lock", func() {})
	if err != nil {
		return "", err
	}
	defer unlock()
	return path, buildProgram(context.Background(), dir, path, "-tags", "failpoints")
}

// BuildTwok builds the program into path, with more flags of go build.
func BuildTwok(ctx context.Context, path string, flags ...string) error {
	return buildProgram(ctx, "cmd/twok", path, flags...)
}

func buildProgram(ctx context.Context, dir, path string, flags ...string) error {
	root, err := Root()
	if err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, "go", append(append([]string{"build", "-trimpath", "-o", path}, flags...), "./"+dir)...)
	cmd.Dir = root
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("build %s: %w: %s", dir, err, out)
	}
	return nil
}

// Pair is a pair in a test. Its methods fail the test on an error, or if a wait exceeds WaitTimeout.
type Pair struct {
	testing.TB
	*Cluster
	Config Config
	Writer *Writer // nil before Write

	writers int // how many were started, for unique key prefixes
	clients map[string]*clientv3.Client
}

// WithoutAgents makes a pair of two bare members with short election timeouts. Nothing restarts
// them.
func WithoutAgents(c *Config) { c.Mode, c.Timing = Plain, Fast }

// NewPair chooses ports and directories, and starts nothing. The pair's members have etcd's own
// timing, its agents claim after 3 s, and all of its processes end with the test. Its files are
// kept if the test fails.
func NewPair(t testing.TB, minor string, options ...func(*Config)) *Pair {
	t.Helper()
	// A busy machine must be able to hold an election, and to meet the agents' own deadlines, which
	// are at most a quarter of claim-after.
	cfg := Config{Mode: Supervise, ClaimAfter: 3 * time.Second, CutArbiter: true,
		HeadStart: time.Second, // the leader's agent may need that long on a busy machine
		// A test may have several failovers in a row, and each rejoin waits for a poll of the record.
		AgentFlags: []string{"--hold-down", "0", "--min-run", "3s", "--record-interval", "1s"}}
	for _, o := range options {
		o(&cfg)
	}
	if cfg.Etcd.Etcd == "" {
		var err error
		if cfg.Etcd, err = Etcd(t.Context(), minor, os.Stderr); err != nil {
			t.Fatal(err)
		}
	}
	if cfg.Mode != Plain && cfg.Twok == "" {
		cfg.Twok = Twok(t)
	}
	own := cfg.Dir == ""
	if own {
		var err error
		if cfg.Dir, err = os.MkdirTemp("", "twok-pair-"); err != nil {
			t.Fatal(err)
		}
	}
	c, err := NewCluster(cfg)
	if err != nil {
		t.Fatal(err)
	}
	p := &Pair{TB: t, Cluster: c, Config: cfg, clients: map[string]*clientv3.Client{}}
	t.Cleanup(func() {
		if p.Writer != nil {
			p.Writer.Stop()
		}
		for _, c := range p.clients {
			c.Close()
		}
		p.Check(c.Close())
		for _, name := range Sites {
			for _, log := range []string{c.Site(name).EtcdLog, c.Site(name).AgentLog} {
				if b, err := os.ReadFile(log); err == nil && t.Failed() {
					t.Logf("the end of %s:\n%s", log, b[max(0, len(b)-3000):])
				}
			}
		}
		if t.Failed() {
			t.Logf("data, logs and traces are kept in %s", cfg.Dir)
		} else if own {
			p.Check(os.RemoveAll(cfg.Dir))
		}
	})
	return p
}

// StartPair is a pair that runs: whole, or if it has no agents, with both members serving.
func StartPair(t testing.TB, minor string, options ...func(*Config)) *Pair {
	t.Helper()
	p := NewPair(t, minor, options...)
	p.Must(p.Start(p.WaitContext()))
	p.Must(p.WaitServing(p.WaitContext()))
	if p.Config.Mode != Plain {
		p.WaitForWhole()
	}
	return p
}

// Must fails the test at once if err is not nil.
func (p *Pair) Must(err error) {
	p.Helper()
	if err != nil {
		p.Fatal(err)
	}
}

// Check marks the test as failed if err is not nil, and continues.
func (p *Pair) Check(err error) {
	p.Helper()
	if err != nil {
		p.Error(err)
	}
}

// WaitContext returns a context that expires after WaitTimeout.
func (p *Pair) WaitContext() context.Context { return Context(p.TB) }

// Client returns the test's client of one member alone, which is closed when the test ends.
func (p *Pair) Client(site string) *clientv3.Client {
	p.Helper()
	if p.clients[site] == nil {
		c, err := p.Site(site).Client()
		p.Must(err)
		p.clients[site] = c
	}
	return p.clients[site]
}

// Status is what a site's member says, as soon as it answers.
func (p *Pair) Status(site string) *clientv3.StatusResponse {
	p.Helper()
	var st *clientv3.StatusResponse
	Eventually(p, "the status of "+site, func(ctx context.Context) (err error) {
		st, err = p.Site(site).Status(ctx)
		return err
	})
	return st
}

// ID is the ID of a site's member, which runs.
func (p *Pair) ID(site string) uint64 {
	p.Helper()
	return p.Status(site).Header.MemberId
}

// LeaderSite is the site whose member leads.
func (p *Pair) LeaderSite() string {
	p.Helper()
	l, err := p.Leader(p.WaitContext())
	p.Must(err)
	return l
}

// MoveLeader makes a site's member the leader, if it is not.
func (p *Pair) MoveLeader(site string) {
	p.Helper()
	for p.LeaderSite() != site {
		if _, err := p.Client(Other(site)).MoveLeader(p.WaitContext(), p.ID(site)); err != nil {
			p.Logf("make %s the leader: %v", site, err)
		}
	}
}

// WaitForWhole waits until the pair is whole and returns its record.
func (p *Pair) WaitForWhole() arbiter.Record {
	p.Helper()
	rec, err := p.WaitWhole(p.WaitContext(), nil)
	p.Must(err)
	return rec
}

// Write starts eight clients of these sites, or of both if none is named, and waits for the first
// write. They run until the test ends or the next call replaces them. Each call uses its own keys.
func (p *Pair) Write(sites ...string) {
	p.Helper()
	p.WriteWithTimeout(400*time.Millisecond, sites...)
}

// WriteWithTimeout is Write with a timeout for each write.
func (p *Pair) WriteWithTimeout(deadline time.Duration, sites ...string) {
	p.Helper()
	if p.Writer != nil {
		p.Writer.Stop()
	}
	if len(sites) == 0 {
		sites = Sites[:]
	}
	var urls []string
	for _, name := range sites {
		urls = append(urls, p.Site(name).ClientURL)
	}
	tls, err := p.Config.TLS.Client()
	p.Must(err)
	p.writers++
	p.Writer, err = StartWriter(WriterConfig{
		Endpoints: urls, Clients: 8, Deadline: deadline, Pause: 10 * time.Millisecond, TLS: tls, Prefix: fmt.Sprintf("/lab%d/", p.writers),
	})
	p.Must(err)
	p.WaitForWrite("the first write")
}

// WaitForWrite waits until a write is acknowledged that began after the call.
func (p *Pair) WaitForWrite(what string) {
	p.Helper()
	p.WaitForAck(what, p.Writer.NextAck())
}

// WaitForAck waits on a channel that Writer.NextAck returned.
func (p *Pair) WaitForAck(what string, ack <-chan time.Time) {
	p.Helper()
	select {
	case <-ack:
	case <-time.After(WaitTimeout):
		p.Fatalf("%s: no write was acknowledged within %s", what, WaitTimeout)
	}
}

// Audit checks every write so far: each acknowledged one is at both members, which are equal.
func (p *Pair) Audit() AuditReport {
	p.Helper()
	r, err := Audit(p.WaitContext(), p.Writer, p.AuditMembers())
	if err == nil && r.Findings == 0 && r.Membership != "" && p.Config.Mode != Plain {
		p.WaitForWhole() // on a stalled machine an agent may have just claimed
		r, err = Audit(p.WaitContext(), p.Writer, p.AuditMembers())
	}
	if err != nil {
		p.Fatalf("the audit was not done: %v", err)
	}
	if !r.OK() || r.Acked == 0 {
		p.Fatalf("the audit failed: %s", r)
	}
	return r
}
