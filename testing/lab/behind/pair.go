package behind

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"

	"twok/internal/proxy"
	"twok/testing/lab"
	"twok/testing/lab/cluster"
	"twok/testing/lab/network"
)

// office is a site with clients that no cut between the members touches.
const office = "office"

// Pair is a pair with agents. At each member's site and at a third one, clients with clientv3's
// default settings write, watch and read through a proxy with its default settings.
type Pair struct {
	*cluster.Test
	t       testing.TB
	clients map[string]*etcdClient
}

type etcdClient struct {
	*clientv3.Client
	proxy          *Proxy
	writer         *lab.Writer
	written, event timestamps // of acknowledgements and of watch events
	reads          reads

	mu      sync.Mutex
	watched map[string]bool
	ended   error // of the watch
}

// reads are the beginnings of serializable reads, by the member that answered.
type reads struct{ by sync.Map }

func (r *reads) of(member uint64) *timestamps {
	m, _ := r.by.LoadOrStore(member, &timestamps{})
	return m.(*timestamps)
}

func (r *reads) start(g *group, cl *clientv3.Client) {
	g.repeat(20*time.Millisecond, func(ctx context.Context) {
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		began := time.Now()
		if resp, err := cl.Get(ctx, "/", clientv3.WithSerializable()); err == nil {
			r.of(resp.Header.MemberId).addAt(began)
		}
	})
}

// StartPair starts all of it. The agents take over after claimAfter.
func StartPair(t testing.TB, minor string, claimAfter time.Duration) *Pair {
	t.Helper()
	p := &Pair{t: t, clients: map[string]*etcdClient{}, Test: cluster.Start(t, cluster.Options{
		Mode: "supervise", Minor: minor, Real: true, Sites: []string{office},
		AgentFlags: []string{"--claim-after", claimAfter.String()},
	})}
	for _, site := range []string{"a", "b", office} {
		p.startClient(site)
	}
	return p
}

func (p *Pair) startProxy(site string) {
	p.clients[site].proxy = StartProxy(p.t, p.Cluster, site, 7479,
		"--servers", p.Site("a").ClientURL+","+p.Site("b").ClientURL)
}

