package cluster

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"sync"
	"testing"
	"time"

	"twok/testing/lab"
	"twok/testing/lab/network"
)

var (
	errOutside  = errors.New("this package's TestMain must call cluster.Main") // nil: inside
	routerInUse sync.Mutex
)

// Main runs a package's tests in namespaces of their own, and returns the exit code. Nothing can be
// downloaded there, so Main first builds twok and the newest etcd of each line, and calls prepare
// for other tools. With -short, or without the right to make namespaces, the tests run as they are,
// and those that call Start are left out.
func Main(m *testing.M, prepare ...func(context.Context) error) int {
	flag.Parse()
	errOutside = network.ErrNotAllowed
	if testing.Short() || Proxy() || os.Geteuid() != 0 {
		return m.Run()
	}
	outside := network.Outside()
	inside, status, err := enter(outside, prepare)
	switch {
	case outside && errors.Is(err, network.ErrNotAllowed):
		errOutside = err
	case err != nil:
		fmt.Fprintln(os.Stderr, "error:", err)
		return 1
	case !inside:
		return status
	default:
		errOutside = nil
	}
	return m.Run()
}

func enter(outside bool, prepare []func(context.Context) error) (inside bool, status int, err error) {
	ctx := context.Background()
	if outside {
		for _, f := range append(prepare, buildPrograms) {
			if err := f(ctx); err != nil {
				return false, 1, err
			}
		}
	}
	inside, status, err = network.Enter()
	if inside {
		// Other tests of the package use loopback, which is down in a new namespace.
		_, err = network.New(ctx, network.Config{})
	}
	return inside, status, err
}

func buildPrograms(ctx context.Context) error {
	for _, minor := range lab.Minors {
		if _, err := lab.Etcd(ctx, minor, os.Stderr); err != nil {
			return err
		}
	}
	_, err := lab.BuildProgram("cmd/twok")
	return err
}

// Test is a cluster in a test. Its own methods end the test when something fails.
type Test struct {
	*Cluster
	t       testing.TB
	writers int
}

// Start starts a cluster that ends with the test. Options.Dir and Options.Twok may be empty. The
// directory is kept if the test fails.
func Start(t testing.TB, o Options) *Test {
	t.Helper()
	lab.Long(t)
	if errOutside != nil {
		lab.Missing(t, errOutside.Error())
	}
	if !routerInUse.TryLock() {
		t.Fatal("another cluster is running: a test that starts one cannot be parallel")
	}
	t.Cleanup(routerInUse.Unlock)
	c := &Test{t: t}
	if o.Dir == "" {
		dir, err := os.MkdirTemp("", "twok-cluster-")
		c.Must(err)
		o.Dir = dir
		t.Cleanup(func() {
			if t.Failed() {
				t.Logf("data and logs are kept in %s", dir)
			} else {
				c.Must(os.RemoveAll(dir))
			}
		})
	}
	if o.Twok == "" && cmp.Or(o.Mode, "bare") != "bare" {
		o.Twok = lab.Twok(t)
	}
	if o.Log == nil {
		o.Log = os.Stderr
	}
	var err error
	c.Cluster, err = New(lab.Context(t), o)
	c.Must(err)
	t.Cleanup(func() { c.Must(c.Close()) })
	c.Must(c.Start(lab.Context(t)))
	return c
}

// Must ends the test if there is an error.
func (c *Test) Must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

// LeaderSite waits until all members name one leader.
func (c *Test) LeaderSite() string {
	c.t.Helper()
	site, err := c.Leader(lab.Context(c.t))
	c.Must(err)
	return site
}

// Write starts eight clients at a site and waits for their first write. They use these endpoints,
// or all members if none is given, and go on until the test ends. Each call has keys of its own.
func (c *Test) Write(site string, endpoints ...string) *lab.Writer {
	c.t.Helper()
	if len(endpoints) == 0 {
		for _, name := range c.Members() {
			endpoints = append(endpoints, c.Site(name).ClientURL)
		}
	}
	tls, err := c.tls.Client()
	c.Must(err)
	c.writers++
	w, err := lab.StartWriter(lab.WriterConfig{
		Endpoints: endpoints, Dial: c.From(site), TLS: tls, Pause: 10 * time.Millisecond,
		Prefix: fmt.Sprintf("/lab%d/", c.writers),
	})
	c.Must(err)
	c.t.Cleanup(w.Stop)
	c.WaitForWrite(w)
	return w
}

// WaitForWrite waits until a write is acknowledged that began after the call.
func (c *Test) WaitForWrite(w *lab.Writer) {
	c.t.Helper()
	select {
	case <-w.NextAck():
	case <-time.After(lab.WaitTimeout):
		c.t.Fatalf("no write was acknowledged within %s", lab.WaitTimeout)
	}
}

// Audit checks that every member has every acknowledged write so far, and that all members vote
// and are equal. No member may be down or cut off.
func (c *Test) Audit(w *lab.Writer) lab.AuditReport {
	c.t.Helper()
	var r lab.AuditReport
	// After a heal an election can still interrupt a read.
	c.Must(lab.Retry(lab.Context(c.t), "audit", func(ctx context.Context) (err error) {
		r, err = lab.Audit(ctx, w, c.AuditMembers())
		return err
	}))
	if !r.OK() || r.Acked == 0 {
		c.t.Fatalf("the audit failed: %s", r)
	}
	return r
}
