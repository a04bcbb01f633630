package demo

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"twok/arbiter/httpcas"
	"twok/internal/agent"
	"twok/internal/etcdapi"
	"twok/internal/failover"
	"twok/internal/overview"
)

// Cuts are the ways to take the sites apart: nothing passes between them, or one is killed.
var Cuts = []string{"link", "kill-leader", "kill-follower"}

// patience limits each wait of the demo.
const patience = 5 * time.Minute

// Config is what a run needs.
type Config struct {
	Twok, Etcd string        // the programs
	Dir        string        // an empty directory for data, logs and traces
	Arbiter    string        // URL of the pair's record; empty: in a store of the demo's own
	Cut        string        // one of Cuts
	ClaimAfter time.Duration // of the agents
	Out        io.Writer
}

// demo is one run. Only one goroutine changes its fields.
type demo struct {
	Config
	env      []string // of the agents
	programs *errgroup.Group
	link     link
	sites    [2]*site
	killed   *site // by the cut; nil: the link is cut
	writes   *writes

	began, cut, heal time.Time       // zero: not yet
	told             map[string]bool // each site's kinds of step since the cut
}

// Run takes a pair apart and joins it again, and looks for every write. When it returns, nothing of
// it runs any more.
func Run(ctx context.Context, cfg Config) (err error) {
	ctx, end := context.WithCancel(ctx)
	d := &demo{Config: cfg, env: environment(cfg.Arbiter != ""),
		began: time.Now(), told: map[string]bool{}}
	d.programs, ctx = errgroup.WithContext(ctx)
	defer func() {
		end()
		err = errors.Join(err, d.programs.Wait())
	}()
	for _, do := range []func(context.Context) error{
		d.startPair, d.untilWhole, d.startWrites,
		d.takeApart, d.untilWritten, d.join, d.untilWhole, d.audit, d.killBoth,
	} {
		if err := do(ctx); err != nil {
			return err
		}
	}
	return nil
}

// startPair starts the store, the link and both sites.
func (d *demo) startPair(ctx context.Context) error {
	d.say("start", "two etcds and their agents, claim-after %s", d.ClaimAfter)
	if d.Arbiter == "" {
		store, err := httpcas.NewServer(filepath.Join(d.Dir, "store"))
		if err != nil {
			return err
		}
		l, err := net.Listen("tcp", address(5)+":"+storePort)
		if err != nil {
			return errors.Join(err, store.Close())
		}
		d.programs.Go(func() error { return store.Serve(ctx, l, 10*time.Second, log.Default()) })
		d.Arbiter = "http://" + l.Addr().String() + "/pair"
	}
	for i, name := range []string{"a", "b"} {
		s := &site{name: name, here: address(1 + i), there: address(3 + i), ended: make(chan error, 1)}
		d.sites[i] = s
		for _, port := range []string{clientPort, peerPort} {
			if err := d.link.forward(ctx, s.there+":"+port, s.here+":"+port); err != nil {
				return err
			}
		}
		var err error
		if s.client, err = new(etcdapi.Dialer).Client(s.url(clientPort)); err != nil {
			return err
		}
		context.AfterFunc(ctx, func() { s.client.Close() })
	}
	return errors.Join(d.start(ctx, d.sites[0]), d.start(ctx, d.sites[1]))
}

func (d *demo) untilWhole(ctx context.Context) error {
	var a, b agent.Status
	err := d.until(ctx, "the pair is whole", func() bool {
		a, b = d.sites[0].status, d.sites[1].status
		return a.Armed && a.Whole && b.Armed && b.Whole && a.Generation == b.Generation
	})
	if err == nil {
		d.say("whole", "both members could take over, generation %d", a.Generation)
	}
	return err
}

func (d *demo) startWrites(ctx context.Context) error {
	d.writes = startWrites(ctx, d.sites)
	return d.pause(ctx, time.Second)
}

func (d *demo) takeApart(ctx context.Context) (err error) {
	leader, follower := d.sites[0], d.sites[1]
	err = d.until(ctx, "one member leads the other one", func() bool {
		if follower.is(failover.Leading) {
			leader, follower = follower, leader
		}
		return leader.is(failover.Leading) && follower.is(failover.Following)
	})
	if err != nil {
		return err
	}
	d.killed = map[string]*site{"kill-leader": leader, "kill-follower": follower}[d.Cut]
	if d.killed == nil {
		d.say("cut", "nothing passes between a and b any more; %s leads", leader.name)
		d.link.Lock()
	} else {
		d.say("cut", "etcd and agent of %s are killed; %s leads", d.killed.name, leader.name)
		err = d.killed.kill()
	}
	d.cut = time.Now()
	return err
}