func (p *Pair) startClient(site string) {
	c := &etcdClient{watched: map[string]bool{}}
	p.clients[site] = c
	p.startProxy(site)
	var err error
	c.Client, err = clientv3.New(clientv3.Config{
		Endpoints: []string{c.proxy.Addr}, Logger: zap.NewNop(),
		DialOptions: []grpc.DialOption{grpc.WithContextDialer(p.From(site))},
	})
	p.Must(err)
	p.t.Cleanup(func() { c.Close() })
	g, prefix := newGroup(p.t), "/"+site+"/"
	events := c.Watch(g.ctx, prefix, clientv3.WithPrefix(), clientv3.WithRev(1))
	g.wg.Go(func() {
		ended := errors.New("its channel was closed")
		for resp := range events {
			ended = errors.Join(ended, resp.Err())
			c.mu.Lock()
			for _, e := range resp.Events {
				c.watched[string(e.Kv.Key)] = true
				c.event.add()
			}
			c.mu.Unlock()
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		c.ended = ended
	})
	c.reads.start(g, c.Client)
	c.writer, err = lab.StartWriter(lab.WriterConfig{
		Endpoints: []string{c.proxy.Addr}, Dial: p.From(site), Prefix: prefix, Clients: 2,
		Deadline: 5 * time.Second, // etcdctl's
		OnAck:    func(string, int64) { c.written.add() },
		// The writer's own client reconnects faster than a default one.
		Put: func(ctx context.Context, _ *clientv3.Client, key, value string) (int64, error) {
			time.Sleep(20 * time.Millisecond)
			resp, err := c.Put(ctx, key, value)
			if err != nil {
				return 0, err
			}
			return resp.Header.Revision, nil
		},
	})
	p.Must(err)
	p.t.Cleanup(c.writer.Stop)
}

// Cut is a way to lose one member, which is aimed at the leader or at the follower.
type Cut struct {
	Name string
	do   func(p *Pair, target string) error
}

// Cuts are those of the data-safety harness after which a member takes over.
var Cuts = []Cut{
	{"link", func(p *Pair, _ string) error { return p.CutLink() }},
	{"one-way-to-leader", oneWay}, {"one-way-to-follower", oneWay},
	{"isolate-leader", func(p *Pair, target string) error { return p.Isolate(target) }},
	{"kill-leader", kill}, {"kill-follower", kill},
	{"freeze-leader", func(p *Pair, target string) error { return p.signal(target, syscall.SIGSTOP) }},
}

func oneWay(p *Pair, target string) error {
	return p.Cluster.Cut(network.Rule{From: lab.Other(target), To: target, Kind: network.All})
}

func kill(p *Pair, target string) error { return p.Site(target).Kill() }

// signal signals a site's agent and etcd.
func (p *Pair) signal(site string, sig syscall.Signal) error {
	return errors.Join(syscall.Kill(p.Site(site).AgentPID(), sig), p.Site(site).SignalEtcd(sig))
}

// Outcome is what clients saw of one cut. Each figure is the worst of the sites.
type Outcome struct {
	// Takeover is the time from the cut to the survivor's first write.
	Takeover time.Duration
	// Write and Watch are the times from that write to the clients' first write and event.
	Write, Watch time.Duration
	// Stale is the time from the cut to the beginning of the last serializable read that the loser
	// answered through a proxy. StaleDirect is the same for a client without a proxy.
	Stale, StaleDirect time.Duration
}

// Play makes a cut, waits for the clients that can reach the survivor, and heals. It fails if the
// loser has answered a read that began after the client's proxy had noticed the cut.
func (p *Pair) Play(cut Cut) (o Outcome) {
	t := p.t
	t.Helper()
	// After the last cut all clients are at its survivor. A new proxy takes them to their own site.
	for site, c := range p.clients {
		c.proxy.Stop()
		p.startProxy(site)
	}
	for site, c := range p.clients {
		c.event.await(t, "the clients of "+site+" work", time.Now())
		if site != office {
			c.proxy.Uses(strings.TrimPrefix(p.Site(site).ClientURL, "http://"))
		}
	}
	target := p.LeaderSite()
	if strings.HasSuffix(cut.Name, "follower") {
		target = lab.Other(target)
	}
	g := newGroup(t)
	defer g.stop()
	var direct reads
	var written timestamps
	ids := map[string]uint64{}
	for _, site := range lab.Sites {
		cl, err := p.Site(site).Client()
		p.Must(err)
		defer cl.Close()
		st, err := cl.Status(lab.Context(t), cl.Endpoints()[0])
		p.Must(err)
		ids[site] = st.Header.MemberId
		direct.start(g, cl)
		g.repeat(20*time.Millisecond, func(ctx context.Context) {
			ctx, cancel := context.WithTimeout(ctx, 200*time.Millisecond)
			defer cancel()
			if _, err := cl.Put(ctx, "direct", ""); err == nil {
				written.add()
			}
		})
	}

	began := time.Now()
	p.Must(cut.do(p, target))
	noticed := map[string]time.Time{}
	for site, c := range p.clients {
		if site != target || !strings.HasPrefix(cut.Name, "kill") {
			c.proxy.Until("it notices the cut", func(st proxy.Status) bool { return !st.Ready })
		}
		noticed[site] = time.Now()
	}
	since := began.Add(time.Second) // an earlier write was under way
	first := written.await(t, "the survivor writes", since)
	record, err := p.Record(lab.Context(t))
	p.Must(err)
	survivor := record.Survivor.Name
	loser := lab.Other(survivor)
	var write, event time.Time
	for _, site := range []string{survivor, office} {
		c := p.clients[site]
		w := c.written.await(t, "the client of "+site+" writes", since)
		e := c.event.await(t, "the watch of "+site+" goes on", since)
		if w.Before(first) {
			first = w
		}
		write = later(write, w)
		event = later(event, e)
	}
	o.Takeover = first.Sub(began)
	o.Write = write.Sub(first)
	o.Watch = event.Sub(first)
	last := func(r *reads) (d time.Duration) {
		for _, at := range r.of(ids[loser]).after(began) {
			d = at.Sub(began)
		}
		return d
	}
	o.StaleDirect = last(&direct)
	for site, c := range p.clients {
		o.Stale = max(o.Stale, last(&c.reads))
		if late := c.reads.of(ids[loser]).after(noticed[site]); len(late) > 0 {
			t.Errorf("%s: the loser has answered %d reads of %s after its proxy had noticed", cut.Name, len(late), site)
		}
	}
	g.stop()

	p.Must(p.HealAll())
	switch {
	case strings.HasPrefix(cut.Name, "kill"):
		p.Must(p.Site(target).Start())
		p.startProxy(target)
	case strings.HasPrefix(cut.Name, "freeze"):
		p.Must(p.signal(target, syscall.SIGCONT))
	}
	_, err = p.WaitWhole(lab.Context(t), nil)
	p.Must(err)
	return o
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// Audit ends the clients. Each acknowledged write must be at both members, and the client's one
// watch must have shown it. It returns their number.
func (p *Pair) Audit() (acknowledged int64) {
	p.t.Helper()
	for site, c := range p.clients {
		c.written.await(p.t, "the client of "+site+" writes", time.Now())
		c.writer.Stop()
	}
	for site, c := range p.clients {
		p.Test.Audit(c.writer)
		acknowledged += c.writer.Acked()
		lab.Eventually(p.t, "the watch of "+site, func(context.Context) error {
			c.mu.Lock()
			defer c.mu.Unlock()
			if c.ended != nil {
				p.t.Fatalf("the watch of %s has ended: %v", site, c.ended)
			}
			for key, revision := range c.writer.Writes() {
				if revision > 0 && !c.watched[key] {
					return fmt.Errorf("it has not shown %s", key)
				}
			}
			return nil
		})
	}
	return acknowledged
}