// untilWritten waits for a write of the survivor, and lets it be alone for a while.
func (d *demo) untilWritten(ctx context.Context) error {
	written := func() bool { return d.told["first-write"] }
	if err := d.until(ctx, "a write is acknowledged again", written); err != nil {
		return err
	}
	return d.pause(ctx, 2*time.Second)
}

// join undoes the cut.
func (d *demo) join(ctx context.Context) error {
	if d.killed == nil {
		d.say("heal", "what was stalled flows again")
		d.heal = time.Now()
		d.link.Unlock()
		return nil
	}
	d.say("heal", "what was killed is started")
	d.heal = time.Now()
	return d.start(ctx, d.killed)
}

func (d *demo) audit(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	found, err := d.writes.audit(ctx, d.sites)
	if err == nil {
		d.say("audit", "%s", found)
	}
	return err
}

// killBoth ends a run faster than ctx would, because a stopping etcd first looks for a successor.
func (d *demo) killBoth(context.Context) error {
	return errors.Join(d.sites[0].kill(), d.sites[1].kill())
}

func (d *demo) pause(ctx context.Context, t time.Duration) error {
	end := time.Now().Add(t)
	return d.until(ctx, "time passes", func() bool { return time.Now().After(end) })
}

// until polls the agents and prints their steps until done is true. what names that condition.
func (d *demo) until(ctx context.Context, what string, done func() bool) error {
	ctx, cancel := context.WithTimeoutCause(ctx, patience,
		fmt.Errorf("within %s it did not happen that %s", patience, what))
	defer cancel()
	for {
		for _, s := range d.sites {
			select {
			case err := <-s.ended:
				return fmt.Errorf("the agent of %s ended: %v", s.name, err)
			default:
			}
			s.status, _ = overview.AskAgent(ctx, s.here+":"+healthPort) // it does not answer before it runs
		}
		if err := d.narrate(); err != nil {
			return err
		}
		if done() {
			return nil
		}
		select {
		case <-ctx.Done():
			a, b := d.sites[0].status, d.sites[1].status
			return fmt.Errorf("%w; a: %s: %s; b: %s: %s",
				context.Cause(ctx), a.Reason, a.Remedy, b.Reason, b.Remedy)
		case <-time.After(20 * time.Millisecond):
		}
	}
}

// narrate tells what happened at the sites since the last call, once the cut is made.
func (d *demo) narrate() error {
	var news []step
	for _, s := range d.sites {
		n, err := s.news()
		if err != nil {
			return err
		}
		news = append(news, n...)
	}
	if d.cut.IsZero() {
		return nil
	}
	if w, ok := d.writes.firstSince(d.cut); ok {
		// A member that acknowledges a write leads, even if its agent has not noticed yet.
		lead := steps[failover.Alone.String()]
		lead.at, lead.site = w.ended, w.site.name
		news = append(news, lead, step{at: w.ended, kind: "first-write",
			text: "a write is acknowledged again"})
	}
	slices.SortStableFunc(news, func(x, y step) int { return x.at.Compare(y.at) })
	for _, n := range news {
		if id := n.site + n.kind; !d.told[id] && n.at.After(d.cut) {
			d.told[id] = true
			d.tell(n)
		}
	}
	return nil
}

// say tells what the demo itself does now.
func (d *demo) say(kind, format string, args ...any) {
	d.tell(step{at: time.Now(), kind: kind, text: fmt.Sprintf(format, args...)})
}

// tell prints a step with the time since the start, and since the cut or the heal.
func (d *demo) tell(s step) {
	since := ""
	switch {
	case !d.heal.IsZero() && s.at.After(d.heal):
		since = fmt.Sprintf("heal+%.2f", s.at.Sub(d.heal).Seconds())
	case !d.cut.IsZero():
		since = fmt.Sprintf("cut+%.2f", s.at.Sub(d.cut).Seconds())
	}
	fmt.Fprintf(d.Out, "%8.2f s %10s  %s  %-11s  %s\n",
		s.at.Sub(d.began).Seconds(), since, cmp.Or(s.site, " "), s.kind, s.text)
}
